//go:build synctests

package integration

import (
	"maps"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

// Most faults lie between two features. This table has the facts that gregor stores beyond Kafka's, and the operations that
// carry or change them. For each operation, one cluster gets all facts, and each fact is then observed as a user would.
// A new fact belongs in storedFacts, and a new operation in factOperations. The test fails until each has all its cells.

const (
	ofHolds       = "holds"
	ofQueues      = "queues and their state"
	ofLetters     = "dead letters"
	ofRedrives    = "redriven letters"
	ofFinished    = "finished jobs after an unfinished one"
	ofPauses      = "pauses"
	ofStarts      = "starts of groups"
	ofReplication = "replication defaults"
	ofUses        = "last uses"
)

// The outcomes. They describe the topics with which the operation leaves the user.
const (
	jobKept    = "describe shows the hold, and the unfinished job outlives retention.ms"
	jobDeleted = "retention.ms deletes the unfinished job"

	queueContinues = "the queue is at offset 2, with a lag of 1"
	queueBeginsNew = "the queue is at offset 0, with a lag of 3"
	queueIsAbsent  = "the queue does not read the topic"

	letterRedrives = "the letter outlives retention.ms, and can be redriven"
	letterIsStuck  = "the letter outlives retention.ms, but its queue does not redrive it"
	letterWaits    = "the letter outlives retention.ms, and its redrive is rejected until Apache Kafka has left"
	letterIsAbsent = "there is no letter after retention.ms"

	lettersStaySent    = "no redriven letter would be sent again"
	lettersNeedConsent = "the redriven letters would be appended as copies, after a warning"
	lettersHaveNoQueue = "the queue has no such letters"

	jobStaysFinished = "the queue is at offset 0, with a lag of 1"
	tasksBeginNew    = "the queue is at offset 0, with a lag of 2"

	queueIsPaused = "the queue is paused"
	queueRuns     = "the queue is not paused"

	groupSkipsNothing = "the stopped group reads the added partition from its first record"
	groupUsesReset    = "auto.offset.reset decides where the group begins"

	defaultReplication = "3 replicas, and min.insync.replicas is 2 by default"

	writerKnown   = "describe names the last writer"
	writerUnknown = "describe does not name the writer of the original"
)

// crossings has the outcome of each fact for each operation.
var crossings = map[string]map[string]string{
	"rename": { // the topics keep their ids
		ofHolds:       jobKept,
		ofQueues:      queueContinues,
		ofLetters:     letterRedrives,
		ofRedrives:    lettersStaySent,
		ofFinished:    jobStaysFinished,
		ofPauses:      queueIsPaused,
		ofStarts:      groupSkipsNothing,
		ofReplication: defaultReplication,
		ofUses:        writerKnown,
	},
	"copy": { // a copy has the records and settings, and no readers
		ofHolds:       jobDeleted,
		ofQueues:      queueIsAbsent,
		ofLetters:     letterIsStuck,
		ofRedrives:    lettersHaveNoQueue,
		ofFinished:    queueIsAbsent,
		ofPauses:      queueIsPaused,
		ofStarts:      groupUsesReset,
		ofReplication: defaultReplication,
		ofUses:        writerUnknown,
	},
	"delete and undelete": {
		ofHolds:       jobKept,
		ofQueues:      queueContinues,
		ofLetters:     letterRedrives,
		ofRedrives:    lettersStaySent,
		ofFinished:    jobStaysFinished,
		ofPauses:      queueIsPaused,
		ofStarts:      groupSkipsNothing,
		ofReplication: defaultReplication,
		ofUses:        writerKnown,
	},
	"re-create": { // these are other topics, but a queue subscribes to a name; the dead-letter topic stays
		ofHolds:       jobKept,
		ofQueues:      queueBeginsNew,
		ofLetters:     letterRedrives,
		ofRedrives:    lettersNeedConsent,
		ofFinished:    tasksBeginNew,
		ofPauses:      queueIsPaused,
		ofStarts:      groupUsesReset,
		ofReplication: defaultReplication,
		ofUses:        writerUnknown,
	},
	"move": {
		ofHolds:       jobKept,
		ofQueues:      queueContinues,
		ofLetters:     letterRedrives,
		ofRedrives:    lettersStaySent,
		ofFinished:    jobStaysFinished,
		ofPauses:      queueIsPaused,
		ofStarts:      groupSkipsNothing,
		ofReplication: defaultReplication,
		ofUses:        writerKnown,
	},
	"mirror and promote": { // uses are those of one cluster
		ofHolds:       jobKept,
		ofQueues:      queueContinues,
		ofLetters:     letterRedrives,
		ofRedrives:    lettersStaySent,
		ofFinished:    jobStaysFinished,
		ofPauses:      queueIsPaused,
		ofStarts:      groupSkipsNothing,
		ofReplication: defaultReplication,
		ofUses:        writerUnknown,
	},
	"backup and restore": {
		ofHolds:       jobKept,
		ofQueues:      queueContinues,
		ofLetters:     letterRedrives,
		ofRedrives:    lettersStaySent,
		ofFinished:    jobStaysFinished,
		ofPauses:      queueRuns,
		ofStarts:      groupSkipsNothing,
		ofReplication: defaultReplication,
		ofUses:        writerUnknown,
	},
	"export and apply": { // the file has the settings, and neither records nor offsets
		ofHolds:       jobKept,
		ofQueues:      queueBeginsNew,
		ofLetters:     letterIsAbsent,
		ofRedrives:    lettersHaveNoQueue,
		ofFinished:    tasksBeginNew,
		ofPauses:      queueRuns,
		ofStarts:      groupUsesReset,
		ofReplication: defaultReplication,
		ofUses:        writerUnknown,
	},
	"a revoked ACL": { // the worker may no longer read the jobs; a change of rights deletes nothing
		ofHolds:       jobKept,
		ofQueues:      queueContinues,
		ofLetters:     letterRedrives,
		ofRedrives:    lettersStaySent,
		ofFinished:    jobStaysFinished,
		ofPauses:      queueIsPaused,
		ofStarts:      groupSkipsNothing,
		ofReplication: defaultReplication,
		ofUses:        writerKnown,
	},
	"a topic rule": { // it is older than the topics, and allows at most their retention.ms
		ofHolds:       jobDeleted,
		ofQueues:      queueContinues,
		ofLetters:     letterIsAbsent,
		ofRedrives:    lettersStaySent,
		ofFinished:    jobStaysFinished,
		ofPauses:      queueIsPaused,
		ofStarts:      groupSkipsNothing,
		ofReplication: defaultReplication,
		ofUses:        writerKnown,
	},
	"a node of Apache Kafka": { // it registers, and has no replica
		ofHolds:       jobKept,
		ofQueues:      queueContinues,
		ofLetters:     letterWaits,
		ofRedrives:    lettersStaySent,
		ofFinished:    jobStaysFinished,
		ofPauses:      queueIsPaused,
		ofStarts:      groupSkipsNothing,
		ofReplication: defaultReplication,
		ofUses:        writerKnown,
	},
}

func TestCrossingsHaveAllCells(t *testing.T) {
	var facts []string
	for _, f := range storedFacts {
		facts = append(facts, f.name)
	}
	slices.Sort(facts)
	operations := slices.Sorted(maps.Keys(factOperations))
	if got := slices.Sorted(maps.Keys(crossings)); !slices.Equal(got, operations) {
		t.Errorf("the table has the operations %q, want %q", got, operations)
	}
	for operation, cells := range crossings {
		if got := slices.Sorted(maps.Keys(cells)); !slices.Equal(got, facts) {
			t.Errorf("%s has cells for %q, want %q", operation, got, facts)
		}
	}
}

func TestCrossingsOfFactsAndOperations(t *testing.T) {
	for name, operation := range factOperations {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := operation.run(startWithFacts(t, operation.options))
				for _, f := range storedFacts {
					if got, want := f.observe(c), crossings[name][f.name]; got != want {
						t.Errorf("%s:\n got: %s\nwant: %s", f.name, got, want)
					}
				}
			})
		})
	}
}
