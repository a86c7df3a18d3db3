package configs

import "strings"

// row is a line of a table. Its fields are those of Def.
type row struct {
	name       string
	typ        Type
	def_       string // null, required, or the default as text
	valid      validator
	importance Importance
	mode       Mode
	flags      flag
	doc        string
}

type flag uint8

const (
	acts flag = 1 << iota
	internal
	dynamicOnly
)

// Why groups of keys have no effect in gregor. The description of each key without the flag `acts` ends
// with such a reason.
const (
	noRenewal = " gregor renews no Kerberos tickets; it requests new ones when it connects."
)

const (
	null     = "\x00null"
	required = "\x00required"
)

func (r *row) def(kind Kind) Def {
	d := Def{
		Name: r.name, Kind: kind, Type: r.typ, Importance: r.importance, Mode: r.mode, Doc: r.doc,
		Sensitive:   r.typ == Password,
		Required:    r.def_ == required,
		Acts:        r.flags&acts != 0,
		Internal:    r.flags&internal != 0,
		DynamicOnly: r.flags&dynamicOnly != 0,
		Synonyms:    synonymsOf(kind, r.name),
		valid:       r.valid,
	}
	if r.def_ != null && r.def_ != required {
		d.Default = &r.def_
	}
	return d
}

// dynamicOnlyKeys are the replication throttles, which can only be set at run time.
var dynamicOnlyKeys = []row{
	{"follower.replication.throttled.rate", Long, "9223372036854775807", atLeast(0), Medium, ClusterWide, acts | dynamicOnly,
		"Most bytes a second of incoming replication for the throttled replicas."},
	{"leader.replication.throttled.rate", Long, "9223372036854775807", atLeast(0), Medium, ClusterWide, acts | dynamicOnly,
		"Most bytes a second of outgoing replication for the throttled replicas."},
	{"replica.alter.log.dirs.io.max.bytes.per.second", Long, "9223372036854775807", atLeast(0), Medium, ClusterWide, acts | dynamicOnly,
		"Most bytes a second that moves between log directories may use."},
}

const (
	minuteMs = 60 * 1000
	hourMs   = 60 * minuteMs
)

// families contains groups of broker keys that have the same meaning, mostly in different units. In
// each group, the first key that is set determines the value.
var families = map[string][]Synonym{
	"log.roll.ms":           {{"log.roll.ms", 1}, {"log.roll.hours", hourMs}},
	"log.roll.jitter.ms":    {{"log.roll.jitter.ms", 1}, {"log.roll.jitter.hours", hourMs}},
	"log.retention.ms":      {{"log.retention.ms", 1}, {"log.retention.minutes", minuteMs}, {"log.retention.hours", hourMs}},
	"log.flush.interval.ms": {{"log.flush.interval.ms", 1}, {"log.flush.scheduler.interval.ms", 1}},
}

// familyOf maps a broker key to the first key of its family. The first keys themselves are not in the
// map. log.flush.scheduler.interval.ms is not in the map either, because this key also has a meaning
// of its own.
var familyOf = map[string]string{
	"log.roll.hours": "log.roll.ms", "log.roll.jitter.hours": "log.roll.jitter.ms",
	"log.retention.hours": "log.retention.ms", "log.retention.minutes": "log.retention.ms",
}

// UnitFactor returns the Synonym.UnitFactor of a broker key, which is 1 unless its unit is minutes or hours.
func UnitFactor(key string) int64 {
	for _, s := range families[familyOf[key]] {
		if s.Name == key {
			return s.UnitFactor
		}
	}
	return 1
}

// topicSynonyms maps each topic key to the broker key that sets its default. If this broker key
// belongs to a family, the first key of the family is used. Topic keys that are not in the map have no
// broker key.
var topicSynonyms = map[string]string{
	"cleanup.policy":                  "log.cleanup.policy",
	"compression.gzip.level":          "compression.gzip.level",
	"compression.lz4.level":           "compression.lz4.level",
	"compression.type":                "compression.type",
	"compression.zstd.level":          "compression.zstd.level",
	"delete.retention.ms":             "log.cleaner.delete.retention.ms",
	"file.delete.delay.ms":            "log.segment.delete.delay.ms",
	"flush.messages":                  "log.flush.interval.messages",
	"flush.ms":                        "log.flush.interval.ms",
	"gregor.fsync.enable":             "gregor.fsync.enable",
	"gregor.retention.from.arrival":   "gregor.retention.from.arrival",
	"gregor.retention.hold.ms":        "gregor.retention.hold.ms",
	"index.interval.bytes":            "log.index.interval.bytes",
	"local.retention.bytes":           "log.local.retention.bytes",
	"local.retention.ms":              "log.local.retention.ms",
	"max.compaction.lag.ms":           "log.cleaner.max.compaction.lag.ms",
	"max.decompressed.message.bytes":  "max.decompressed.message.bytes",
	"max.message.bytes":               "message.max.bytes",
	"message.timestamp.after.max.ms":  "log.message.timestamp.after.max.ms",
	"message.timestamp.before.max.ms": "log.message.timestamp.before.max.ms",
	"message.timestamp.type":          "log.message.timestamp.type",
	"min.cleanable.dirty.ratio":       "log.cleaner.min.cleanable.ratio",
	"min.compaction.lag.ms":           "log.cleaner.min.compaction.lag.ms",
	"min.insync.replicas":             "min.insync.replicas",
	"preallocate":                     "log.preallocate",
	"remote.copy.lag.bytes":           "log.remote.copy.lag.bytes",
	"remote.copy.lag.ms":              "log.remote.copy.lag.ms",
	"retention.bytes":                 "log.retention.bytes",
	"retention.ms":                    "log.retention.ms",
	"segment.bytes":                   "log.segment.bytes",
	"segment.index.bytes":             "log.index.size.max.bytes",
	"segment.jitter.ms":               "log.roll.jitter.ms",
	"segment.ms":                      "log.roll.ms",
	"unclean.leader.election.enable":  "unclean.leader.election.enable",
}

// groupOnly are Kafka's group keys without a broker key. For its other group keys, the broker key is group.<key>.
// Of gregor's own group keys, only those in sameGroupKeys have one.
var groupOnly = map[string]bool{"share.auto.offset.reset": true, "share.isolation.level": true,
	"share.renew.acknowledge.enable": true, "errors.deadletterqueue.topic.name": true, "errors.deadletterqueue.copy.record.enable": true,
	"streams.assignor.name": true}

// sameGroupKeys are the group keys whose broker key has the same name.
var sameGroupKeys = map[string]bool{"gregor.group.start.policy": true, "gregor.offsets.retention.max.minutes": true}

func synonymsOf(kind Kind, name string) []Synonym {
	switch kind {
	case Broker:
		if head, ok := familyOf[name]; ok {
			return families[head]
		}
		return broker(name)
	case Topic:
		if name, ok := topicSynonyms[name]; ok {
			return broker(name)
		}
	case Group:
		if sameGroupKeys[name] {
			return broker(name)
		}
		if !groupOnly[name] && !strings.HasPrefix(name, "gregor.") {
			return broker("group." + name)
		}
	}
	return nil
}

func broker(name string) []Synonym {
	if family, ok := families[name]; ok {
		return family
	}
	return []Synonym{{name, 1}}
}
