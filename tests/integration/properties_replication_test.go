package integration

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
)

// createWithRecords creates a topic with one partition on the given node, and writes three batches to it. Each
// setting is a key and its value.
func (b *broker) createWithRecords(topic string, node int32, settings ...[2]string) {
	b.T.Helper()
	req := rig.CreateRequest(topic, node)
	for _, s := range settings {
		req.Topics[0].Configs = append(req.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{Name: s[0], Value: &s[1]})
	}
	if err := kerr.ErrorForCode(ask[*kmsg.CreateTopicsResponse](b, req).Topics[0].ErrorCode); err != nil {
		b.T.Fatalf("%s: %v", topic, err)
	}
	for range 3 {
		b.write(topic, make([]byte, 10_000), time.Now())
	}
}

// reassign changes the replicas of a topic's only partition. The first replica is the preferred leader.
func (b *broker) reassign(topic string, replicas ...int32) {
	b.T.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, replicas)
	if resp, err := kadm.NewClient(b.Client).AlterPartitionAssignments(b.T.Context(), req); err != nil || resp.Error() != nil {
		b.T.Fatalf("%s: %v %v", topic, err, resp.Error())
	}
}

// partition returns the state of a topic's only partition.
func (b *broker) partition(topic string) kmsg.MetadataResponseTopicPartition {
	b.T.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	return ask[*kmsg.MetadataResponse](b, req).Topics[0].Partitions[0]
}

// awaitPartition waits until the partition has a leader, and a number of replicas that are in sync.
func (b *broker) awaitPartition(topic string, leader int32, inSync int) {
	b.T.Helper()
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		p := b.partition(topic)
		if p.Leader == leader && len(p.ISR) == inSync {
			return
		}
		if time.Now().After(end) {
			b.T.Fatalf("%s: the leader is %d, and the replicas %v are in sync", topic, p.Leader, p.ISR)
		}
	}
}

// With a limit of one byte per second, a new replica needs several hours to copy a topic. Only its first fetch
// is not delayed. This fetch copies one of the three batches, because of replica.fetch.max.bytes.
func TestReplicationKeysHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		first := startBroker(t, "replica.fetch.max.bytes=1")
		second := &broker{first.StartSecond("replica.fetch.max.bytes=1")}
		setRate := func(key, rate string) {
			t.Helper()
			if err := first.alter("", key, rate); err != nil {
				t.Fatal(err)
			}
		}
		copyTo2 := func(topic string) {
			t.Helper()
			first.createWithRecords(topic, 1)
			first.reassign(topic, 1, 2)
			first.awaitPartition(topic, 1, 2)
		}
		for _, x := range []struct{ rate, replicas, limited string }{
			{"leader.replication.throttled.rate", "leader.replication.throttled.replicas", "0:1"},
			{"follower.replication.throttled.rate", "follower.replication.throttled.replicas", "0:2"},
		} {
			setRate(x.rate, "1")
			copyTo2("before-" + x.rate) // after that, node 2 knows the rate
			first.createWithRecords(x.rate, 1, [2]string{x.replicas, x.limited})
			first.reassign(x.rate, 1, 2)
			copyTo2("after-" + x.rate)
			if isr := first.partition(x.rate).ISR; len(isr) != 1 {
				t.Errorf("%s: the replicas %v are in sync", x.rate, isr)
			}
			setRate(x.rate, "1000000000")
			first.awaitPartition(x.rate, 1, 2)
		}

		// The replica on node 1 is not in sync when node 2 fails. So it leads only after an unclean election.
		setRate("follower.replication.throttled.rate", "1")
		first.createWithRecords("unclean", 2, [2]string{"follower.replication.throttled.replicas", "*"}, [2]string{"unclean.leader.election.enable", "true"})
		first.reassign("unclean", 2, 1)
		second.Kill()
		first.awaitPartition("unclean", 1, 1)
	})
}

