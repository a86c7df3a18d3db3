package rig

import (
	"slices"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// Quorum is a cluster of three controllers and a broker. Topics are created
// all the time.
type Quorum struct {
	T           *testing.T
	Controllers node.Cluster
	Broker      *node.Server
	topics      *node.Creations
}

// QuickElections make followers elect another leader if they do not hear from the leader for a second.
// On a busy machine this can happen although the leader runs. So a test must not assume that the leader
// stays the same.
var QuickElections = map[string]string{"controller.quorum.fetch.timeout.ms": "1000", "controller.quorum.election.timeout.ms": "500"}

// NewQuorum starts a Quorum with QuickElections.
func NewQuorum(t *testing.T, static bool) *Quorum { return NewQuorumWith(t, static, QuickElections) }

// NewQuorumWith starts a Quorum with the given settings.
func NewQuorumWith(t *testing.T, static bool, settings map[string]string) *Quorum {
	q := &Quorum{T: t, Controllers: StartThree(t, node.Place{ID: 100, Roles: "controller", Static: static}, settings)}
	var err error
	q.Broker = StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: q.Controllers[0], Static: static}, settings)
	if q.topics, err = node.Create(q.Broker, "created", 5*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	return q
}

// GoesOn waits until ten more topics are created.
func (q *Quorum) GoesOn() {
	q.T.Helper()
	if err := q.topics.More(10); err != nil {
		q.T.Fatal(err)
	}
}

// ActiveController returns the controller that is the leader. If none of the given controllers is the leader,
// the function waits for an election.
func ActiveController(t *testing.T, of ...*node.Server) (s *node.Server, says node.Quorum) {
	t.Helper()
	Until(t, "a leader", func() bool {
		s, says = node.Leads(t.Context(), of...)
		return s != nil
	})
	return s, says
}

// Leader calls ActiveController.
func (q *Quorum) Leader(of ...*node.Server) (*node.Server, node.Quorum) {
	q.T.Helper()
	return ActiveController(q.T, of...)
}

// Judge stops the creation of topics, waits until every voter has all committed records, and compares
// the logs of the voters.
func (q *Quorum) Judge() {
	q.T.Helper()
	names, err := q.topics.Stop()
	Must(q.T, err)
	_, says := q.Leader(q.Controllers...)
	end := says.Voters[says.Leader] // the high watermark of a new leader may be below acknowledged records
	for ctx := Context(q.T); ; {
		_, says = q.Leader(q.Controllers...)
		if says.HighWatermark >= end && !slices.ContainsFunc(q.Controllers, func(s *node.Server) bool { return says.Voters[s.ID()] < end }) {
			break
		}
		if ctx.Err() != nil {
			q.T.Fatalf("a voter does not catch up with %d: %v", end, says.Voters)
		}
	}
	if err := node.OneHistory(end, names, q.Controllers...); err != nil {
		q.T.Error(err)
	}
}
