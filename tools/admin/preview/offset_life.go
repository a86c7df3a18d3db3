package preview

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
)

var (
	startPolicyKey = prop.GregorGroupStartPolicy.Name()
	offsetLifeKey  = prop.GregorOffsetsRetentionMaxMinutes.Name()
)

// shorterOffsetLife returns the consequence of an edit after which the unread offsets of stopped groups expire sooner.
func shorterOffsetLife(c config.Comparison) consequence.List {
	e := edited{c}
	policy, _ := e.newValue(startPolicyKey)
	var key, life string
	switch {
	case e.changes(startPolicyKey) && policy == "kafka" && c.Before.Values[startPolicyKey] != policy:
		key, life = startPolicyKey, "offsets.retention.minutes"
	case e.lowers(offsetLifeKey):
		key, life = offsetLifeKey, "the new limit"
	default:
		return nil
	}
	text := fmt.Sprintf("A group that has been stopped for longer than %s loses its offsets, and then starts at auto.offset.reset. This cannot be undone.", life)
	return consequence.List{{Kind: consequence.Skips, Subject: subjectOf(c.Resource), Key: key, Of: "records",
		Count: consequence.Unknown, IsUpperBound: true, IsFinal: true, Grows: true, Text: text}}
}
