package logdir

import (
	"errors"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func cutPower(mem *vfs.Mem) *vfs.Mem { return mem.CrashClone(0, rand.New(rand.NewPCG(0, 0))) }

// saveWatermarks saves the given high watermark for all logs.
func (n *node) saveWatermarks(hw ids.Offset) {
	n.must(n.s.SaveCheckpoints(func(ids.TopicPartition) (ids.Offset, bool) { return hw, true }))
}

func strayNames(t *testing.T, fsys vfs.FS) (names []string) {
	entries, err := fsys.ReadDir("/d")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name, retired.StraySuffix) {
			names = append(names, e.Name)
		}
	}
	return names
}

func TestFailedSyncFailsTheDiskWhateverItsError(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.ENOSPC, syscall.EDQUOT} {
		disk := vfs.NewFaulty(vfs.NewMem())
		n := startSynced(t, disk)
		l := n.log(tp0, id1)
		n.must(n.append(l))
		disk.Set(vfs.Fault{Op: vfs.OpSync, Name: ".log", Err: cause, Times: 1})
		if err := l.FlushIfDue(); !DiskError(err) || n.s.AllDirs()[0].Err() == nil {
			t.Errorf("the directory is online after %v", err)
		}
	}
}

func TestStartComparesALogWithItsHighWatermark(t *testing.T) {
	for _, losesJournal := range []bool{false, true} {
		mem := vfs.NewMem()
		n := startSynced(t, mem)
		l := n.log(tp0, id1)
		n.appendJournaled(l)
		n.must(n.append(l)) // a follower that catches up has not synced its high watermark
		n.saveWatermarks(3)
		disk := cutPower(mem)
		if losesJournal {
			n.must(disk.Remove("/d/" + privatefile.JournalA))
		}
		n = startSynced(t, disk)
		lost, damage := n.log(tp0, id1).Defects().LostEnd(), n.dir("/d").JournalDamage()
		if isFound := lost.From == 1 && lost.To == 2 && damage != ""; isFound != losesJournal || lost.Empty() == losesJournal {
			t.Errorf("lost: %+v; damage: %q", lost, damage)
		}
	}
}

func TestMissingFolderIsNoProofOfADeletion(t *testing.T) {
	for name, c := range map[string]struct {
		before, after func(*node, *vfs.Mem) error
		strays        int
	}{
		"removed": {after: func(_ *node, m *vfs.Mem) error { return m.RemoveAll("/d/" + tp0.String()) }, strays: 1},
		"renamed": {after: func(_ *node, m *vfs.Mem) error { return m.Rename("/d/"+tp0.String(), "/d/other-0") }},
		"deleted": {before: func(n *node, _ *vfs.Mem) error {
			n.s.RemovePartition(tp0, retired.Evidence{Why: deletion.Reassigned, Topic: id1, Before: retired.AnyEpoch})
			return n.s.Retired.Finish()
		}},
		"deleted, and the trash is emptied": {before: func(n *node, m *vfs.Mem) error {
			n.s.RemovePartition(tp0, retired.Evidence{Why: deletion.Reassigned, Topic: id1, Before: retired.AnyEpoch})
			err := n.s.Retired.Finish()
			n.s.Tick(n.now+3_600_000, n.hw)
			return errors.Join(err, m.SyncDir("/d"))
		}},
	} {
		mem := vfs.NewMem()
		n := startSynced(t, mem)
		n.appendJournaled(n.log(tp0, id1))
		n.saveWatermarks(2)
		if c.before != nil {
			n.must(c.before(n, mem))
		}
		disk := cutPower(mem)
		if c.after != nil {
			n.must(c.after(n, disk))
		}
		startSynced(t, disk)
		if got := strayNames(t, disk); len(got) != c.strays {
			t.Errorf("%s: the strays are %v", name, got)
		}
	}
}

// An operator may turn fsync on after a power cut.
func TestOnlyALogThatHadFsyncCountsAsSynced(t *testing.T) {
	for _, settings := range [][]bool{{}, {true}, {false}, {true, false}, {false, true}, {true, false, true}} {
		mem := vfs.NewMem()
		n := startSynced(t, mem)
		l := n.log(tp0, id1)
		for _, syncs := range settings {
			cfg := n.cfg
			cfg.Sync = syncs
			l.SetConfig(&cfg)
			for range 2 {
				n.must(n.append(l))
				if syncs {
					n.must(makeDurable(n.dir("/d"), l))
				}
			}
			n.s.Tick(n.now, n.hw)
		}
		want := len(settings) == 0 || settings[len(settings)-1]
		for _, survival := range []float64{0, 1} {
			if survival == 0 && len(settings) == 1 && !want {
				continue // nothing shows that the log has existed
			}
			after := startSynced(t, mem.CrashClone(survival, rand.New(rand.NewPCG(0, 0)))).log(tp0, id1)
			if after.WasSynced() != want || want && after.EndOffset() != l.EndOffset() {
				t.Errorf("%v: synced %v, with %d of %d records", settings, after.WasSynced(), after.EndOffset(), l.EndOffset())
			}
		}
	}
}

func TestStartLeavesTheLastBlocksOfAFullDisk(t *testing.T) {
	mem := vfs.NewMem()
	n := startSynced(t, mem)
	n.must(n.s.Close(1, n.hw))
	mem.SetCapacity(64 << 20)
	free, _, _ := mem.Space("/d")
	n.must(partlog.ReplaceFile(mem, "/other", make([]byte, free-3*vfs.BlockSize)))
	startSynced(t, mem)
	if free, _, _ = mem.Space("/d"); free < 3*vfs.BlockSize {
		t.Errorf("%d bytes are left", free)
	}
}
