package system

import (
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A leader is paused for longer than an election takes. When it continues, it finds that it is no
// longer the leader. Clients never see the records that the paused leader had not committed.
func TestQuorumOutlivesAPausedLeader(t *testing.T) {
	t.Parallel()
	q := rig.NewQuorum(t, false)
	q.GoesOn()
	paused, before := q.Leader(q.Controllers...)
	if err := paused.Pause(); err != nil {
		t.Skip("processes cannot be paused here: ", err)
	}
	_, now := q.Leader(q.Controllers.Without(paused)...)
	if now.Epoch <= before.Epoch {
		t.Errorf("epoch %d after %d", now.Epoch, before.Epoch)
	}
	q.GoesOn()
	if err := paused.Resume(); err != nil {
		t.Fatal(err)
	}
	q.GoesOn()
	if l, last := q.Leader(q.Controllers...); last.Epoch < now.Epoch || l == paused && last.Epoch == now.Epoch {
		t.Errorf("%d leads epoch %d, and the leader of epoch %d was paused before epoch %d", l.ID(), last.Epoch, before.Epoch, now.Epoch)
	}
	q.Judge()
}
