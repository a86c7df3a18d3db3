package active

import (
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Simulated is a Controller without goroutines and timers, for the simulation in tests/faults/cores/replication. It has
// the same core, but works only while one of its methods runs, and writes no snapshots. Times are in ms.
type Simulated struct {
	core *core
	due  int64
}

// NewSimulated returns a controller that calls the Publishers, and then the replies, from within its methods. It
// ignores Options.Local, and needs Options.Clock.
func NewSimulated(o Options, q Quorum) *Simulated {
	c := newCore(o)
	c.quorum = q
	c.wall = func() int64 { return o.Clock().UnixMilli() }
	c.snapshot = func(ids.OffsetAndEpoch, int64, *image.Image) {}
	c.publish = func(p publication) {
		for _, publish := range o.Publishers {
			if p.delta != nil {
				publish(p.delta, p.image)
			}
		}
		for _, reply := range p.replies {
			reply()
		}
	}
	return &Simulated{core: c, due: noDeadline}
}

// Committed is the event of Controller.Committed.
func (s *Simulated) Committed(batches []raftio.CommittedBatch, now int64) error {
	return s.core.commit(batches, now)
}

// LeaderChanged is the event of Controller.LeaderChanged.
func (s *Simulated) LeaderChanged(l ids.LeaderAndEpoch, now int64) error {
	return s.core.leaderChanged(l, now)
}

// Do is the event of Controller.Do, without a timeout.
func (s *Simulated) Do(cmd Command, reply Reply, now int64) {
	s.core.requestWithin(cmd, noDeadline, reply, now)
}

// EndTurn must be called after each group of events, and at the time that it has returned last.
func (s *Simulated) EndTurn(now int64) (due int64) {
	s.due = s.core.endTurn(s.due, now)
	return s.due
}
