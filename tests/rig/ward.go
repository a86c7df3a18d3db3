package rig

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// Ward is a controller with brokers, of which a test damages one part. Its requests are sent once, each on its own
// connection, so that the test sees the answer of one broker.
type Ward struct {
	*testing.T
	Controller *node.Server
	Brokers    map[int32]*node.Server
}

// NewWard starts a controller and one broker for each element of `own`, with the ids 1, 2 and so on. The elements
// contain the properties in which a broker differs from `common`.
func NewWard(t *testing.T, common map[string]string, own ...map[string]string) *Ward {
	t.Helper()
	w := &Ward{T: t, Controller: StartAt(t, node.Place{ID: 100, Roles: "controller"}, common), Brokers: map[int32]*node.Server{}}
	for i, extra := range own {
		props := map[string]string{"gregor.http.listener": "127.0.0.1:0"}
		maps.Copy(props, common)
		maps.Copy(props, extra)
		w.Brokers[int32(i+1)] = StartAt(t, node.Place{ID: i + 1, Roles: "broker", Controller: w.Controller}, props)
	}
	return w
}

// InDirs returns the properties of a broker with these log directories, and its metadata log elsewhere.
func InDirs(t *testing.T, dirs ...string) map[string]string {
	list := dirs[0]
	for _, d := range dirs[1:] {
		list += "," + d
	}
	return map[string]string{"log.dirs": list, "metadata.log.dir": filepath.Join(t.TempDir(), "metadata")}
}

// Try sends one request to a broker, and waits for the response until the time limit.
func (w *Ward) Try(broker int32, limit time.Duration, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(w.Context(), limit)
	defer cancel()
	nc, err := loopback.DialContext(ctx, "tcp", w.Brokers[broker].Addr())
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	return conn.NewExchange(nc, "test").Do(ctx, req)
}

// Ask is like Try, but ends the test if no response comes.
func (w *Ward) Ask(broker int32, req kmsg.Request) kmsg.Response {
	w.Helper()
	resp, err := w.Try(broker, time.Minute, req)
	if err != nil {
		w.Fatalf("%s to broker %d: %v", kmsg.NameForKey(req.Key()), broker, err)
	}
	return resp
}

// Create creates a topic whose partitions all have the same replicas. It waits until they know the topic.
func (w *Ward) Create(topic string, partitions int32, minISR string, replicas ...int32) {
	w.Helper()
	req, t := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, -1, -1
	t.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: &minISR}}
	for i := range partitions {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: replicas})
	}
	req.Version, req.Topics, req.TimeoutMillis = 4, append(req.Topics, t), 30_000
	if err := kerr.ErrorForCode(w.Ask(replicas[0], req).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode); err != nil {
		w.Fatal(err)
	}
	for _, id := range replicas {
		Until(w.T, "the topic "+topic, func() bool { return w.State(id, topic, partitions-1).Leader > 0 })
	}
}

// State returns a partition as a broker knows it, with a sorted ISR. The leader is -1 if the partition is unknown.
func (w *Ward) State(broker int32, topic string, partition int32) kmsg.MetadataResponseTopicPartition {
	w.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.Topics = 8, []kmsg.MetadataRequestTopic{{Topic: &topic}}
	for _, p := range w.Ask(broker, req).(*kmsg.MetadataResponse).Topics[0].Partitions {
		if p.Partition == partition {
			slices.Sort(p.ISR)
			return p
		}
	}
	return kmsg.MetadataResponseTopicPartition{Leader: -1}
}

// AwaitISR waits until a broker knows that a partition has this ISR.
func (w *Ward) AwaitISR(broker int32, topic string, partition int32, isr ...int32) {
	w.Helper()
	var got []int32
	if err := Poll(Context(w.T), "the ISR", func() (bool, error) {
		got = w.State(broker, topic, partition).ISR
		return slices.Equal(got, isr), nil
	}); err != nil {
		w.Fatalf("the ISR of %s-%d is %v, not %v", topic, partition, got, isr)
	}
}

// ProduceRequest returns a request with one record of the given size.
func (w *Ward) ProduceRequest(topic string, partition int32, acks int16, size int) *kmsg.ProduceRequest {
	b := batch.NewBuilder(batch.Options{})
	b.Append(time.Now().UnixMilli(), nil, make([]byte, size), nil)
	v, err := b.Bytes()
	if err != nil {
		w.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 7, acks, 20_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: v}}}}
	return req
}

