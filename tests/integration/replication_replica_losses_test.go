package integration

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// An orderly restart causes no warning. The loss of committed records and of whole logs causes few lines for many
// partitions, and is counted.
func TestLostRecordsAreLogged(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions = 12
		w := rig.NewWard(t, map[string]string{"log.retention.check.interval.ms": "100", "log.initial.task.delay.ms": "0"}, nil, nil)
		w.Create("t", partitions, "1", 1, 2)
		each := func(f func(int32)) {
			for i := range int32(partitions) {
				f(i)
			}
		}
		each(func(i int32) { w.Put(1, "t", i, 10) })
		rig.Stop(w.T, w.Brokers[2])
		rig.AwaitLine(t, w.Brokers[1], `INFO.*Shrinking the ISR.*"t-0"`)
		if found := regexp.MustCompile(`(WARN|ERROR).*(ISR|ecords|fetch|copy).*`).FindString(w.Brokers[1].Output() + w.Brokers[2].Output()); found != "" {
			t.Errorf("after an orderly stop: %s", found)
		}
		each(func(i int32) { w.Put(1, "t", i, 10) })
		rig.Stop(w.T, w.Brokers[1])
		rig.Must(w.T, w.Brokers[2].Start())
		w.Configure(2, "t", "unclean.leader.election.enable", "true")
		each(func(i int32) { w.Put(2, "t", i, 20) })
		rig.Must(w.T, w.Brokers[1].Start())
		each(func(i int32) { w.AwaitISR(2, "t", i, 1, 2) })
		if lines := rig.AwaitLine(t, w.Brokers[1], `ERROR.*Committed records were truncated.*"t-\d+"`); len(lines) >= partitions { // a slow machine combines fewer partitions in a line
			t.Errorf("%d lines", len(lines))
		}
		w.WantMetric(1, `gregor_replica_truncated_records_total{state="committed"}`, fmt.Sprint(partitions))

		rig.Stop(w.T, w.Brokers[1])
		w.Put(2, "t", 0, 10)
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis, req.Topics = 30_000, []kmsg.DeleteRecordsRequestTopic{{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}}
		w.Ask(2, req)
		rig.Must(w.T, w.Brokers[1].Start())
		rig.AwaitLine(t, w.Brokers[1], `WARN.*A follower's log was fully truncated.*"t-0"`)
		w.WantMetric(1, "gregor_replica_dropped_logs_total", "1")
	})
}
