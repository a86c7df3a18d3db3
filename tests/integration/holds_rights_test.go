//go:build synctests

package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

func (c *previewCluster) clientOf(user string, more ...kgo.Opt) *kgo.Client {
	asAdmin := c.ClientOptions
	defer func() { c.ClientOptions = asAdmin }()
	c.ClientOptions = []kgo.Opt{kgo.SASL(rig.Scram256(user, "secret"))}
	return c.NewClient(more...)
}

// runWorker lets a member of a share group ask for the jobs of a topic.
func (c *previewCluster) runWorker(user, group, topic string) {
	worker := c.clientOf(user, kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
	time.Sleep(10 * time.Second)
	worker.Close()
}

func TestOnlyAReaderOfATopicMakesAHold(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{ACLs: []rig.ACL{
			{User: "team", Operation: "Read", Resource: "Group", Name: "*"},
			{User: "team", Operation: "Read", Resource: "Topic", Name: "readable"},
		}}, "Describe")
		c.must("topic create own secret readable plain configured --partitions 1")
		c.must("share create workers own")
		c.runWorker("team", "workers", "secret")
		c.runWorker("team", "workers", "readable")
		c.runWorker("admin", "late", "plain")
		c.says("admin", "share describe workers", `secret`)
		c.must("share create late plain --from latest")
		c.runWorker("admin", "option", "configured")
		c.must("config set group option gregor.share.retry.backoff.ms=1000")
		for _, topic := range []string{"own", "secret", "readable", "plain", "configured"} {
			c.write(topic, 1, 0)
		}

		forged := kmsg.NewPtrIncrementalAlterConfigsRequest()
		forged.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers"}}
		topics, err := c.Admin.ListTopics(c.Ctx, "secret")
		c.Must(err)
		extensions.PlaceHoldsTag.Set(&forged.UnknownTags, extensions.HoldRequest{Queue: "workers", Topics: []ids.TopicID{ids.TopicID(topics["secret"].ID)}})
		_, err = forged.RequestWith(c.Ctx, c.clientOf("team").Broker(1))
		c.Must(err)

		c.Must(c.AdvanceClock(8 * wholeDay))
		wantStarts(c.Rig, map[string]int64{"own": 0, "secret": 1, "readable": 0, "plain": 0, "configured": 0})
	})
}

func TestOwnerSeesAndEndsAHold(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{ACLs: []rig.ACL{{User: "team", Operation: "All", Resource: "Topic", Name: "events"}}})
		c.must("topic create events --partitions 1")
		c.must("share create importers events")
		c.write("events", 3, 0)
		c.Must(c.AdvanceClock(8 * wholeDay))
		wantStarts(c.Rig, map[string]int64{"events": 0})
		c.says("team", "topic describe events", `The queue importers holds its unfinished jobs beyond retention.ms`)
		c.says("team", "topic delete events --dry-run", `The queue importers holds`)
		c.says("team", "config set topic events gregor.retention.hold.ignored.queues=importers", `unfinished jobs of the named queues.*`+needsExecute)
		c.says("admin", "config unset group importers gregor.share.queue gregor.share.order gregor.share.retry.backoff.ms", `no longer a queue.*`+needsExecute)
		c.says("team", "config set topic events gregor.retention.hold.ignored.queues=importers --execute", `<nil>`)
		wantStarts(c.Rig, map[string]int64{"events": 3})
		c.must("topic create __gregor_mirror_access")
		c.says("admin", "topic delete __gregor_mirror_access --dry-run", `A mirror needs it`)
		if out := c.must("topic describe events"); strings.Contains(out, "importers holds") {
			t.Fatalf("the ended hold is shown:\n%s", out)
		}
	})
}

func TestTopicRuleLimitsNewHolds(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{})
		c.must("topic create old new --partitions 1")
		c.must("share create before old")
		c.must("config set broker gregor.topic.rules.settings=retention.ms=1h..10d")
		c.says("admin", "share create after new", `new deletes unfinished jobs after 240h.*topic rule.*dlq.queue.after deletes dead letters after 240h`)
		for _, topic := range []string{"old", "new", "dlq.queue.after"} {
			c.write(topic, 1, 0)
		}
		c.Must(c.AdvanceClock(9 * wholeDay))
		wantStarts(c.Rig, map[string]int64{"old": 0, "new": 0, "dlq.queue.after": 0})
		c.Must(c.AdvanceClock(2 * wholeDay))
		wantStarts(c.Rig, map[string]int64{"old": 0, "new": 1, "dlq.queue.after": 1})
	})
}

// The clock jumps before any broker has asked for the new offsets.
func TestRetentionWaitsForTheStartOfANewOrResetQueue(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{Nodes: 3, Properties: map[string]string{"log.retention.check.interval.ms": "30000"}})
		c.must("topic create first created reset --partitions 1")
		c.must("share create earlier first")
		c.write("reset", 1, 0)
		c.must("share create again reset --from latest")
		time.Sleep(time.Minute)
		c.write("created", 1, 0)
		c.must("share create workers created --from earliest")
		c.must("share reset again reset --to earliest --execute")
		c.Must(c.AdvanceClock(8 * wholeDay))
		time.Sleep(2 * time.Minute)
		wantStarts(c.Rig, map[string]int64{"created": 0, "reset": 0})
	})
}
