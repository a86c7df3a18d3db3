package logdir

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// TestSaveLogStarts: deleted records do not return after a kill. If the topic is created again, the saved log start
// does not apply to the new log.
func TestSaveLogStarts(t *testing.T) {
	n := newNode(t, vfs.NewMem(), "/a")
	l := n.log(tp0, id1)
	for range 3 {
		n.must(n.append(l))
	}
	if _, err := l.AdvanceStartOffset(2); err != nil {
		t.Fatal(err)
	}
	n.must(n.s.SaveLogStarts([]ids.TopicPartition{tp0}))
	n.kill()
	if start := n.log(tp0, id1).StartOffset(); start != 2 {
		t.Errorf("after a kill the log starts at %d", start)
	}

	n.delete(tp0)
	n.must(n.append(n.log(tp0, ids.TopicID{2})))
	n.kill()
	if l := n.log(tp0, ids.TopicID{2}); l.StartOffset() != 0 || l.EndOffset() != 1 {
		t.Errorf("the new log has the offsets %d to %d", l.StartOffset(), l.EndOffset())
	}
}
