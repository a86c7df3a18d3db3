package preview

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tools/admin/config"
)

func pairs(text string) map[string]string {
	out := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		out[key] = value
	}
	return out
}

func TestOnlySomeValuesDeleteMore(t *testing.T) {
	const usual = "cleanup.policy=delete retention.ms=5 retention.bytes=-1 min.compaction.lag.ms=5 delete.retention.ms=5 "
	for _, c := range []struct {
		kind, before, edit string // the value ? removes a key whose default is not known
		want               []mechanism
	}{
		{"topic", usual, "retention.ms=4", []mechanism{byAge}},
		{"topic", usual, "retention.ms=5", nil},
		{"topic", usual, "retention.ms=-1", nil},
		{"topic", usual, "retention.ms=?", []mechanism{byAge}},
		{"topic", usual, "retention.bytes=9 local.retention.ms=1 segment.ms=?", []mechanism{bySize}},
		{"topic", usual, "min.compaction.lag.ms=0 delete.retention.ms=0", nil},
		{"topic", usual, "cleanup.policy=compact,delete", []mechanism{byCompaction}},
		{"topic", usual, "cleanup.policy=compact retention.ms=1", []mechanism{byCompaction}},
		{"topic", usual + "cleanup.policy=compact", "retention.ms=1 retention.bytes=1", nil},
		{"topic", usual + "cleanup.policy=compact", "min.compaction.lag.ms=0 delete.retention.ms=0", []mechanism{byCompaction, byTombstoneAge}},
		{"topic", usual + "cleanup.policy=compact retention.bytes=9", "cleanup.policy=delete", []mechanism{byAge, bySize}},
		{"topic", usual + "cleanup.policy=compact retention.ms=-1", "cleanup.policy=delete", nil},
		{"topic", usual + "remote.storage.enable=true", "remote.storage.enable=false", []mechanism{byLeavingTiers}},
		{"topic", usual + "remote.storage.enable=false", "remote.storage.enable=false remote.log.delete.on.disable=true", nil},
		{"topic", usual + "unclean.leader.election.enable=false", "unclean.leader.election.enable=TRUE", []mechanism{byUncleanElection}},
		{"topic", "", "retention.ms=9", []mechanism{byAge}},
		{"topic", "", "retention.ms=-1 segment.ms=1", nil},
		{"broker", "log.cleanup.policy=compact log.retention.ms=5", "log.retention.ms=4", []mechanism{byAge}},
		{"group", "gregor.share.max.age.ms=0", "gregor.share.max.age.ms=9", []mechanism{byJobAge}},
		{"group", "gregor.share.max.age.ms=9", "gregor.share.max.age.ms=0", nil},
		{"group", "errors.deadletterqueue.topic.name=a", "errors.deadletterqueue.topic.name=?", []mechanism{byLosingLetters}},
		{"group", "errors.deadletterqueue.topic.name=a", "errors.deadletterqueue.topic.name=b", nil},
		{"group", "gregor.share.max.age.ms=9", "gregor.share.max.age.ms=10", nil},
	} {
		compared := config.Comparison{Kind: config.Kinds[c.kind], Set: pairs(c.edit)}
		compared.Before.Values = pairs(c.before)
		compared.After.Values = pairs(c.before + " " + c.edit)
		for key, value := range maps.Clone(compared.Set) {
			if value == "?" {
				compared.Remove = append(compared.Remove, key)
				delete(compared.Set, key)
				delete(compared.After.Values, key)
			}
		}
		var got []mechanism
		for _, found := range tightenings(compared) {
			got = append(got, found.mechanism)
			if !canDelete(found.key) || !slices.Contains(compared.Keys(), found.key) {
				t.Errorf("%s is blamed on %s", c.edit, found.key)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s with %s: got %v, want %v", c.edit, c.before, got, c.want)
		}
	}
}
