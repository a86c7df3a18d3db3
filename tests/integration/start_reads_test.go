package integration

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

const storedTopic = "stored"

// storedLogs is a cluster with a topic that has a replica on each node. The first node is the one that restarts.
type storedLogs struct {
	t          *testing.T
	nodes      []*node.Server
	producer   *kgo.Client
	partitions int
}

func newStoredLogs(t *testing.T, nodes, partitions int, configs ...string) *storedLogs {
	if !bubble.ClockPassesLocks {
		t.Skip("use make test-virtual")
	}
	s := &storedLogs{t: t, partitions: partitions}
	topic := map[string]*string{}
	for key, value := range rig.WithDefaults(nil, configs...) {
		topic[key] = &value
	}
	settings := map[string]string{"gregor.http.listener": "127.0.0.1:0", "log.retention.check.interval.ms": "60000"}
	if topic["remote.storage.enable"] != nil {
		settings["gregor.remote.storage.url"] = "file://" + t.TempDir()
		settings["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	}
	if nodes == 1 {
		s.nodes = []*node.Server{rig.StartNode(t, settings)}
	} else {
		s.nodes = rig.StartThree(t, node.Place{}, settings)
	}
	s.producer = rig.ClusterClient(t, s.nodes, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	rig.Must(t, rig.TopicCreated(kadm.NewClient(s.producer).CreateTopic(rig.Context(t), int32(partitions), int16(nodes), topic, storedTopic)))
	return s
}

// write appends batches of one record to each partition, and pauses before each.
func (s *storedLogs) write(batches, valueBytes int, pause time.Duration) {
	for range batches {
		time.Sleep(pause)
		var records []*kgo.Record
		for p := range int32(s.partitions) {
			records = append(records, &kgo.Record{Topic: storedTopic, Partition: p, Key: []byte("k"), Value: make([]byte, valueBytes)})
		}
		rig.Must(s.t, s.producer.ProduceSync(rig.Context(s.t), records...).FirstErr())
	}
}

// startReads counts the operations on the files of the topic.
type startReads struct {
	ops      map[string]int // by faultdisk.Read.Op
	bytes    int
	segments map[string]bool // those of which a log or an index was opened
}

func (r *startReads) add(read faultdisk.Read) {
	r.ops[read.Op]++
	r.bytes += read.Bytes
	if suffix := filepath.Ext(read.Name); read.Op == "open" && (suffix == ".log" || strings.HasSuffix(suffix, "index")) {
		r.segments[strings.TrimSuffix(read.Name, suffix)] = true
	}
}

// restart returns the reads from a start until `use` has returned.
func (s *storedLogs) restart(crash bool, use func()) startReads {
	srv := s.nodes[0]
	if crash {
		rig.Must(s.t, srv.Kill())
	} else {
		rig.Stop(s.t, srv)
	}
	var mu sync.Mutex
	reads, counting := startReads{ops: map[string]int{}, segments: map[string]bool{}}, true
	rig.DiskOf(srv, srv.LogDir()).ObserveReads(func(read faultdisk.Read) {
		mu.Lock()
		defer mu.Unlock()
		if counting && strings.Contains(read.Name, "/"+storedTopic+"-") {
			reads.add(read)
		}
	})
	rig.Must(s.t, srv.Start())
	use()
	mu.Lock()
	defer mu.Unlock()
	counting = false
	s.t.Logf("crash=%v: %v, %d bytes, %d segments opened", crash, reads.ops, reads.bytes, len(reads.segments))
	return reads
}

// rest lets the background work run: the closing of idle logs, checkpoints, retention, the cleaner, copies and a scrape.
func (s *storedLogs) rest() {
	time.Sleep(130 * time.Second)
	rig.Metrics(s.t, s.nodes[0])
}

// checkStartReads allows one stat for each sealed segment, which finds files that were shortened. All else is limited per partition.
func checkStartReads(t *testing.T, nodes, partitions int, configs ...string) {
	const segments, batchesPerSegment = 25, 3
	s := newStoredLogs(t, nodes, partitions, append(configs, "internal.segment.bytes", "600", "index.interval.bytes", "1")...)
	s.write(segments*batchesPerSegment, 100, time.Millisecond)
	s.rest()
	for _, crash := range []bool{false, true} {
		reads := s.restart(crash, s.rest)
		listings := reads.ops["readdir"] // one for a summary, and one when the log is opened
		if listings < partitions || listings > 2*partitions {
			t.Errorf("%d folders were listed for %d partitions", listings, partitions)
		}
		if n := reads.ops["stat"]; n < (segments-1)*partitions || n > segments*listings+3*partitions {
			t.Errorf("%d stats for %d segments", n, segments*partitions)
		}
		if n := len(reads.segments); n > 2*partitions {
			t.Errorf("%d segments were opened, want at most the oldest and the active one of %d partitions", n, partitions)
		}
		if reads.ops["open"] > 45*partitions || reads.ops["read"] > 45*partitions { // about 30, and more if files must be prefetched
			t.Errorf("%v for %d partitions", reads.ops, partitions)
		}
	}
}

func TestStartReadsNoOldSegments(t *testing.T) {
	for name, c := range map[string]struct {
		nodes   int
		configs []string
	}{
		"alone":     {1, nil},
		"replica":   {3, nil},
		"compacted": {1, []string{"cleanup.policy", "compact", "min.cleanable.dirty.ratio", "1"}},
		"tiered":    {1, []string{"remote.storage.enable", "true"}},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) { checkStartReads(t, c.nodes, 3, c.configs...) })
		})
	}
}

func TestScaleStartReads(t *testing.T) {
	slow.Scale(t)
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint("nodes=", nodes), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) { checkStartReads(t, nodes, 2000) })
		})
	}
}

func TestStartReadsOnlyTheEndsOfIndexes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const batches, indexBytes = 1500, 1500 * (8 + 12)
		s := newStoredLogs(t, 1, 1, "internal.segment.bytes", "100000", "index.interval.bytes", "1")
		s.write(batches, 0, time.Millisecond)
		reads := s.restart(false, func() {
			s.write(1, 0, 0) // opens the log
			s.rest()
		})
		if len(reads.segments) != 2 || reads.bytes > indexBytes*2/3 {
			t.Errorf("%d bytes of %d segments were read; the indexes have %d", reads.bytes, len(reads.segments), indexBytes)
		}
	})
}

func TestStartReadsOnlyRecentRecordsAfterACrash(t *testing.T) {
	const batches, valueBytes = 20, 200_000
	for name, beforeCrash := range map[string]func(*storedLogs){
		"never idle": func(s *storedLogs) { s.write(40, 1, 10*time.Second) },
		"saved after the last checkpoint": func(s *storedLogs) {
			s.write(1, 1, 70*time.Second) // the checkpoints are at 60 s and 120 s
			time.Sleep(40 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				s := newStoredLogs(t, 1, 1)
				s.write(batches, valueBytes, time.Millisecond)
				beforeCrash(s)
				reads := s.restart(true, func() { s.write(1, 1, 0) })
				if reads.bytes == 0 || reads.bytes > batches*valueBytes/4 {
					t.Errorf("%d bytes were read of a log with %d", reads.bytes, batches*valueBytes)
				}
			})
		})
	}
}
