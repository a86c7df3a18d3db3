package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

const wholeDay = 24 * time.Hour

func frequentRetention(nodes int) rig.Options {
	return rig.Options{Nodes: nodes, Properties: map[string]string{"log.retention.check.interval.ms": "1000",
		"log.cleaner.backoff.ms": "1000", "gregor.http.listener": "127.0.0.1:0"}}
}

// startOf returns the log start of the first partition of a topic.
func startOf(r *rig.Rig, topic string) (start int64) {
	r.T.Helper()
	r.Await(func() error {
		listed, err := r.Admin.ListStartOffsets(r.Ctx, topic)
		if err == nil {
			start, err = listed[topic][0].Offset, listed.Error()
		}
		return err
	})
	return start
}

// wantStarts lets each replica apply its retention several times, and checks the log starts.
func wantStarts(r *rig.Rig, want map[string]int64) {
	r.T.Helper()
	time.Sleep(5 * time.Second)
	for topic, start := range want {
		if got := startOf(r, topic); got != start {
			r.T.Fatalf("%s starts at %d, want %d", topic, got, start)
		}
	}
}

func TestRetentionKeepsUnfinishedJobsAndDeadLetters(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, frequentRetention(3), deliverAtSetting, "true")
		c.CreateTopic("chosen", map[string]string{"retention.ms": "604800000"}, []int32{1})
		c.CreateTopic("letters", map[string]string{"errors.deadletterqueue.group.enable": "true"}, []int32{1})
		c.CreateTopic("plain", nil, []int32{1})
		c.CreateTopic("limited", map[string]string{"gregor.retention.hold.ms": "0"}, []int32{1})
		c.CreateTopic("ignoring", map[string]string{"gregor.retention.hold.ignored.queues": "other,workers"}, []int32{1})
		c.share("create workers chosen limited ignoring")
		for _, topic := range []string{"chosen", "letters", "plain", "limited", "ignoring"} {
			rig.ProduceAt(c.Ctx, t, c.Client, topic, time.Now().UnixMilli())
		}
		c.produceAt("a", msIn(30*wholeDay))
		c.produce("b")
		c.finish(time.Second, 1)
		time.Sleep(2 * time.Second)
		c.Must(c.AdvanceClock(6 * wholeDay))
		if out, _ := c.CommandAt(1, cli.DoctorCommand()); strings.Contains(out, "in jobs") || strings.Contains(out, "of jobs") {
			t.Fatalf("doctor says that the job will be deleted:\n%s", out)
		}
		c.Must(c.AdvanceClock(2 * wholeDay))
		wantStarts(c.Rig, map[string]int64{"jobs": 0, "letters": 0, "chosen": 0, "plain": 1, "limited": 1, "ignoring": 1})
		out, _ := c.CommandAt(1, cli.DoctorCommand())
		page, err := c.Metrics(1)
		c.Must(err)
		for _, text := range []string{"share group workers: it holds back", "topic letters: it keeps", `gregor_sharegroup_held_bytes{reason="jobs"`} {
			if !strings.Contains(out+page, text) {
				t.Errorf("neither doctor nor the metrics say %q:\n%s", text, out)
			}
		}

		c.Stop(1, 2, 3) // a broker that starts knows no start offsets
		c.Restart(1, 2, 3)
		wantStarts(c.Rig, map[string]int64{"jobs": 0})
		c.killLeader()
		c.Must(c.AdvanceClock(23 * wholeDay))
		c.finish(time.Minute, 0)
		wantStarts(c.Rig, map[string]int64{"jobs": 2})
	})
}

func TestShareGroupWithKafkasDefaultsHoldsNothingBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, frequentRetention(1))
		c.produce("a")
		c.Must(c.AdvanceClock(8 * wholeDay))
		wantStarts(c.Rig, map[string]int64{"jobs": 1})
	})
}

// A replica that was copied later must neither delete the records early, nor keep them for another week.
func TestRetentionCountsFromTheArrival(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, frequentRetention(2))
		c.CreateTopic("late", nil, []int32{1})
		c.CreateTopic("chosen", map[string]string{"retention.ms": "604800000"}, []int32{1})
		c.CreateTopic("stamps", map[string]string{"gregor.retention.from.arrival": "false"}, []int32{1})
		c.create("tiered", []int32{1})
		for _, topic := range []string{"late", "chosen", "stamps", "tiered"} {
			rig.ProduceAt(c.Ctx, t, c.Client, topic, time.Now().Add(-30*wholeDay).UnixMilli())
		}
		wantStarts(&c.Rig, map[string]int64{"late": 0, "tiered": 0, "chosen": 0, "stamps": 1})
		c.awaitSegments("tiered", 1)
		c.Must(c.AdvanceClock(6 * wholeDay))
		c.moveTo("late", 2)
		wantStarts(&c.Rig, map[string]int64{"late": 0, "tiered": 0})
		c.Must(c.AdvanceClock(2 * wholeDay))
		c.awaitOffset("late", logStart, 1)
		c.awaitOffset("tiered", logStart, 1)
	})
}

func TestQueueHoldsRemoteSegmentsBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, frequentRetention(1))
		c.create("jobs", []int32{1}, "segment.ms", "1000")
		queue := newOrderCluster(&c.Rig, orderSetting, "none")
		queue.produce("a")
		c.awaitSegments("jobs", 1) // without another append
		c.Must(c.AdvanceClock(8 * wholeDay))
		c.awaitMetric(1, `gregor_sharegroup_held_bytes\{reason="jobs",sharegroup="workers",topic="jobs"\} [1-9]\d*`)
		wantStarts(&c.Rig, map[string]int64{"jobs": 0})
		queue.finish(time.Minute, 0)
		c.awaitOffset("jobs", logStart, 1)
	})
}

// Nobody opens the log after the restart.
func TestQuietTopicErasesAKeyInTime(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := rig.Start(t, frequentRetention(1))
		r.CreateTopic("people", map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "3600000"}, []int32{1})
		for _, record := range []*kgo.Record{kgo.KeyStringRecord("ann", "street"), {Key: []byte("ann")}, kgo.KeyStringRecord("bob", "road")} {
			record.Topic = "people"
			r.Must(r.Client.ProduceSync(r.Ctx, record).FirstErr())
		}
		for _, want := range []string{"ann= bob=road ", "bob=road "} {
			r.Stop(1)
			r.Restart(1)
			r.Must(r.AdvanceClock(wholeDay + time.Hour))
			time.Sleep(5 * time.Second)
			reader := r.NewClient(kgo.ConsumeTopics("people"))
			var got string
			for !strings.Contains(got, "bob") {
				r.Must(r.Ctx.Err())
				for _, record := range reader.PollFetches(r.Ctx).Records() {
					got += fmt.Sprintf("%s=%s ", record.Key, record.Value)
				}
			}
			if reader.Close(); got != want {
				t.Fatalf("the topic has %q, want %q", got, want)
			}
		}
	})
}
