package gregor_test

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor"
)

// startMonitored starts a cluster in memory whose nodes serve /metrics.
func startMonitored(t *testing.T, o gregor.ClusterOptions) *gregor.Cluster {
	t.Helper()
	props := map[string]string{"gregor.http.listener": "127.0.0.1:0", "offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
		"transaction.state.log.num.partitions": "1", "replica.fetch.backoff.ms": "50"}
	maps.Copy(props, o.Properties)
	o.Properties, o.InMemory = props, true
	return start(t, o)
}

// series has the values of series by their name and labels, as /metrics prints them.
type series map[string]float64

// absent is the value that stands for a missing series in wantSeries.
const absent = -1 << 60

// scrape returns the sums of the series of some nodes.
func scrape(t *testing.T, c *gregor.Cluster, nodes ...int) series {
	t.Helper()
	all, client := series{}, http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, id := range nodes {
		resp, err := client.Get("http://" + c.HTTPAddr(id) + "/metrics")
		must(t, err)
		text, err := io.ReadAll(resp.Body)
		must(t, errors.Join(err, resp.Body.Close()))
		seen := map[string]bool{}
		for line := range strings.Lines(string(text)) {
			if at := strings.LastIndexByte(line, ' '); line[0] != '#' {
				value, err := strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
				if err != nil || seen[line[:at]] {
					t.Fatalf("node %d repeats the series, or its value is no number: %s", id, line)
				}
				seen[line[:at]] = true
				all[line[:at]] += value
			}
		}
	}
	return all
}

// wantSeries waits until the sums of the nodes have the wanted values, and returns all of them.
func wantSeries(t *testing.T, c *gregor.Cluster, want series, nodes ...int) (got series) {
	t.Helper()
	eventually(t, func() (wrong error) {
		got = scrape(t, c, nodes...)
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

// createOn creates a topic with the given replicas for each partition.
func createOn(t *testing.T, cl *kgo.Client, topic string, configs map[string]string, replicas ...[]int32) {
	t.Helper()
	create := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	for i, r := range replicas {
		create.ReplicaAssignment = append(create.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: r})
	}
	for name, value := range configs {
		create.Configs = append(create.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, create)
	resp, err := req.RequestWith(within(t, patience), cl)
	if err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatalf("create %s: %+v, %v", topic, resp, err)
	}
}

// commitOffsets commits an offset for the first partitions of the topic orders.
func commitOffsets(t *testing.T, cl *kgo.Client, group string, offsets ...int64) {
	t.Helper()
	var all kadm.Offsets
	for partition, offset := range offsets {
		all.AddOffset("orders", int32(partition), offset, -1)
	}
	eventually(t, func() error { return kadm.NewClient(cl).CommitAllOffsets(within(t, patience), group, all) })
}

// patientProducer are the options of a client that waits for new topics and chooses its partitions.
func patientProducer() []kgo.Opt {
	// Clients must not share these options, because NewClient writes to the list of codecs.
	return []kgo.Opt{kgo.UnknownTopicRetries(-1), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())}
}
