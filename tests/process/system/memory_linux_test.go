package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"strconv"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// inCgroup returns software whose server runs in a new cgroup with a memory limit, below the cgroup of the test.
// It skips the test if it cannot create one.
func inCgroup(t *testing.T, sw node.Software, limit int) node.Software {
	t.Helper()
	sw, err := sw.Limited(node.Limits{MemoryBytes: limit})
	if err != nil {
		t.Skip(err)
	}
	return sw
}

func TestNodeWithLittleMemorySlowsProducersDown(t *testing.T) {
	t.Parallel()
	srv, err := node.Run(inCgroup(t, rig.Gregor(t), 128<<20), nil)
	rig.Must(t, err)
	t.Cleanup(func() { rig.End(t, srv) })
	floodWithRecords(t, srv)
	rig.LoggedOnce(t, srv, fmt.Sprint("socket.request.max.bytes=", 32<<20))
}

// Kubernetes can resize a running container.
func TestNodeFollowsALoweredMemoryLimit(t *testing.T) {
	t.Parallel()
	srv, err := node.Run(inCgroup(t, rig.Gregor(t), 16<<30), nil)
	rig.Must(t, err)
	t.Cleanup(func() { rig.End(t, srv) })
	rig.Must(t, srv.ChangeLimits(node.Limits{MemoryBytes: 128 << 20}))
	rig.AwaitLine(t, srv, `The memory limit has changed.*"memory_mib": 128\b`)
	floodWithRecords(t, srv)
}

// floodWithRecords runs producers that have more than 128 MiB in flight.
func floodWithRecords(t *testing.T, srv *node.Server) {
	const producers, records, size = 20, 48, 250_000
	ctx, cancel := context.WithCancel(rig.Context(t))
	defer cancel()
	adm := kadm.NewClient(rig.Client(t, srv))
	if err := rig.TopicCreated(adm.CreateTopic(ctx, 12, 1, nil, "t")); err != nil {
		t.Fatal(err)
	}
	value := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(value)
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.ZstdCompression(), kgo.Lz4Compression(), kgo.SnappyCompression()}
	var all sync.WaitGroup
	for i := range producers {
		cl := rig.Client(t, srv, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codecs[i%len(codecs)]), kgo.ManualFlushing())
		all.Go(func() {
			for n := range int32(records) {
				cl.Produce(ctx, &kgo.Record{Topic: "t", Partition: n % 12, Value: value}, nil)
			}
			if err := cl.Flush(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	done := make(chan struct{})
	go func() { all.Wait(); close(done) }()
	rig.Until(t, "the producers end", func() bool {
		select {
		case <-done:
			return true
		default:
			return !srv.Alive()
		}
	})
	if !srv.Alive() {
		t.Error("the node was killed")
		cancel()
		<-done
		return
	}
	ends, err := adm.ListEndOffsets(ctx, "t")
	stored := int64(0)
	ends.Each(func(o kadm.ListedOffset) { stored += o.Offset })
	if err != nil || stored != producers*records {
		t.Errorf("%d of %d records are stored: %v", stored, producers*records, err)
	}
}

// Each consumer opens a fetch session for all partitions, and reads only the first byte of its response.
func TestNodeWithLittleMemoryServesManySlowConsumers(t *testing.T) {
	const consumers, partitions, size = 300, 600, 9000
	t.Parallel()
	ctx := rig.Context(t)
	srv, err := node.Run(inCgroup(t, rig.Gregor(t), 128<<20), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { rig.End(t, srv) })
	cl := rig.Client(t, srv, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err := rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, partitions, 1, nil, "t")); err != nil {
		t.Fatal(err)
	}
	var records []*kgo.Record
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.SessionEpoch, fetch.Topics = 11, 0, []kmsg.FetchRequestTopic{{Topic: "t"}}
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: make([]byte, size)})
		fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20})
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	request := new(kmsg.RequestFormatter).AppendRequest(nil, fetch, 1)
	for i := range consumers {
		c, err := net.Dial("tcp", cl.OptValue(kgo.SeedBrokers).([]string)[0])
		if err == nil {
			defer c.Close()
			_, err = c.Write(request)
		}
		if err == nil {
			_, err = c.Read(make([]byte, 1))
		}
		if err != nil {
			t.Fatalf("consumer %d: %v", i, err)
		}
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Error(err)
	}
}

