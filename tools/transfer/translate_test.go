package transfer

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// pairs parses "a=1 b=2".
func pairs(text string) map[string]string {
	out := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		out[key] = value
	}
	return out
}

func TestTranslatedSettingsAreValidAndStable(t *testing.T) {
	const before, after = " message.timestamp.before.max.ms=", " message.timestamp.after.max.ms="
	for name, c := range map[string]struct {
		own, inherited, defaults string
		hasStore                 bool
		want                     string
		notes                    int
	}{
		"only other defaults are set": {own: "segment.ms=604800000", inherited: "retention.ms=5 cleanup.policy=delete",
			want: "segment.ms=604800000 retention.ms=5"},
		"closed source": {own: "gregor.mirror.source=a/b gregor.deletion.protection=TRUE", want: "gregor.deletion.protection=true"},
		"dropped by Kafka 4": {own: "message.format.version=2.1-IV2 message.downconversion.enable=false " + timestampDifference + "=9",
			want: before + "9" + after + "9", notes: 3},
		"default of Kafka 2": {inherited: timestampDifference + "=" + longest, want: after + longest},
		"new key wins": {own: timestampDifference + "=9" + after + "7", inherited: before + longest,
			want: before + "9" + after + "7", notes: 1},
		"narrowed": {own: "segment.bytes=14 segment.index.bytes=0 flush.messages=0 segment.ms=0",
			want: "segment.bytes=1048576 segment.index.bytes=4 flush.messages=1", notes: 4},
		"invalid retention deletes nothing": {own: "retention.ms=-5 delete.retention.ms=-1 cleanup.policy=none",
			want: "retention.ms=-1 cleanup.policy= delete.retention.ms=" + longest, notes: 3},
		"vendors": {own: "confluent.tier.enable=true confluent.value.schema.validation=true remote.log.msk.disable.policy=Delete " +
			"redpanda.remote.write=true redpanda.key.subject.name.strategy=RecordNameStrategy",
			want: "confluent.value.schema.validation=true confluent.key.subject.name.strategy=" + configs.RecordNameStrategy, notes: 4},
		"throttles": {own: "leader.replication.throttled.replicas=0:1", notes: 1},
		"no store":  {own: "remote.storage.enable=true local.retention.ms=5", notes: 1},
		"store": {own: "remote.storage.enable=true local.retention.ms=5", hasStore: true,
			want: "remote.storage.enable=true local.retention.ms=5"},
		"compacted in a store": {own: "remote.storage.enable=true cleanup.policy=compact", hasStore: true,
			want: "cleanup.policy=compact", notes: 1},
		"conflicts with defaults": {own: "remote.storage.enable=true retention.ms=5 min.compaction.lag.ms=8", hasStore: true,
			defaults: "local.retention.ms=6 max.compaction.lag.ms=7", notes: 2,
			want: "remote.storage.enable=true retention.ms=5 local.retention.ms=-2 min.compaction.lag.ms=8 max.compaction.lag.ms=8"},
	} {
		d := Destination{HasStore: c.hasStore, Defaults: map[string]string{}}
		for _, def := range configs.All(configs.Topic) {
			if def.Default != nil {
				d.Defaults[def.Name] = *def.Default
			}
		}
		maps.Copy(d.Defaults, pairs(c.defaults))
		s := Settings{Own: pairs(c.own), Inherited: pairs(c.inherited)}
		got, notes := d.Translate(s)
		if !maps.Equal(got, pairs(c.want)) || len(notes) != c.notes {
			t.Errorf("%s: %v with the notes %q", name, got, notes)
		}
		if _, again := d.Translate(s); !slices.Equal(again, notes) {
			t.Errorf("%s: first %q, then %q", name, notes, again)
		}
		if again, notes := d.Translate(Settings{Own: got}); !maps.Equal(again, got) || notes != nil {
			t.Errorf("%s: the result becomes %v with the notes %q", name, again, notes)
		}
	}
}