// Produce sends one record of the given size with acks=all.
func (w *Ward) Produce(broker int32, topic string, partition int32, size int) error {
	w.Helper()
	return kerr.ErrorForCode(w.Ask(broker, w.ProduceRequest(topic, partition, -1, size)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// Put writes a record to the leader that a broker names, until the record is acknowledged.
func (w *Ward) Put(broker int32, topic string, partition int32, size int) {
	w.Helper()
	Until(w.T, "a write to "+topic, func() bool {
		leader := w.State(broker, topic, partition).Leader
		return leader > 0 && w.Produce(leader, topic, partition, size) == nil
	})
}

// Latest returns a broker's answer to ListOffsets for the end of a partition.
func (w *Ward) Latest(broker int32, topic string, partition int32) (int64, error) {
	w.Helper()
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = partition, -1
	req.Version, req.Topics = 5, []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	got := w.Ask(broker, req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	return got.Offset, kerr.ErrorForCode(got.ErrorCode)
}

// PartitionIn returns a partition of the topic whose folder is in the log directory dir.
func (w *Ward) PartitionIn(dir, topic string) int32 {
	w.Helper()
	for i := range int32(10) {
		if _, err := os.Stat(filepath.Join(dir, topic+"-"+string('0'+i))); err == nil {
			return i
		}
	}
	w.Fatalf("%s has no partition of %s", dir, topic)
	return -1
}

// OnTwoDisks starts two brokers. Broker 1 has two log directories, `sick` and a healthy one. It leads the topic "led" and
// follows "followed", and each directory has partitions of both.
func OnTwoDisks(t *testing.T, sick string, settings map[string]string) (w *Ward, healthy string) {
	healthy = filepath.Join(t.TempDir(), "healthy")
	w = NewWard(t, settings, InDirs(t, healthy, sick), nil)
	place := &kmsg.AlterReplicaLogDirsRequest{Version: 2} // the broker would choose by the free space of this machine's disks
	for i, dir := range []string{healthy, sick} {
		place.Dirs = append(place.Dirs, kmsg.AlterReplicaLogDirsRequestDir{Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{
			{Topic: "led", Partitions: []int32{int32(i)}}, {Topic: "followed", Partitions: []int32{int32(i)}}}})
	}
	w.Ask(1, place)
	w.Create("led", 2, "1", 1, 2)
	w.Put(1, "led", 0, 10)
	w.Put(1, "led", 1, 10)
	w.Create("followed", 2, "1", 2, 1)
	w.Put(2, "followed", 0, 10)
	w.Put(2, "followed", 1, 10)
	return w, healthy
}

// HangWrites makes broker 1 wait for the hung disk, as a leader and as a follower.
func (w *Ward) HangWrites(sick string) {
	w.Helper()
	w.Ask(2, w.ProduceRequest("followed", w.PartitionIn(sick, "followed"), 1, 10))
	if _, err := w.Try(1, 200*time.Millisecond, w.ProduceRequest("led", w.PartitionIn(sick, "led"), 1, 10)); err == nil {
		w.Fatal("the hung disk has taken a record")
	}
}

// ControllerOn starts a controller with its metadata log in dir, and a broker, without which nothing would be written.
func ControllerOn(t *testing.T, dir, timeoutMs string) *node.Server {
	ctrl := StartAt(t, node.Place{ID: 100, Roles: "controller"},
		map[string]string{"metadata.log.dir": dir, "log.dir.failure.timeout.ms": timeoutMs, "gregor.http.listener": "127.0.0.1:0"})
	StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, nil)
	AwaitAnswer(t, ctrl, "/insyncz", "200 ok")
	return ctrl
}

// Configure changes a setting of a topic.
func (w *Ward) Configure(broker int32, topic, key, value string) {
	w.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}
	if err := kerr.ErrorForCode(w.Ask(broker, req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode); err != nil {
		w.Fatal(err)
	}
}

// WantMetric expects a value of a broker's metric.
func (w *Ward) WantMetric(broker int32, name, want string) {
	w.Helper()
	if got := Metric(w.T, w.Brokers[broker], name); got != want {
		w.Errorf("%s of broker %d is %q, not %s", name, broker, got, want)
	}
}
