package smoke

import (
	"archive/zip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func TestMain(m *testing.M) { rig.Main(m) }

// topic is also a topic of the recorded data directories.
const topic = "segments"

func connect(t *testing.T, nodes node.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	defaults := []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100 * time.Millisecond)}
	return rig.ClusterClient(t, nodes, append(defaults, options...)...)
}

// createTopic creates one partition with a replica on each node, and returns its producer.
func createTopic(t *testing.T, nodes node.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl := connect(t, nodes, options...)
	rig.Await(t, func() error { // a new broker may still be fenced
		return rig.TopicCreated(kadm.NewClient(cl).CreateTopic(rig.Context(t), 1, int16(len(nodes)), nil, topic))
	})
	return cl
}

func produce(t *testing.T, cl *kgo.Client, values ...string) {
	t.Helper()
	for _, value := range values {
		rig.Must(t, cl.ProduceSync(rig.Context(t), kgo.StringRecord(value)).FirstErr())
	}
}

// expect polls the next records of a consumer, and compares their values.
func expect(t *testing.T, cl *kgo.Client, want ...string) (records []*kgo.Record) {
	t.Helper()
	ctx := rig.Context(t)
	var got []string
	for len(got) < len(want) {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("read %q of %q: %v", got, want, err)
		}
		for r := range fetches.RecordsAll() {
			records = append(records, r)
			got = append(got, string(r.Value))
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("read %q, want %q", got, want)
	}
	return records
}

func TestRecordsSurviveAKill(t *testing.T) {
	t.Parallel()
	nodes := node.Cluster{rig.StartNode(t, nil)}
	producer := createTopic(t, nodes)
	produce(t, producer, "a", "b")
	rig.Must(t, nodes[0].Kill())
	rig.Must(t, nodes[0].Start())
	produce(t, producer, "c")
	expect(t, connect(t, nodes, kgo.ConsumeTopics(topic)), "a", "b", "c")
	rig.Stop(t, nodes[0])
}

// The codecs and checksums use assembly code, which differs between architectures.
func TestCompressedBatches(t *testing.T) {
	t.Parallel()
	nodes := node.Cluster{rig.StartNode(t, nil)}
	consumer := createTopic(t, nodes, kgo.ConsumeTopics(topic))
	for i, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		value := fmt.Sprintf("%01000d", i)
		produce(t, connect(t, nodes, kgo.ProducerBatchCompression(codec)), value)
		if got := expect(t, consumer, value)[0].Attrs.CompressionType(); int(got) != i+1 {
			t.Errorf("the batch has codec %d, want %d", got, i+1)
		}
	}
}

func TestFailoverOfThreeNodes(t *testing.T) {
	t.Parallel()
	nodes := node.Cluster(rig.StartThree(t, node.Place{}, map[string]string{"min.insync.replicas": "2"}))
	producer := createTopic(t, nodes)
	produce(t, producer, "before")
	var partition kadm.PartitionDetail
	rig.Until(t, "a full ISR", func() bool {
		partition = rig.PartitionsOf(t, rig.Context(t), kadm.NewClient(producer), topic)[0]
		return len(partition.ISR) == 3
	})
	leader := nodes[partition.Leader-1]
	rig.Must(t, leader.Kill())
	produce(t, producer, "after")
	expect(t, connect(t, nodes.Without(leader), kgo.ConsumeTopics(topic)), "before", "after")
}

func TestSplitRoles(t *testing.T) {
	t.Parallel()
	controller := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, nil)
	brokers := node.Cluster{rig.StartAt(t, node.Place{Roles: "broker", Controller: controller}, nil)}
	rig.Restart(t, controller)
	produce(t, createTopic(t, brokers), "a")
	expect(t, connect(t, brokers, kgo.ConsumeTopics(topic)), "a")
}

// The group uses the protocol of KIP-848.
func TestConsumerGroupResumesAtItsCommit(t *testing.T) {
	t.Parallel()
	nodes := node.Cluster{rig.StartNode(t, map[string]string{"group.consumer.assignment.interval.ms": "0"})}
	producer := createTopic(t, nodes)
	for _, value := range []string{"for the first member", "for the second member"} {
		produce(t, producer, value)
		member := connect(t, nodes, kgo.ConsumeTopics(topic), kgo.ConsumerGroup("readers"), kgo.ServerSideBalancer())
		rig.Must(t, member.CommitRecords(rig.Context(t), expect(t, member, value)...))
		groups, err := kadm.NewClient(producer).DescribeConsumerGroups(rig.Context(t), "readers")
		if err != nil || len(groups["readers"].Members) != 1 {
			t.Fatalf("ConsumerGroupDescribe returns %+v, %v, want one member", groups, err)
		}
		member.Close()
	}
}

func TestQueueRedeliversAReleasedJob(t *testing.T) {
	t.Parallel()
	nodes := node.Cluster{rig.StartNode(t, nil)}
	producer := createTopic(t, nodes)
	rig.Launch(t, "share", "create", "workers", topic, "--retry-delay", "100ms", "-b", nodes[0].Addr()).AwaitExit(0)
	produce(t, producer, "first")
	worker := connect(t, nodes, kgo.ConsumeTopics(topic), kgo.ShareGroup("workers"))
	for i, result := range []kgo.AckStatus{kgo.AckRelease, kgo.AckAccept} {
		job := expect(t, worker, "first")[0]
		if got := int(job.DeliveryCount()); got != i+1 {
			t.Errorf("the delivery count is %d, want %d", got, i+1)
		}
		job.Ack(result)
		rig.Must(t, worker.FlushAcks(rig.Context(t)))
	}
	produce(t, producer, "second")
	expect(t, worker, "second")
}

func TestAbortedTransactionIsHidden(t *testing.T) {
	t.Parallel()
	nodes := node.Cluster{rig.StartNode(t, nil)}
	producer := createTopic(t, nodes, kgo.TransactionalID("writer"))
	transact := func(value string, end kgo.TransactionEndTry) {
		rig.Must(t, producer.BeginTransaction())
		produce(t, producer, value)
		rig.Must(t, producer.EndTransaction(rig.Context(t), end))
	}
	transact("aborted", kgo.TryAbort)
	transact("committed", kgo.TryCommit)
	expect(t, connect(t, nodes, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted())), "committed")
}

func TestAuthentication(t *testing.T) {
	t.Parallel()
	nodes := node.Cluster{rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(nil))}
	bob := kgo.SASL(rig.Scram256("bob", "bob-secret"))
	produce(t, createTopic(t, nodes, bob), "a")
	expect(t, connect(t, nodes, bob, kgo.ConsumeTopics(topic)), "a")
	if err := rig.Ping(t, nodes[0], rig.Scram256("bob", "wrong")); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a wrong password returns %v", err)
	}
}

// tests/process/promises checks the whole content of all recorded directories.
func TestDataDirectoryOfTheOldestRelease(t *testing.T) {
	t.Parallel()
	archive, err := zip.OpenReader("../promises/testdata/stored/e01ed49-killed.zip")
	rig.Must(t, err)
	defer archive.Close()
	dir := t.TempDir()
	rig.Must(t, os.CopyFS(dir, archive))
	nodes := node.Cluster{rig.NewNode(t, node.Place{}, nil)}
	rig.Must(t, nodes[0].Start("log.dirs="+filepath.Join(dir, "data")))

	var stored []string
	for i := range 20 {
		stored = append(stored, fmt.Sprint("segments ", i))
	}
	cl := connect(t, nodes, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	expect(t, cl, stored...)
	produce(t, cl, "new")
	expect(t, cl, "new")
}
