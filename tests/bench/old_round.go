package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

const (
	diskBytesPerSecond, diskReadsPerSecond = 30 << 20, 500
	// oldBytes is the size of the values that a case moves.
	oldBytes, oldValueBytes = 8 * diskBytesPerSecond, 1024
	// oldMargin extends the measured time at both ends, so that it includes the changes of the ISR.
	oldMargin = 500 * time.Millisecond
)

// oldRound is one round of an oldCase. Node 1 leads all partitions, so one disk limits the rate, and every live record
// passes the node that waits for this disk.
type oldRound struct {
	*cluster
	ctx        context.Context
	leader     *lab
	live       *liveLoad
	old        string // the topic with the old records
	partitions int    // of that topic
	allLead    bool   // see oldCase
	out        figures
}

// run makes a round. Compared cases share a cluster, because Kafka's must be warmed up. The others get a new one.
func (oc oldCase) run(b *bench, sw node.Software) (figures, error) {
	sw, err := sw.Limited(node.Limits{MemoryBytes: oc.memoryBytes, ReadBytesPerSecond: diskBytesPerSecond, ReadsPerSecond: diskReadsPerSecond})
	if err != nil {
		return nil, err
	}
	if oc.compared {
		return onCluster(oc.measure)(b, sw)
	}
	b.shared.stop()
	if oc.twoDisks {
		sw = withSecondDisk(sw)
	}
	withSettings := func(b *bench, sw node.Software, settings map[string]string) (figures, error) {
		c := &cluster{bench: b, settings: settings}
		defer c.close()
		if err := c.start(sw); err != nil {
			return nil, err
		}
		return oc.measure(c)
	}
	if oc.needsS3 {
		return withS3(withSettings)(b, sw)
	}
	return withSettings(b, sw, oc.settings)
}

// measure measures the live load alone, and then beside the case's work.
func (oc oldCase) measure(c *cluster) (figures, error) {
	if c.restarted && c.name() == kafka {
		c.restarted = false
		if err := c.warmUp(); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	r := &oldRound{cluster: c, ctx: ctx, leader: &lab{c.bench, c.nodes[0], c.cl}, partitions: cmp.Or(oc.partitions, livePartitions), allLead: oc.allLead}
	topic, err := r.createTopic(livePartitions, 3)
	if err != nil {
		return nil, err
	}
	if r.live, err = startLiveLoad(ctx, c.nodes.Addrs()[:1], topic, liveRate); err != nil {
		return nil, err
	}
	defer r.live.close()
	if _, err := r.live.during(ctx, time.Second); err != nil { // the clients connect
		return nil, err
	}
	if oc.work == nil {
		quiet, err := r.live.during(ctx, oldBytes/diskBytesPerSecond*time.Second)
		return checkQueue(quiet, 0), err
	}
	quiet, err := r.live.during(ctx, turnSeconds*time.Second)
	if err != nil {
		return nil, err
	}
	r.out = figures{"quiet_ack_p50_ms": quiet["ack_p50_ms"], "quiet_ack_p99_ms": quiet["ack_p99_ms"], "quiet_e2e_p99_ms": quiet["e2e_p99_ms"],
		overloaded: checkQueue(quiet, 0)[overloaded]}
	r.old = topic
	if !oc.samePartitions {
		if r.old, err = r.createTopic(r.partitions, cmp.Or(oc.replicas, 1)); err != nil {
			return nil, err
		}
	}
	return r.out, oc.work(r)
}

func (r *oldRound) createTopic(partitions, replicas int) (string, error) {
	r.run++
	topic := fmt.Sprint(roundTopics, r.run)
	on := func(partition int32) []int32 { return r.replicasOf(partition)[:replicas] }
	if err := r.placeEach(topic, partitions, on); err != nil || r.allLead && replicas < 3 {
		return topic, err
	}
	return topic, r.await(topic, r.nodes[:replicas])
}

func (r *oldRound) leaders() int {
	if r.allLead {
		return len(r.nodes)
	}
	return 1
}

func (r *oldRound) replicasOf(partition int32) []int32 {
	return []int32{1, 2, 3, 1, 2}[int(partition)%r.leaders():][:3]
}

// writeOld writes the old records, and removes their files from the page cache of all nodes.
func (r *oldRound) writeOld(bytes int) error {
	const keys = 50_000
	cl, err := plainProducer([]string{r.leader.Addr()}, r.old, kgo.ProducerBatchMaxBytes(64<<10))
	if err != nil {
		return err
	}
	defer cl.Close()
	value, first := make([]byte, oldValueBytes), kgo.AbortingFirstErrPromise(cl)
	rand.Read(value)
	for i := range bytes / oldValueBytes {
		cl.Produce(r.ctx, &kgo.Record{Partition: int32(i % r.partitions), Key: []byte(strconv.Itoa(i % keys)), Value: value}, first.Promise())
	}
	if err := first.Err(); err != nil {
		return err
	}
	// The live consumer must have passed the old records, or it would read them into the cache again.
	_, err = r.live.during(r.ctx, oldMargin)
	for _, s := range r.nodes {
		err = errors.Join(err, chillTopic(s, r.old))
	}
	return err
}

// chillFolder removes all files below a folder from the page cache.
func chillFolder(dir string) error {
	return filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			err = chillFile(name)
		}
		if errors.Is(err, fs.ErrNotExist) { // a running node renames files
			return nil
		}
		return err
	})
}

// measureMove measures the live load while move moves oldBytes. The time counts from the leader's first reads of the
// disk, so that it includes neither the start of a JVM nor the interval of a background task.
func (r *oldRound) measureMove(move func() error) error {
	const firstReadsBytes = 256 << 10
	touchMemory(3 * int64(r.leaders()) * oldBytes >> 20)
	time.Sleep(2 * oldMargin) // keeps the preparation out of the margin
	before, stolenBefore := diskBytesRead(r.leader.PID()), stolen()
	moved := make(chan error, 1)
	began := time.Now()
	go func() { moved <- move() }()
	for ; len(moved) == 0 && diskBytesRead(r.leader.PID())-before < firstReadsBytes; time.Sleep(10 * time.Millisecond) {
		began = time.Now()
	}
	if err := <-moved; err != nil {
		return err
	}
	ended, read := time.Now(), diskBytesRead(r.leader.PID())-before
	if read < .9*oldBytes {
		return fmt.Errorf("the leader has read only %.0f of %d MiB from its disk", read/(1<<20), oldBytes>>20)
	}
	busy, err := r.live.between(r.ctx, began.Add(-oldMargin), ended.Add(oldMargin))
	maps.Copy(r.out, busy)
	r.out["disk_share"] = oldBytes / ended.Sub(began).Seconds() / diskBytesPerSecond
	r.out["disk_mib"], r.out["stolen_s"] = read/(1<<20), stolen()-stolenBefore
	return err
}

// diskBytesRead returns the bytes that a process has requested from disks, or 0 if it has ended.
func diskBytesRead(pid int) (bytes float64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	_, after, _ := strings.Cut(string(text), "read_bytes:")
	_, _ = fmt.Sscan(after, &bytes)
	return bytes
}
