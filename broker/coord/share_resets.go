package coord

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
)

// While implements deliverystate.GroupPersister.
func (p *SharePersister) While(isCoordinator func() bool) deliverystate.Persister {
	return coordinatorPersister{p, isCoordinator}
}

// coordinatorPersister is the SharePersister of one shard of the group coordinator.
type coordinatorPersister struct {
	*SharePersister
	isCoordinator func() bool
}

func (p coordinatorPersister) Initialize(k deliverystate.Key, first deliverystate.State, done func(*kerr.Error)) {
	p.enqueue(&shareOperation{kind: initializeShare, key: k, state: first, isCoordinator: p.isCoordinator}, withoutState(done))
}

func (p coordinatorPersister) Delete(k deliverystate.Key, done func(*kerr.Error)) {
	p.enqueue(&shareOperation{kind: deleteShare, key: k, isCoordinator: p.isCoordinator}, withoutState(done))
}

// endIfReplaced ends an operation whose group coordinator may have been replaced, and reports whether it has done so.
func (p *SharePersister) endIfReplaced(o *shareOperation) bool {
	if o.isCoordinator == nil || o.isCoordinator() {
		return false
	}
	go p.end(o, deliverystate.State{}, kerr.NotCoordinator) // a callback must not run on the caller's goroutine
	return true
}