// sendQueueOfPeer returns the bytes that the kernel keeps for sending at the other end of a loopback connection.
func sendQueueOfPeer(t *testing.T, c net.Conn) int64 {
	line := regexp.MustCompile(fmt.Sprintf(`:%04X \w+:%04X 01 (\w+):`, c.RemoteAddr().(*net.TCPAddr).Port, c.LocalAddr().(*net.TCPAddr).Port))
	var found [][]byte
	rig.Until(t, "the kernel lists the socket", func() bool { // a read can miss a line while other sockets are closed
		sockets, err := os.ReadFile("/proc/net/tcp")
		rig.Must(t, err)
		found = line.FindSubmatch(sockets)
		return found != nil
	})
	bytes, err := strconv.ParseInt(string(found[1]), 16, 64)
	rig.Must(t, err)
	return bytes
}

// Send buffers count for the memory limit of a container, and Linux lets each grow to 4 MiB.
func TestNodeWithLittleMemoryKeepsLittleInTheSocketOfASlowConsumer(t *testing.T) {
	const records, recordBytes, readBytes, limit = 16, 500_000, 64 << 10, 512 << 10
	t.Parallel()
	ctx := rig.Context(t)
	srv, err := node.Run(inCgroup(t, rig.Gregor(t), 256<<20), nil)
	rig.Must(t, err)
	t.Cleanup(func() { rig.End(t, srv) })
	cl := rig.Client(t, srv, kgo.ProducerBatchCompression(kgo.NoCompression()))
	rig.Must(t, rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, "t")))
	for range records {
		rig.Must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, recordBytes)}).FirstErr())
	}
	c, err := net.Dial("tcp", srv.Addr())
	rig.Must(t, err)
	defer c.Close()
	rig.Must(t, c.(*net.TCPConn).SetReadBuffer(readBytes)) // the send queue also contains the bytes in flight
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version = 4
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: records * recordBytes}}}}
	_, err = c.Write(new(kmsg.RequestFormatter).AppendRequest(nil, fetch, 1))
	rig.Must(t, err)
	var largest int64
	for range 20 {
		_, err := io.CopyN(io.Discard, c, readBytes)
		rig.Must(t, err)
		largest = max(largest, sendQueueOfPeer(t, c))
	}
	if largest == 0 || largest > limit {
		t.Errorf("the node's socket has kept up to %d bytes, want some, but at most %d", largest, limit)
	}
}

// Zeros shrink to a few KB, so max.message.bytes does not limit these batches.
func TestNodeWithLittleMemoryTakesBatchesThatDecompressBeyondIt(t *testing.T) {
	const fitting, huge, producers = 16_000_000, 95_000_000, 6
	t.Parallel()
	ctx := rig.Context(t)
	srv, err := node.Run(inCgroup(t, rig.Gregor(t), 256<<20), nil)
	rig.Must(t, err)
	t.Cleanup(func() { rig.End(t, srv) })
	zeros := make([]byte, huge)
	send := func(topic string, size int, want error) {
		cl := rig.Client(t, srv, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(100e6))
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: zeros[:1], Value: zeros[:size]}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("%d bytes for the topic %s: got %v, want %v", size, topic, err, want)
		}
	}
	for topic, c := range map[string]struct {
		settings map[string]*string
		refusal  error
	}{
		"plain":        {nil, nil},
		"recompressed": {map[string]*string{"compression.type": new("lz4")}, nil},
		"limited":      {map[string]*string{"max.decompressed.message.bytes": new("20000000")}, kerr.InvalidRecord},
		"compacted":    {map[string]*string{"cleanup.policy": new("compact")}, nil},
	} {
		rig.Must(t, rig.TopicCreated(rig.AdminOf(t, srv).CreateTopic(ctx, 1, 1, c.settings, topic)))
		send(topic, huge, c.refusal)
		var all sync.WaitGroup
		for range producers {
			all.Go(func() { send(topic, fitting, nil) })
		}
		all.Wait()
	}
}
