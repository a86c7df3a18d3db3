package system

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// loopDisk is an ext4 file system on a loop device.
type loopDisk struct {
	t            *testing.T
	image, mount string
}

func newLoopDisk(t *testing.T) loopDisk {
	dir := t.TempDir()
	d := loopDisk{t, filepath.Join(dir, "image"), filepath.Join(dir, "disk")}
	const script = `truncate -s 2G "$0" && mkfs.ext4 -q -E lazy_journal_init "$0" && mkdir "$1" && mount -o loop "$0" "$1"`
	if out, err := exec.Command("sh", "-c", script, d.image, d.mount).CombinedOutput(); err != nil {
		t.Skipf("no file system can be made: %v: %s", err, out)
	}
	t.Cleanup(func() { rig.Must(t, syscall.Unmount(d.mount, syscall.MNT_DETACH)) })
	return d
}

// cutPower stops the file system at once. It writes neither dirty pages nor its journal.
func (d loopDisk) cutPower() {
	const shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	root, err := os.Open(d.mount)
	rig.Must(d.t, err)
	defer root.Close()
	rig.Must(d.t, unix.IoctlSetPointerInt(int(root.Fd()), shutdown, withoutFlush))
}

func (d loopDisk) restorePower() {
	rig.Await(d.t, func() error { return syscall.Unmount(d.mount, 0) }) // a child of another test may hold a descriptor
	if out, err := exec.Command("mount", "-o", "loop", d.image, d.mount).CombinedOutput(); err != nil {
		d.t.Fatalf("mount: %v: %s", err, out)
	}
}

// With the default settings, a node keeps every acknowledged record and commit through a power cut under load.
func TestPowerCutLosesNothingThatWasAcknowledged(t *testing.T) {
	t.Parallel()
	disk := newLoopDisk(t)
	srv := rig.StartNode(t, map[string]string{"log.dirs": filepath.Join(disk.mount, "data"), "offsets.topic.num.partitions": "1"})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cl := rig.Client(t, srv, kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	rig.Must(t, rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, 100, 1, map[string]*string{"segment.bytes": new("1048576")}, "t")))
	var mu sync.Mutex
	acknowledged := map[string]bool{}
	var load sync.WaitGroup
	for p := range 8 {
		load.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				r := &kgo.Record{Key: fmt.Append(nil, p, "/", i), Value: make([]byte, 100)}
				if p == 0 && i%10 == 0 {
					r.Value = make([]byte, 600_000)
				}
				if cl.ProduceSync(ctx, r).FirstErr() == nil {
					mu.Lock()
					acknowledged[placeOf(r)] = true
					mu.Unlock()
				}
			}
		})
	}
	rig.Until(t, "2,000 acknowledgements", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(acknowledged) >= 2000
	})
	for at := range int64(2) { // the first commit creates the files
		rig.Await(t, func() error {
			return kadm.NewClient(cl).CommitAllOffsets(ctx, "g", kadm.Offsets{"t": {0: {Topic: "t", At: at + 1, LeaderEpoch: -1}}})
		})
	}
	disk.cutPower()
	_ = srv.Kill() // it may have ended already
	cancel()
	cl.Close()
	load.Wait()
	disk.restorePower()

	out, err := exec.Command(rig.Binary(t), "check", filepath.Join(disk.mount, "data")).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "not yet in their segments") {
		t.Fatalf("gregor check: %v: %s", err, out)
	}
	rig.Must(t, srv.Start())
	wantRecordsAndCommit(t, srv, acknowledged)
}

func placeOf(r *kgo.Record) string { return fmt.Sprint(r.Partition, "@", r.Offset, "=", string(r.Key)) }

func wantRecordsAndCommit(t *testing.T, srv *node.Server, missing map[string]bool) {
	reader := rig.Client(t, srv, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(missing) > 0 {
		if ctx.Err() != nil {
			t.Fatalf("%d acknowledged records are lost", len(missing))
		}
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delete(missing, placeOf(r)) })
	}
	offsets, err := kadm.NewClient(reader).FetchOffsets(ctx, "g")
	if rig.Must(t, err); offsets["t"][0].At != 2 {
		t.Errorf("the group has the offsets %+v", offsets)
	}
}
