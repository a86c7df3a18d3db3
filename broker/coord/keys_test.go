package coord

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// others contains a value for every configuration key of groups and committed offsets. Each value
// differs from the key's default.
var others = map[string]string{
	"gregor.group.start.policy":                    "kafka",
	"gregor.offsets.retention.max.minutes":         "1",
	"group.consumer.assignment.interval.ms":        "1234",
	"group.consumer.assignors":                     "range",
	"group.consumer.heartbeat.interval.ms":         "6000",
	"group.consumer.max.assignment.interval.ms":    "1500",
	"group.consumer.max.heartbeat.interval.ms":     "6000",
	"group.consumer.max.session.timeout.ms":        "50000",
	"group.consumer.max.size":                      "7",
	"group.consumer.migration.policy":              "upgrade",
	"group.consumer.min.assignment.interval.ms":    "3000",
	"group.consumer.min.heartbeat.interval.ms":     "8000",
	"group.consumer.min.session.timeout.ms":        "59000",
	"group.consumer.regex.refresh.interval.ms":     "20000",
	"group.consumer.session.timeout.ms":            "46000",
	"group.coordinator.background.threads":         "3",
	"group.coordinator.rebalance.protocols":        "classic",
	"group.initial.rebalance.delay.ms":             "1",
	"group.max.session.timeout.ms":                 "70000",
	"group.max.size":                               "9",
	"group.min.session.timeout.ms":                 "100",
	"gregor.group.rebalance.heartbeat.interval.ms": "0",
	"offset.metadata.max.bytes":                    "1",
	"offsets.commit.timeout.ms":                    "1",
	"offsets.load.buffer.size":                     "1",
	"offsets.retention.check.interval.ms":          "1",
	"offsets.retention.minutes":                    "1",
	"offsets.topic.compression.codec":              "4",
	"offsets.topic.num.partitions":                 "1",
	"offsets.topic.replication.factor":             "1",
	"offsets.topic.segment.bytes":                  "1048576",

	"group.share.assignment.interval.ms":     "1234",
	"group.share.assignors":                  "rack",
	"group.share.heartbeat.interval.ms":      "6000",
	"group.share.max.assignment.interval.ms": "1500",
	"group.share.max.heartbeat.interval.ms":  "6000",
	"group.share.max.session.timeout.ms":     "50000",
	"group.share.max.size":                   "7",
	"group.share.min.assignment.interval.ms": "3000",
	"group.share.min.heartbeat.interval.ms":  "8000",
	"group.share.min.session.timeout.ms":     "59000",
	"group.share.session.timeout.ms":         "46000",
	"share.assignment.interval.ms":           "999",
	"share.heartbeat.interval.ms":            "5500",
	"share.session.timeout.ms":               "45500",

	"group.streams.acceptable.recovery.lag":           "1",
	"group.streams.assignment.interval.ms":            "1234",
	"group.streams.heartbeat.interval.ms":             "6000",
	"group.streams.initial.rebalance.delay.ms":        "1",
	"group.streams.max.assignment.interval.ms":        "1500",
	"group.streams.max.heartbeat.interval.ms":         "6000",
	"group.streams.max.session.timeout.ms":            "50000",
	"group.streams.max.size":                          "7",
	"group.streams.max.standby.replicas":              "1",
	"group.streams.max.warmup.replicas":               "3",
	"group.streams.min.assignment.interval.ms":        "3000",
	"group.streams.min.heartbeat.interval.ms":         "8000",
	"group.streams.min.session.timeout.ms":            "59000",
	"group.streams.min.task.offset.interval.ms":       "2",
	"group.streams.num.standby.replicas":              "1",
	"group.streams.num.warmup.replicas":               "0",
	"group.streams.rack.aware.assignment.tags":        "zone",
	"group.streams.session.timeout.ms":                "46000",
	"group.streams.task.offset.interval.ms":           "20000",
	"group.streams.topology.description.plugin.class": configs.InMemoryDescriptions,
	"streams.acceptable.recovery.lag":                 " 5000000000",
	"streams.assignment.interval.ms":                  "999",
	"streams.heartbeat.interval.ms":                   "5500",
	"streams.initial.rebalance.delay.ms":              "0",
	"streams.num.standby.replicas":                    " 1 ",
	"streams.num.warmup.replicas":                     "0",
	"streams.rack.aware.assignment.tags":              "zone, cluster",
	"streams.session.timeout.ms":                      "45500",
	"streams.task.offset.interval.ms":                 "20000",

	"consumer.assignment.interval.ms": "999",
	"consumer.heartbeat.interval.ms":  "5500",
	"consumer.session.timeout.ms":     "45500",
}

// unread lists keys that have no effect, because they describe Kafka's own threads and buffers. A
// warning is logged if one of them is set.
var unread = []string{"group.coordinator.append.linger.ms", "group.coordinator.cached.buffer.max.bytes", "group.coordinator.threads",
	"consumer.assignor.offload.enable", "group.consumer.assignor.offload.enable", "streams.assignor.offload.enable", "group.streams.assignor.offload.enable"}

