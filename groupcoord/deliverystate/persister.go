package deliverystate

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Persister sends requests to the share-state coordinator of a key, on this or another broker. It
// finds the coordinator, combines requests to the same broker, and retries after temporary errors.
//
// Every method returns at once, and calls the callback `done` exactly once: with nil when the change
// is committed, or with an error. Requests for one key are carried out in the order of the calls. The
// callback must not block. It never runs on the goroutine of the caller. The caller may therefore hold
// a lock that the callback needs.
//
// After NETWORK_EXCEPTION or REQUEST_TIMED_OUT, it is not known whether the change was made.
type Persister interface {
	// Initialize creates the state of a key, or replaces it. If the state epoch of s is lower than the stored
	// one, the error is FENCED_STATE_EPOCH. The start offset is -1 if the group has not read from the
	// partition yet. The other fields count only with Replaces, in a result of InitialState.
	Initialize(k Key, s State, done func(*kerr.Error))
	// Read returns the state of a key to the partition's leader. From then on, writes of earlier leaders
	// are refused. If the leader epoch is lower than the stored one, the error is FENCED_LEADER_EPOCH. If
	// the key is not initialized, the error is INVALID_REQUEST. DeliveryCompleteCount is not returned.
	Read(k Key, leader ids.LeaderEpoch, done func(State, *kerr.Error))
	// Load is Read for a leader that begins to use the state. `log` has the epochs of its log. The coordinator first
	// truncates the state where that log diverges from the one to which the state refers. Apache Kafka does not.
	Load(k Key, leader ids.LeaderEpoch, log Epochs, done func(State, *kerr.Error))
	// Write merges s into the state. If an epoch of s is lower than the stored one, the error is
	// FENCED_STATE_EPOCH or FENCED_LEADER_EPOCH, and nothing changes. If the start offset of s is -1, the
	// stored start offset does not change. If s and the stored state contain the same offset, the higher
	// delivery count wins. If the counts are equal, the higher delivery state wins. The batches must not
	// change before the callback `done` is called. Checkpoint describes the exceptions for scheduled records, and
	// State.Replaces those for a redrive.
	Write(k Key, s State, done func(*kerr.Error))
	// Delete removes the state of a key. If the key has no state, Delete succeeds.
	Delete(k Key, done func(*kerr.Error))
	// ReadSummary returns the state without its batches. Unlike Read, it does not affect the writes of
	// earlier leaders. The start offset of a key that is not initialized is -1.
	ReadSummary(k Key, leader ids.LeaderEpoch, done func(State, *kerr.Error))
}

// GroupPersister is the Persister of a group coordinator.
//
// Initialize and Delete discard a group's progress, and no epoch in them identifies the group coordinator. The receiver
// therefore cannot reject the retry of a replaced coordinator, and the sender must stop by itself.
type GroupPersister interface {
	Persister
	// While returns a Persister whose Initialize and Delete call isCoordinator before each attempt, on any goroutine.
	// If the result is false, they fail with NOT_COORDINATOR. An earlier attempt may have made the change.
	While(isCoordinator func() bool) Persister
}
