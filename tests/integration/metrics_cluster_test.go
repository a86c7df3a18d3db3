package integration

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// startMonitored starts a cluster in memory whose nodes serve /metrics.
func startMonitored(t *testing.T, o rig.Options) *rig.Rig {
	t.Helper()
	o.Properties = rig.WithDefaults(o.Properties, "gregor.http.listener", "127.0.0.1:0", "offsets.topic.num.partitions", "1",
		"share.coordinator.state.topic.num.partitions", "1", "transaction.state.log.num.partitions", "1", "replica.fetch.backoff.ms", "50")
	return rig.Start(t, o, kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
}

// series has the values of series by their name and labels, as /metrics prints them.
type series map[string]float64

// absent is the value that stands for a missing series in wantSeries.
const absent = -1 << 60

// scrape returns the sums of the series of some nodes.
func scrape(c *rig.Rig, nodes ...int) series {
	c.T.Helper()
	all := series{}
	for _, id := range nodes {
		text, err := c.Metrics(id)
		c.Must(err)
		seen := map[string]bool{}
		for line := range strings.Lines(text) {
			if at := strings.LastIndexByte(line, ' '); line[0] != '#' {
				value, err := strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
				if err != nil || seen[line[:at]] {
					c.T.Fatalf("node %d repeats the series, or its value is no number: %s", id, line)
				}
				seen[line[:at]] = true
				all[line[:at]] += value
			}
		}
	}
	return all
}

// wantSeries waits until the sums of the nodes have the wanted values, and returns all of them.
func wantSeries(c *rig.Rig, want series, nodes ...int) (got series) {
	c.T.Helper()
	c.Await(func() (wrong error) {
		got = scrape(c, nodes...)
		for name, value := range want {
			if v, ok := got[name]; ok && v != value || !ok && value != absent {
				wrong = errors.Join(wrong, fmt.Errorf("%s is %v (present: %v), want %v", name, v, ok, value))
			}
		}
		return wrong
	})
	return got
}

// ofTopic returns the name of a series of BrokerTopicMetrics.
func ofTopic(name, topic string) string {
	return "kafka_server_brokertopicmetrics_" + name + `_total{topic="` + topic + `"}`
}

// commitOffsets commits an offset for the first partitions of the topic orders.
func commitOffsets(c *rig.Rig, group string, offsets ...int64) {
	c.T.Helper()
	var all kadm.Offsets
	for partition, offset := range offsets {
		all.AddOffset("orders", int32(partition), offset, -1)
	}
	c.Await(func() error { return c.Admin.CommitAllOffsets(c.Ctx, group, all) })
}
