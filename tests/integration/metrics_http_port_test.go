package integration

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestSeriesOfPartitionsCanBeLimited(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "gregor.http.listener=127.0.0.1:0", "gregor.metrics.partitions.max=0")
		b.CreateWith("t")
		_, page := b.Page("/metrics")
		if strings.Contains(page, `partition="`) || !strings.Contains(page, "gregor_metrics_partitions_limited 1\n") || !strings.Contains(page, `kafka_topic_partition_replicas{topic="t"}`) {
			t.Errorf("the page does not have the sums by topic alone:\n%s", page)
		}
	})
}
