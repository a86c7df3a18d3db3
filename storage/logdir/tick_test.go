package logdir

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/storage/vfs"
)

// slowPartition takes a second to sync a file of tp0.
type slowPartition struct {
	vfs.FS
	on *atomic.Bool
}

type slowPartitionFile struct {
	vfs.File
	on *atomic.Bool
}

func (s slowPartition) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag)
	if err == nil && strings.Contains(name, tp0.String()+"/") {
		f = slowPartitionFile{f, s.on}
	}
	return f, err
}

func (f slowPartitionFile) Sync() error {
	if f.on.Load() {
		time.Sleep(time.Second)
	}
	return f.File.Sync()
}

func TestLogThatRollsOftenDelaysNoOtherRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the durations are those of a fake clock
		disk, began := slowPartition{vfs.NewMem(), new(atomic.Bool)}, time.Now()
		n := newNode(t, disk, "/a")
		n.s.CloseUnclean()
		o := n.options("/a")
		o.RetentionIntervalMs, o.Env.Clock = 1, func() int64 { return n.now + time.Since(began).Milliseconds() }
		var err error
		n.s, err = Open(o)
		n.must(err)
		busy := n.log(tp0, id1)
		short := n.cfg
		short.RetentionMs = 1
		quiet, _, err := n.s.OpenPartition(tp1, id1, nil, &short)
		n.must(err)
		for range 100 {
			n.must(n.append(busy))
			n.must(busy.Roll())
		}
		disk.on.Store(true)
		for round := range 3 {
			n.must(n.append(quiet))
			time.Sleep(time.Second)
			before := time.Now()
			n.s.Tick(o.Env.Clock(), n.hw)
			if took := time.Since(before); took > time.Second || quiet.StartOffset() != quiet.EndOffset() {
				t.Errorf("round %d: the other log begins at %d after %v", round, quiet.StartOffset(), took)
			}
		}
		time.Sleep(time.Hour)
		if point := busy.RecoveryPoint(); point != 100 {
			t.Errorf("the busy log is flushed up to %d", point)
		}
		disk.on.Store(false)
		n.must(n.s.Close(1, n.hw))
	})
}
