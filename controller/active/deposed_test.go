package active

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// After a pause, the quorum may end this node's epoch just before a heartbeat is decided, and report that just after
// it. A response would give a lease to a broker that the next controller has fenced.
func TestControllerAnswersNothingAfterTheQuorumRefusedItsNoOp(t *testing.T) {
	for _, timerFiresFirst := range []bool{false, true} {
		s := newStage(t)
		s.voters = []ids.NodeID{1, 2, 3}
		lead := func(epoch ids.LeaderEpoch) {
			err := s.leaderChanged(ids.LeaderAndEpoch{Leader: 1, Epoch: epoch}, s.now)
			s.tick(s.now)
			if err = errors.Join(err, s.commit(s.log[s.sent:], s.now)); err != nil {
				t.Fatal(err)
			}
			s.sent = len(s.log)
		}
		ask := func() error {
			got := errors.New("no response")
			s.requestWithin(withoutRecords, noDeadline, func(_ kmsg.Response, err error) { got = err }, s.now)
			return got
		}
		lead(1)
		s.now, s.refuse = s.now+10_000, raftio.ErrNotLeader
		if timerFiresFirst {
			s.tick(s.now)
		}
		if err := ask(); !errors.Is(err, ErrNotController) {
			t.Errorf("the timer fires first: %v; the deposed controller answers with the error %v", timerFiresFirst, err)
		}
		s.refuse = nil
		lead(3)
		if err := ask(); err != nil {
			t.Errorf("in its next epoch, the controller answers with the error %v", err)
		}
	}
}

// A delayed fetch may commit the first record of an epoch seconds after it was written, when the voters are about to
// elect another leader. That leader backdates the session of this node's broker to its last fetch.
func TestNewControllerAnswersOnlyAfterItHasCommittedARecord(t *testing.T) {
	s := newStage(t)
	s.voters = []ids.NodeID{1, 2, 3}
	commit := func() {
		if err := s.commit(s.log[s.sent:], s.now); err != nil {
			t.Fatal(err)
		}
		s.sent = len(s.log)
	}
	lead := func(epoch ids.LeaderEpoch) {
		if err := s.leaderChanged(ids.LeaderAndEpoch{Leader: 1, Epoch: epoch}, s.now); err != nil {
			t.Fatal(err)
		}
	}
	lead(1) // only the first controller of a cluster has records to write
	commit()
	lead(3)
	answered := false
	s.requestWithin(withoutRecords, noDeadline, func(kmsg.Response, error) { answered = true }, s.now)
	if answered {
		t.Error("the controller answers before any voter has fetched a record that it wrote while it was active")
	}
	if commit(); !answered {
		t.Error("the controller does not answer after the commit")
	}
}

func withoutRecords(*decide.Env) (decide.Decision, error) { return decide.Decision{}, nil }
