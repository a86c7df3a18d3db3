package logdir

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func (n *node) grow(l *partlog.Log) {
	for range 4 {
		b := batch.NewBuilder(batch.Options{})
		b.Append(n.now, nil, make([]byte, saveBusyBytes/4), nil)
		v, err := b.Bytes()
		n.must(err)
		_, err = l.AppendAsLeader(v, 1, partlog.Client, n.now, nil)
		n.must(err)
	}
}

func TestBusyLogsAreSavedOnePerTick(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, "/d")
	small, first, second := n.log(numbered(0), id1), n.log(numbered(1), id1), n.log(numbered(2), id1)
	tick := func(afterMs int64, wantSaved int) {
		t.Helper()
		n.now += afterMs
		for _, l := range []*partlog.Log{small, first, second} {
			n.must(n.append(l))
		}
		n.s.Tick(n.now, n.hw)
		saved := 0
		for _, l := range []*partlog.Log{first, second} {
			if l.RecoveryPoint() == l.EndOffset() {
				saved++
			}
		}
		if saved != wantSaved || small.RecoveryPoint() > 0 {
			t.Fatalf("%d logs were saved, want %d; the small one is saved up to %d", saved, wantSaved, small.RecoveryPoint())
		}
	}
	for range 4 {
		n.grow(first)
		n.grow(second)
		tick(tickMs, 0)
		tick(saveBusyIntervalMs, 1)
		tick(tickMs, 1)
		tick(tickMs, 0)
	}
	tick(saveBusyIntervalMs, 0)
	names, err := mem.ReadDir(first.Dir())
	n.must(err)
	snapshots := 0
	for _, e := range names {
		if strings.HasSuffix(e.Name, segment.SnapshotSuffix) {
			snapshots++
		}
	}
	if snapshots != 2 {
		t.Errorf("want two snapshots in %v", names)
	}
	n.must(n.s.SaveCheckpoints(n.hw))
	crashed := newNode(t, mem.CrashClone(0, rand.New(rand.NewPCG(1, 1))), "/d")
	if end := crashed.log(first.TP(), id1).EndOffset(); end != first.RecoveryPoint() {
		t.Errorf("after a power cut the log ends at %d, want %d", end, first.RecoveryPoint())
	}
}
