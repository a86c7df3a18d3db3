package clients

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"testing"

	"github.com/gregorbroker/gregor/tests/node"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// inCgroup returns software whose server runs in a new cgroup with a memory limit, below the cgroup of the test.
// It skips the test if it cannot create one.
func inCgroup(t *testing.T, sw node.Software, limit int) node.Software {
	t.Helper()
	own, _ := os.ReadFile("/proc/self/cgroup")
	root, file := "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
	m := regexp.MustCompile(`(?m)^\d+:memory:(.*)$`).FindSubmatch(own)
	if m == nil {
		root, file = "/sys/fs/cgroup", "memory.max"
		m = regexp.MustCompile(`(?m)^0::(.*)$`).FindSubmatch(own)
	}
	if m == nil {
		t.Skip("no cgroups")
	}
	dir, err := os.MkdirTemp(filepath.Join(root, string(m[1])), "gregor-test-")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { os.Remove(dir) })
	if _, err := os.Stat(filepath.Join(dir, file)); err != nil {
		t.Skip(err)
	}
	if err := os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(limit)), 0); err != nil {
		t.Skip(err)
	}
	server := sw.Server
	sw.Server = func(config string, overrides ...string) *exec.Cmd {
		return exec.Command("sh", append([]string{"-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, dir}, server(config, overrides...).Args...)...)
	}
	return sw
}

// The producers have more bytes in flight than the node has memory.
func TestNodeWithLittleMemorySlowsProducersDown(t *testing.T) {
	const producers, records, size = 20, 48, 250_000
	t.Parallel()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	srv, err := node.Run(inCgroup(t, gregor(t), 128<<20), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { end(t, srv) })
	adm := kadm.NewClient(client(t, srv))
	if err := topicCreated(adm.CreateTopic(ctx, 12, 1, nil, "t")); err != nil {
		t.Fatal(err)
	}
	value := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(value)
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.ZstdCompression(), kgo.Lz4Compression(), kgo.SnappyCompression()}
	var all sync.WaitGroup
	for i := range producers {
		cl := client(t, srv, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codecs[i%len(codecs)]), kgo.ManualFlushing())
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
	await(t, "the producers end", func() bool {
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
	loggedOnce(t, srv, fmt.Sprint("socket.request.max.bytes=", 32<<20))
}