// A small partition is copied while a large one, whose copying began earlier, uses up the quota. The large one needs a
// minute, and is not awaited.
func TestThrottledPartitionsShareTheQuota(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		first := startBroker(t)
		first.StartSecond("replica.fetch.max.bytes=1")
		var throttled [][2]string
		for _, side := range []string{"leader", "follower"} {
			throttled = append(throttled, [2]string{side + ".replication.throttled.replicas", "*"})
			if err := first.alter("", side+".replication.throttled.rate", "50000"); err != nil {
				t.Fatal(err)
			}
		}
		first.createWithRecords("large", 1, throttled...)
		for range 300 {
			first.write("large", make([]byte, 10_000), time.Now())
		}
		first.reassign("large", 1, 2)
		for _, small := range []string{"a", "b", "c"} {
			first.createWithRecords(small, 1, throttled...)
			first.reassign(small, 1, 2)
			first.awaitPartition(small, 1, 2)
		}
		if isr := first.partition("large").ISR; len(isr) != 1 {
			t.Errorf("the large partition was copied first: the replicas %v are in sync", isr)
		}
	})
}

// Brokers use the listener with the protocol of security.inter.broker.protocol to connect to each other.
func TestProtocolBetweenBrokers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := newRelay(t)
		login := []string{"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
			"security.inter.broker.protocol=SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
			`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b" user_a="b";`}
		first := startBroker(t, append(login, "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
			"advertised.listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,SASL_PLAINTEXT://"+r.Addr().String())...)
		r.forwardTo(regexp.MustCompile(`"name": "SASL_PLAINTEXT", "bound": "([^"]+)"`).FindStringSubmatch(first.Stdout.String())[1])
		first.StartSecond(append(login, "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0")...)
		first.createWithRecords("t", 1)
		first.reassign("t", 1, 2)
		first.awaitPartition("t", 1, 2)
		r.awaitRequests(t, "broker-2-fetcher Fetch ")
	})
}

// The controller regularly moves leadership to the preferred replicas, unless auto.leader.rebalance.enable is
// false. While nothing changes, it writes a record after each metadata.max.idle.interval.ms.
func TestKeysOfPeriodicTasksHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data := t.TempDir()
		disabled := startBroker(t, "leader.imbalance.check.interval.seconds=1", "auto.leader.rebalance.enable=false")
		enabled := startBroker(t, "leader.imbalance.check.interval.seconds=1", "metadata.max.idle.interval.ms=20", "log.dirs="+data)
		for _, b := range []*broker{disabled, enabled} {
			b.StartSecond()
			b.createWithRecords("t", 1)
			b.reassign("t", 1, 2)
			b.awaitPartition("t", 1, 2)
			b.reassign("t", 2, 1)
		}
		enabled.awaitPartition("t", 2, 2)
		enabled.reassign("t", 1, 2)
		enabled.awaitPartition("t", 1, 2)
		if p := disabled.partition("t"); p.Leader != 1 { // at least one interval has passed
			t.Errorf("auto.leader.rebalance.enable=false: the leader is %d", p.Leader)
		}
		if !rig.Within(30*time.Second, func() bool { return hasFrequentNoOps(t, data) }) {
			t.Fatal("the metadata log has no NoOp records with a short interval")
		}
	})
}

// hasFrequentNoOps returns true if the metadata log has two successive NoOp records that were written within
// 400 ms. With the default configuration, the interval is at least 500 ms.
func hasFrequentNoOps(t *testing.T, data string) bool {
	rest, err := os.ReadFile(filepath.Join(data, "__cluster_metadata-0", "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	noOp, last := []byte{1, 20, 0, 0}, int64(0) // frame version, type, version, no tagged fields
	for {
		v, next, err := batch.Next(rest)
		if err != nil || len(v) == 0 {
			return false // the end, or a batch that is being written
		}
		at := v.MaxTimestamp()
		if !bytes.Contains(v.Payload(), noOp) {
			at = 0
		}
		if at > 0 && at-last < 400 {
			return true
		}
		rest, last = next, at
	}
}
