package logdir

import (
	"strings"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// withSavedOffsets returns a node whose checkpoints say that tp0 has the offsets 2 to 3.
func withSavedOffsets(t *testing.T) (*node, *vfs.Faulty) {
	disk := vfs.NewFaulty(vfs.NewMem())
	n := newNode(t, disk, "/a")
	l := n.log(tp0, id1)
	for range 3 {
		n.must(n.append(l))
	}
	_, err := l.AdvanceStartOffset(2)
	n.must(err)
	n.must(l.Flush())
	n.must(n.s.SaveCheckpoints(n.hw))
	return n, disk
}

func (n *node) kill() {
	n.s.CloseUnclean()
	n.s = n.open("/a")
}

func noSpaceFor(file string) vfs.Fault {
	return vfs.Fault{Op: vfs.OpWrite, Name: file, Err: syscall.ENOSPC}
}

func TestOffsetsOfADeletedPartitionDoNotOutliveAFullDisk(t *testing.T) {
	for _, file := range []string{RecoveryFile, StartFile, ReplicationFile} {
		n, disk := withSavedOffsets(t)
		n.delete(tp0)
		disk.Set(noSpaceFor(file))
		cfg := partlog.DefaultConfig()
		if _, _, err := n.s.OpenPartition(tp0, ids.TopicID{2}, nil, &cfg); err == nil {
			t.Fatalf("%s has the old offset, and the new partition is opened", file)
		}
		disk.Set()
		n.must(n.append(n.log(tp0, ids.TopicID{2})))
		n.kill()
		l := n.log(tp0, ids.TopicID{2})
		if lost := l.Defects().LostEnd(); l.StartOffset() != 0 || l.EndOffset() != 1 || !lost.Empty() {
			t.Errorf("%s: the new log has the offsets %d to %d, and has lost %d to %d", file, l.StartOffset(), l.EndOffset(), lost.From, lost.To)
		}
	}
}

func TestDeletedPartitionDoesNotLookLost(t *testing.T) {
	const hour = 3_600_000
	for name, before := range map[string]func(*node, *vfs.Faulty){
		"no checkpoint is due": func(*node, *vfs.Faulty) {},
		"after a restart":      func(n *node, _ *vfs.Faulty) { n.kill() },
		"the disk is full":     func(_ *node, disk *vfs.Faulty) { disk.Set(noSpaceFor("checkpoint")) },
	} {
		n, disk := withSavedOffsets(t)
		n.delete(tp0)
		folder := n.s.dirs[0].retired.trash[0].path
		before(n, disk)
		n.s.Tick(n.s.o.Env.Clock()+hour, n.hw)
		if files, _ := disk.ReadDir(folder); len(files) > 0 {
			t.Errorf("%s: the files %v remain", name, files)
		}
		disk.Set()
		n.kill()
		if lost := n.s.TakeVanished(); len(lost) > 0 {
			t.Errorf("%s: %v counts as lost", name, lost)
		}
		if n.s.Tick(n.s.o.Env.Clock()+hour, n.hw); strings.Contains(n.names("/a"), retired.DeleteSuffix) {
			t.Errorf("%s: the folders are %s", name, n.names("/a"))
		}
	}
}

func TestLogStartIsSavedWhenTheDiskHasSpaceAgain(t *testing.T) {
	n, disk := withSavedOffsets(t)
	disk.Set(noSpaceFor(StartFile))
	_, err := n.log(tp0, id1).AdvanceStartOffset(3)
	n.must(err)
	n.must(n.s.SaveLogStarts([]ids.TopicPartition{tp0}))
	_ = n.s.SaveChangedCheckpoints(n.hw)
	disk.Set()
	n.must(n.s.SaveChangedCheckpoints(n.hw))
	if n.kill(); n.log(tp0, id1).StartOffset() != 3 {
		t.Errorf("the log starts at %d", n.log(tp0, id1).StartOffset())
	}
}

func TestPartitionThatIsDeletedDuringACheckpointLeavesNoHighWatermark(t *testing.T) {
	n := newNode(t, vfs.NewMem(), "/a")
	n.must(n.append(n.log(tp0, id1)))
	n.must(n.s.SaveCheckpoints(func(ids.TopicPartition) (ids.Offset, bool) {
		n.s.RemovePartition(tp0)
		return 1, true
	}))
	n.must(n.append(n.log(tp0, ids.TopicID{2})))
	if n.kill(); n.s.watermark[tp0] != 0 {
		t.Errorf("the new partition has the high watermark %d", n.s.watermark[tp0])
	}
}
