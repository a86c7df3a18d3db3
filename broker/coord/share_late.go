package coord

import (
	"time"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kerr"
)

// For returns this broker's coordinator for one request. A late Initialize or Delete would discard what the group has finished
// since, and a late Write would move its start offset back. The Arrival is zero for calls inside this broker.
func (s *ShareStates) For(a conn.Arrival) deliverystate.Persister {
	return guardedStates{s.Service, s, a}
}

type guardedStates struct {
	deliverystate.Persister
	s       *ShareStates
	arrival conn.Arrival
}

func (g guardedStates) admit(l *lateRequests[deliverystate.Key], k deliverystate.Key) bool {
	if g.arrival.At.IsZero() {
		l.note(k, admitted{time.Now(), noConnection})
		return true
	}
	return l.admit(g.arrival, k, g.s.Persister.statePartition(k))
}

func (g guardedStates) Initialize(k deliverystate.Key, first deliverystate.State, done func(*kerr.Error)) {
	if g.admit(g.s.lateResets, k) {
		g.s.Initialize(k, first, done)
	} else {
		done(kerr.CoordinatorLoadInProgress)
	}
}

func (g guardedStates) Delete(k deliverystate.Key, done func(*kerr.Error)) {
	if g.admit(g.s.lateResets, k) {
		g.s.Delete(k, done)
	} else {
		done(kerr.CoordinatorLoadInProgress)
	}
}

// Write does not refuse suspect writes. They are frequent, because leaders use several connections in turn.
func (g guardedStates) Write(k deliverystate.Key, u deliverystate.State, done func(*kerr.Error)) {
	if g.admit(g.s.lateWrites, k) {
		g.s.Write(k, u, done)
	} else {
		g.s.lateWrites.note(k, admitted{g.arrival.At, noConnection})
		g.s.WriteLate(k, u, done)
	}
}
