package logdir

import (
	"os"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// TestNoCleanShutdownFile: a directory gets no clean-shutdown file if one of its logs could not
// be closed or recovered.
func TestNoCleanShutdownFile(t *testing.T) {
	for name, spoil := range map[string]func(n *node, faulty *vfs.Faulty){
		"no room for a snapshot": func(n *node, faulty *vfs.Faulty) {
			faulty.Set(vfs.Fault{Op: vfs.OpWrite, Name: ".snapshot", Err: vfs.ErrNoSpace})
		},
		"damage that nobody has met yet": func(n *node, faulty *vfs.Faulty) {
			n.must(n.s.SaveCheckpoints(n.hw))
			n.s.CloseUnclean()
			f, err := n.fs.OpenFile("/d/my-topic-0/00000000000000000000.log", os.O_RDWR)
			n.must(err)
			_, err = f.WriteAt([]byte{0xff}, 8) // damages the length of the first batch
			n.must(err)
			n.must(f.Close())
			n.s = n.open("/d")
		},
	} {
		faulty := vfs.NewFaulty(vfs.NewMem())
		n := newNode(t, faulty, "/d")
		l := n.log(tp0, id1)
		n.must(n.append(l))
		n.must(n.append(l))
		n.must(l.Flush())
		spoil(n, faulty)
		_ = n.s.Close(1, n.hw)
		faulty.Set()
		if n.s = n.open("/d"); n.s.CleanShutdown() || len(n.lost) != 0 {
			t.Errorf("%s: marked clean %v, %d directories failed", name, n.s.CleanShutdown(), len(n.lost))
		}
	}
}

// A power cut has emptied a sealed segment, and the node stops before it has opened the log. The gap is normal in a compacted log,
// and ends any other log. The stop does not know the cleanup policy, so the next start must decide.
func TestCleanStopDoesNotAcceptTheGapOfAPowerCut(t *testing.T) {
	for compact, wantEnd := range map[bool]ids.Offset{false: 0, true: 2} {
		n := newNode(t, vfs.NewMem(), "/d")
		l := n.log(tp0, id1)
		n.must(n.append(l))
		n.must(l.Roll())
		n.must(n.append(l))
		n.s.CloseUnclean()
		for _, name := range []string{"00000000000000000000.log", partlog.SegmentListFile} {
			f, err := n.fs.OpenFile("/d/my-topic-0/"+name, os.O_RDWR)
			n.must(err)
			n.must(f.Truncate(0))
			n.must(f.Close())
		}
		n.s = n.open("/d")
		n.must(n.s.Close(1, n.hw))

		n.cfg.Compact = compact
		n.s = n.open("/d")
		if end := n.log(tp0, id1).EndOffset(); end != wantEnd || len(n.lost) != 0 {
			t.Errorf("compacted=%v: the log ends at %d and %d directories have failed, want %d and none", compact, end, len(n.lost), wantEnd)
		}
	}
}
