package records

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/admin/rawjson"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// auditChange keeps the values as JSON, so that numbers stay exact.
type auditChange struct {
	Record   string
	Old, New json.RawMessage
}

// changeFields has the fields of all kinds of changes that the page puts into words.
type changeFields struct {
	Topic, User, Resource, ResourceName, Name, Key string
	ResourceType, Mechanism                        int8
	Partition, Leader, Iterations                  int32
	Replicas, AddingReplicas, RemovingReplicas     []int32
	ISR                                            []int32
	Entity                                         []entityPart
	Value                                          json.RawMessage
	Remove                                         bool
}

// entityPart is a part of a quota's entity. The name of a default is nil.
type entityPart struct {
	EntityType string
	EntityName *string
}

// The leader of a PartitionChangeRecord can have these values besides an id.
const (
	noLeader        = -1
	unchangedLeader = -2
)

func fieldsOf(value json.RawMessage) changeFields {
	f := changeFields{Leader: unchangedLeader}
	_ = json.Unmarshal(value, &f) // a value has only a few of the fields, or is no object
	return f
}

// resource returns the topic, user or other resource that a change names, or "".
func (c auditChange) resource() string {
	old, next := fieldsOf(c.Old), fieldsOf(c.New)
	switch topic := cmp.Or(next.Topic, old.Topic); {
	case topic != "":
		return "TOPIC:" + topic
	case next.User != "":
		return "USER:" + next.User
	case c.Record == "RemoveUserScramCredentialRecord":
		return "USER:" + next.Name
	case c.Record == "ConfigRecord":
		return kmsg.ConfigResourceType(next.ResourceType).String() + ":" + cmp.Or(next.ResourceName, "default")
	case c.Record == "ClientQuotaRecord":
		return next.entity()
	}
	return cmp.Or(next.Resource, old.Resource)
}

// cells returns what has changed, with its old and new value.
func (c auditChange) cells() (what, before, after string) {
	old, next := fieldsOf(c.Old), fieldsOf(c.New)
	switch {
	case c.Record == "ConfigRecord":
		return next.Name, auditValue(c.Old), auditValue(next.Value)
	case c.Record == "PartitionChangeRecord" && old.Topic != "":
		return fmt.Sprintf("%s-%d", old.Topic, old.Partition), "replicas " + idList(old.Replicas), next.partitionChange(old.Replicas)
	case c.Record == "ClientQuotaRecord" && next.Remove:
		return next.Key, quotaLimit(next.Key, c.Old), "none"
	case c.Record == "ClientQuotaRecord":
		return next.Key, quotaLimit(next.Key, c.Old), quotaLimit(next.Key, next.Value)
	case c.Record == "UserScramCredentialRecord":
		return kadm.ScramMechanism(next.Mechanism).String(), old.password(), "new " + next.password()
	case c.Record == "RemoveUserScramCredentialRecord":
		return kadm.ScramMechanism(next.Mechanism).String(), "password", "none"
	}
	return strings.TrimSuffix(c.Record, "Record"), auditValue(c.Old), auditValue(c.New)
}

// partitionChange describes a PartitionChangeRecord, whose lists are nil if they do not change.
func (f changeFields) partitionChange(oldReplicas []int32) string {
	var parts []string
	switch {
	case len(f.AddingReplicas)+len(f.RemovingReplicas) > 0:
		if f.Replicas == nil {
			f.Replicas = oldReplicas
		}
		target := slices.DeleteFunc(slices.Clone(f.Replicas), func(id int32) bool { return slices.Contains(f.RemovingReplicas, id) })
		parts = append(parts, "moving to replicas "+idList(target))
	case f.Replicas != nil:
		parts = append(parts, "replicas "+idList(f.Replicas))
	}
	if f.ISR != nil {
		parts = append(parts, "in sync "+idList(f.ISR))
	}
	if f.Leader == noLeader {
		parts = append(parts, "no leader")
	} else if f.Leader != unchangedLeader {
		parts = append(parts, "leader "+web.ID(f.Leader))
	}
	return cmp.Or(strings.Join(parts, "; "), "the same replicas")
}

func idList(brokers []int32) string {
	var texts []string
	for _, id := range brokers {
		texts = append(texts, web.ID(id))
	}
	return cmp.Or(strings.Join(texts, ", "), "none")
}

// entity returns a text such as "USER:alice CLIENT-ID:default".
func (f changeFields) entity() string {
	var parts []string
	for _, e := range f.Entity {
		parts = append(parts, strings.ToUpper(e.EntityType)+":"+*cmp.Or(e.EntityName, new("default")))
	}
	return strings.Join(parts, " ")
}

func (f changeFields) password() string {
	if f.Iterations == 0 {
		return "none"
	}
	return "password with " + web.Count(f.Iterations, "iteration", "iterations")
}

func quotaLimit(key string, value json.RawMessage) string {
	q := quota.Quota{Key: key}
	if json.Unmarshal(value, &q.Value) != nil {
		return "none"
	}
	return q.Limit()
}

func auditValue(value json.RawMessage) string {
	text := []byte(inWords(value, 0))
	if shown := prefix(text, shownPartBytes); len(shown) < len(text) {
		return string(shown) + "…"
	}
	return string(text)
}

// maxWordsDepth limits the time for a record that only looks like an entry, because inWords reads a value once per level.
const maxWordsDepth = 6

// inWords returns valid JSON as a text such as "partition 0; replicas 1, 2". It leaves out the fields that are null.
func inWords(value []byte, depth int) string {
	switch {
	case len(value) == 0 || string(value) == "null":
		return "none"
	case value[0] == '"':
		return string(rawjson.Unquote(value))
	case value[0] != '{' && value[0] != '[' || depth == maxWordsDepth:
		return string(rawjson.AppendReadable(nil, value))
	}
	var parts []string
	for item, rest := rawjson.NextValue(value[1 : len(value)-1]); len(item) > 0; item, rest = rawjson.NextValue(rest) {
		text := inWords(item, depth+1)
		if value[0] == '{' {
			item, rest = rawjson.NextValue(rest)
			text += " " + inWords(item, depth+1)
		}
		if value[0] == '[' || string(item) != "null" {
			parts = append(parts, text)
		}
	}
	switch {
	case len(parts) == 0:
		return "none"
	case value[0] == '[':
		return strings.Join(parts, ", ")
	case depth > 0:
		return "(" + strings.Join(parts, "; ") + ")"
	}
	return strings.Join(parts, "; ")
}
