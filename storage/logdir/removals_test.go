package logdir

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// deleted is the evidence that the topics of the tests were deleted.
var deleted = []retired.Evidence{{Why: deletion.TopicDeleted, Topic: id1, Before: retired.AnyEpoch}, {Why: deletion.TopicDeleted, Topic: ids.TopicID{2}, Before: retired.AnyEpoch}}

func (n *node) delete(tp ids.TopicPartition) {
	n.t.Helper()
	n.s.RemovePartition(tp, deleted...)
	n.must(n.s.Retired.Finish())
}

// countingSyncs is a file system that counts renames and all syncs of single files and directories.
type countingSyncs struct {
	vfs.FS
	renames, syncs atomic.Int64
}

type syncCountedFile struct {
	vfs.File
	fs *countingSyncs
}

func (c *countingSyncs) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag)
	return syncCountedFile{f, c}, err
}

func (c *countingSyncs) Rename(from, to string) error { c.renames.Add(1); return c.FS.Rename(from, to) }
func (c *countingSyncs) SyncDir(name string) error    { c.syncs.Add(1); return c.FS.SyncDir(name) }
func (f syncCountedFile) Sync() error                 { f.fs.syncs.Add(1); return f.File.Sync() }

func numbered(i int) ids.TopicPartition { return ids.TopicPartition{Topic: "t", Partition: int32(i)} }

func TestManyPartitionsAreDeletedWithFewSyncs(t *testing.T) {
	const logs = 200
	disk := &countingSyncs{FS: vfs.NewMem()}
	n := newNode(t, disk, "/d")
	for i := range logs {
		n.must(n.append(n.log(numbered(i), id1)))
		n.must(n.dir("/d").SetCleanerOffset(numbered(i), 1))
	}
	syncs, renames := disk.syncs.Load(), disk.renames.Load()
	for i := range logs {
		n.s.RemovePartition(numbered(i), deleted...)
	}
	if disk.syncs.Load() != syncs || disk.renames.Load() != renames {
		t.Error("RemovePartition has used the disk")
	}
	n.must(n.s.Retired.Finish())
	if got := disk.syncs.Load() - syncs; got > 3 || strings.Count(n.names("/d"), retired.DeleteSuffix) != logs {
		t.Errorf("%d syncs; the directory has %s", got, n.names("/d"))
	}
}

// A topic is deleted and created again before its directory was renamed. The power fails before or after the new
// partition has its first record.
func TestCreatedAgainBeforeTheRemoval(t *testing.T) {
	for seed := range uint64(40) {
		mem := vfs.NewMem()
		n := newNode(t, mem, "/d")
		for range 5 {
			n.must(n.append(n.log(tp0, id1)))
		}
		n.must(n.log(tp0, id1).Flush())
		n.must(n.s.SaveCheckpoints(n.hw))
		n.s.RemovePartition(tp0, deleted...)
		want := ids.Offset(seed % 2)
		if want == 1 {
			l := n.log(tp0, ids.TopicID{2})
			n.must(n.append(l))
			n.must(l.Flush())
			n.must(n.s.Retired.Finish())
		}
		n = newNode(t, mem.CrashClone(0.5, rand.New(rand.NewPCG(seed, 1))), "/d")
		if end, hw := n.log(tp0, ids.TopicID{2}).EndOffset(), n.s.HighWatermark(tp0); end != want || hw != 0 {
			t.Fatalf("seed %d: the new partition ends at %d, want %d; high watermark %d", seed, end, want, hw)
		}
	}
}

// On a full disk the rename fails. The new partition must not get the records of the deleted one.
func TestRemovalIsRepeated(t *testing.T) {
	faulty := vfs.NewFaulty(vfs.NewMem())
	n := newNode(t, faulty, "/d")
	n.must(n.append(n.log(tp0, id1)))
	faulty.Set(vfs.Fault{Op: vfs.OpRename, Name: tp0.String(), Err: vfs.ErrNoSpace})
	n.s.RemovePartition(tp0, deleted...)
	if _, _, err := n.s.OpenPartition(tp0, ids.TopicID{2}, nil, &n.cfg); err == nil {
		t.Fatal("the new partition was opened in the directory of the deleted one")
	}
	faulty.Set()
	n.s.Tick(n.now, n.hw)
	if names := n.names("/d"); !strings.Contains(names, retired.DeleteSuffix) || n.log(tp0, ids.TopicID{2}).EndOffset() != 0 {
		t.Fatal(names)
	}
}
