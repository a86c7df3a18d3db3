package logdir

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

var (
	upper   = ids.TopicPartition{Topic: "My-Topic"}
	upperID = ids.TopicID{7}
)

func (n *node) wantRefusal(_ *partlog.Log, _ *Dir, err error) {
	n.t.Helper()
	if !errors.Is(err, partlog.ErrFolderRefused) || len(n.s.OfflineDirs()) > 0 {
		n.t.Fatalf("got %v with the offline directories %v, want only ErrFolderRefused", err, n.s.OfflineDirs())
	}
}

func TestFolderHasOneOwner(t *testing.T) {
	n := newNode(t, vfs.NewMem().WithRules(vfs.APFS), "/a")
	first := n.log(tp0, id1)
	n.wantRefusal(n.s.OpenPartition(upper, upperID, nil, &n.cfg)) // neither has a folder yet
	n.wantRefusal(n.s.OpenPartition(ids.TopicPartition{Topic: "__Cluster_Metadata"}, upperID, nil, &n.cfg))
	n.must(n.append(first))
	n.must(n.s.Close(1, n.hw))
	n.s = n.open("/a")
	n.wantRefusal(n.s.OpenPartition(upper, upperID, nil, &n.cfg))
	n.must(n.s.RemoveNow(upper))
	if end := n.log(tp0, id1).EndOffset(); end != 1 {
		t.Fatalf("the first log ends at %d after the removal of the second", end)
	}
	n.s.RemovePartition(tp0) // its folder still has the name
	if end := n.log(upper, upperID).EndOffset(); end != 0 {
		t.Fatalf("the new log has %d records of the deleted one", end)
	}
}

func TestMoveDoesNotTakeAnotherTopicsFolder(t *testing.T) {
	n := newNode(t, vfs.NewMem().WithRules(vfs.APFS), "/a", "/b")
	n.must(n.append(n.log(tp0, id1)))
	n.must(n.append(n.log(upper, upperID))) // in the other directory
	_, taken, _ := n.s.Partition(tp0)
	n.wantRefusal(n.s.OpenFuture(upper, upperID, taken, &n.cfg))
}

func TestFolderThatAppearsLaterKeepsItsTopic(t *testing.T) {
	n := newNode(t, vfs.NewMem(), "/a")
	n.must(n.fs.MkdirAll("/a/my-topic-0"))
	n.must(partlog.ReplaceFile(n.fs, "/a/my-topic-0/"+partlog.MetadataFile, partlog.EncodeMetadata(upperID)))
	n.wantRefusal(n.s.OpenPartition(tp0, id1, nil, &n.cfg))
}

func TestHeldFolderDelaysOnlyItsOwnRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem().WithRules(vfs.NTFS)
		n := newNode(t, disk, "/a")
		for _, tp := range []ids.TopicPartition{tp0, tp1} {
			n.must(n.append(n.log(tp, id1)))
			n.s.RemovePartition(tp)
		}
		release, err := disk.Hold("/a/my-topic-0/" + partlog.MetadataFile)
		n.must(err)
		if _, _, err := n.s.OpenPartition(tp0, upperID, nil, &n.cfg); !errors.Is(err, vfs.ErrBusy) {
			t.Fatal(err)
		}
		n.s.Tick(n.now, n.hw)
		n.log(tp1, upperID)
		n.s.RemovePartition(tp1) // it is queued behind the held folder
		began := time.Now()
		n.log(tp1, id1)
		if waited := time.Since(began); waited > 0 {
			t.Errorf("another partition has waited %v for the held folder", waited)
		}
		release()
		if end := n.log(tp0, upperID).EndOffset(); end != 0 {
			t.Fatalf("the new log has %d records of the deleted one", end)
		}
	})
}
