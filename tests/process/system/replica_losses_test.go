package system

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A leader warns of a follower that lags. Records that wait for that follower are readable as soon as
// min.insync.replicas is lowered. A follower warns of a leader that does not answer.
func TestLostRedundancyIsLogged(t *testing.T) {
	t.Parallel()
	w := rig.NewWard(t, map[string]string{"broker.session.timeout.ms": "600000", "replica.fetch.wait.max.ms": "100", "replica.fetch.backoff.ms": "100",
		"replica.socket.timeout.ms": "500"}, map[string]string{"replica.lag.time.max.ms": "500"}, nil)
	w.Create("t", 1, "2", 1, 2)
	w.Create("other", 1, "1", 2, 1)
	w.Put(1, "t", 0, 10)
	pause(t, w.Brokers[2])
	end, _ := w.Latest(1, "t", 0)
	rig.Must(t, kerr.ErrorForCode(w.Ask(1, w.ProduceRequest("t", 0, 1, 10)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode))
	rig.AwaitLine(t, w.Brokers[1], `WARN.*Shrinking the ISR.*"t-0"`)
	w.Configure(1, "t", "min.insync.replicas", "1")
	rig.Until(t, "the waiting record", func() bool {
		now, _ := w.Latest(1, "t", 0)
		return now > end
	})
	rig.AwaitLine(t, w.Brokers[1], "WARN.*Cannot fetch from a leader")
	w.WantMetric(1, "gregor_replica_failing_fetchers", "1")
	resume(t, w.Brokers[2])
	rig.Until(t, "the fetcher", func() bool { return rig.Metric(t, w.Brokers[1], "gregor_replica_failing_fetchers") == "0" })
}