// oneValue lists keys that have only one valid value, because streams groups have one assignor.
var oneValue = []string{"group.streams.assignors", "streams.assignor.name"}

// TestEveryKeyOfGroupsHasAnEffect checks that every configuration key of groups and offsets
// changes the coordinator's configuration. A new key must be added here.
func TestEveryKeyOfGroupsHasAnEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := configWith(t, "", "", "g")
		for _, d := range slices.Concat(configs.All(configs.Broker), configs.All(configs.Group)) {
			if !ofGroups(d.Name) {
				continue
			}
			value, known := others[d.Name]
			switch {
			case !d.Acts && slices.Contains(unread, d.Name), slices.Contains(oneValue, d.Name):
			case !d.Acts || !known:
				t.Errorf("%s is accepted: make it act, and give it another value here", d.Name)
			case configWith(t, d.Name, value, "g") == before:
				t.Errorf("%s=%s changes nothing", d.Name, value)
			}
		}
	})
}

// ofGroups reports whether a key belongs to the group coordinator.
func ofGroups(name string) bool {
	if rest, ofShare := strings.CutPrefix(strings.TrimPrefix(name, "group."), "share."); ofShare && !ofMembers(rest) {
		return false // other components read these keys: the leaders of partitions and the share coordinator
	}
	for _, head := range []string{"group.", "consumer.", "share.", "streams.", "offsets.", "offset.", "gregor.group.", "gregor.offsets."} {
		if strings.HasPrefix(name, head) {
			return true
		}
	}
	return false
}

// ofMembers reports whether a key of share groups is about their members.
func ofMembers(name string) bool {
	return name == "max.size" || slices.ContainsFunc([]string{"session.timeout.ms", "heartbeat.interval.ms", "assignment.interval.ms"},
		func(tail string) bool { return strings.HasSuffix(name, tail) })
}

// configWith sets one key to the given value, and returns the coordinator's complete configuration as
// text. The text includes the settings of the given group, and of the groups "low" and "high", whose
// own settings are outside the broker's bounds.
func configWith(t *testing.T, key, value, group string) string {
	props := map[string]string{"node.id": "1", "process.roles": "broker"}
	own := map[string]string{}
	if strings.HasPrefix(key, "consumer.") || strings.HasPrefix(key, "share.") || strings.HasPrefix(key, "streams.") {
		own[key] = value
	} else if key != "" {
		props[key] = value
	}
	v, _ := configs.Resolve(props) // ignore the error: some properties are missing, but groups do not need them
	w := newWorld(t)
	defer w.groups.Close()
	for name, value := range own {
		w.set(image.GroupResource, group, name, value)
	}
	for what, n := range map[string][2]string{"session.timeout.ms": {"1", "1000000"}, "heartbeat.interval.ms": {"1", "1000000"}, "assignment.interval.ms": {"0", "1000000"}} {
		for _, kind := range []string{"consumer.", "share.", "streams."} {
			w.set(image.GroupResource, "low", kind+what, n[0])
			w.set(image.GroupResource, "high", kind+what, n[1])
		}
	}
	w.set(image.GroupResource, "low", "streams.task.offset.interval.ms", "1")
	w.set(image.GroupResource, "high", "streams.num.standby.replicas", "100")
	w.set(image.GroupResource, "high", "streams.num.warmup.replicas", "100")
	streams := streamsOptions(w.live(v), w.replicas.Image).Settings
	s, share := settings{w.live(v), w.replicas.Image, consumerSettings}, settings{w.live(v), w.replicas.Image, shareSettings}
	cfg := GroupConfig(v)
	on := consumerProtocolConfigured(v)
	topic := forward.SpecOf(v, ids.OffsetsTopic)
	return fmt.Sprintf("%+v %+v %v %+v %+v %+v %+v %+v %+v", cfg, topic, on, s.of(group), s.of("low"), s.of("high"), share.of(group), share.of("low"), share.of("high")) +
		fmt.Sprint(streams(group), streams("low"), streams("high"), Broker{Config: w.live(v), Image: w.replicas.Image}.policy(group))
}

// unreadShare are keys of the share-state coordinator that describe Kafka's own threads and
// buffers.
var unreadShare = []string{"share.coordinator.append.linger.ms", "share.coordinator.cached.buffer.max.bytes", "share.coordinator.threads"}

// TestEveryKeyOfShareStatesHasAnEffect checks that every key of the share-state coordinator
// changes its configuration or its topic.
func TestEveryKeyOfShareStatesHasAnEffect(t *testing.T) {
	config := func(props map[string]string) string {
		v, _ := configs.Resolve(props)
		return fmt.Sprintf("%+v %+v", shareConfig(v), forward.SpecOf(v, ids.ShareStateTopic))
	}
	before := config(map[string]string{})
	for _, d := range configs.All(configs.Broker) {
		if !strings.HasPrefix(d.Name, "share.coordinator.") || slices.Contains(unreadShare, d.Name) {
			continue
		}
		if config(map[string]string{d.Name: "4"}) == before {
			t.Errorf("%s=4 changes nothing", d.Name)
		}
	}
}
