// Package history compares what the clients of a cluster saw with what Kafka guarantees.
//
// A test records every operation of its producers and consumers in one Partition per topic partition.
// After the last fault it reads the log of every replica to its end, adds those logs, and calls Check:
//
//	p := history.Partition{Name: "orders-0"}
//	p.Sends = append(p.Sends, history.Send{Value: v, Invoked: t0, Completed: t1, Outcome: history.OK, Offset: 7, AcksAll: true})
//	p.Polls = append(p.Polls, history.Poll{Consumer: 1, Invoked: t2, Completed: t3, Records: records})
//	p.Logs = append(p.Logs, history.Log{Replica: 2, Records: all, End: 8})
//	for _, v := range p.Check() {
//		fmt.Println(v)
//	}
//
// CheckTransactions, CheckCommits and CheckShares check transactions, the offsets of groups, and share groups.
// CheckOrder, CheckDelays and CheckExactlyOnce check share groups with an order, a delay or transactions.
// RoundRobin checks a consumer of many partitions while it reads.
// CheckRegisters, CheckAccess, Measure, CheckOutput and CheckUsage check metadata, authorization,
// availability, server logs and leaks.
//
// The functions of this package do no input or output. All times must come from the same clock, in any
// unit. Every check takes O(n log n) time for n operations and records.
package history

import (
	"cmp"
	"fmt"
	"slices"
)

// Value identifies a record. A producer gives ascending numbers to the records that it sends to one
// partition.
type Value struct {
	Producer int32
	N        int64
}

func (v Value) String() string { return fmt.Sprintf("%d/%d", v.Producer, v.N) }

// Outcome is what the client knows about an operation after its completion.
type Outcome uint8

const (
	// Unknown means that the operation may or may not have taken effect: a
	// timeout, or a connection that was lost before the response.
	Unknown Outcome = iota
	// OK means that the server confirmed the operation.
	OK
	// Failed means that the operation has certainly not taken effect.
	Failed
)

// Content describes a record in addition to its Value. The checks also compare fields that are zero.
// Therefore a test that does not record a field must leave this field zero in all records.
type Content struct {
	Key       uint64 // hash of the key; 0 if the record has no key
	Sum       uint64 // hash of key, value and headers
	Timestamp int64  // as the producer set it
	Tombstone bool   // the record has a key and no value
}

// Send is one record that a producer sent.
type Send struct {
	Value
	Content
	Invoked, Completed int64
	Outcome            Outcome
	Offset             int64 // offset of the record, if the outcome is OK
	AcksAll            bool  // the record was sent with acks=all; records with other acks may be lost
	Idempotent         bool  // a retry must not store the record twice
}

// Record is one record as a reader saw it.
type Record struct {
	Offset int64
	Value
	Content
}

// Poll is one fetch of a consumer, even if it returned no record. The polls of one consumer are in the
// order in which the consumer made them.
type Poll struct {
	Consumer int32
	// Assignment is a number that changes whenever the consumer seeks or is assigned the partition again.
	Assignment         int32
	Invoked, Completed int64
	Records            []Record
	// HighWatermark is the high watermark in the response. It is only compared with responses of the same
	// leader epoch, which is in the field Epoch. If Epoch is 0, the leader epoch is unknown.
	HighWatermark int64
	Epoch         int32
}

// LookupKind is what a ListOffsets request asks for.
type LookupKind uint8

const (
	Latest LookupKind = iota
	Earliest
	ByTime
)

// Lookup is one successful ListOffsets request.
type Lookup struct {
	Kind               LookupKind
	Timestamp          int64 // the timestamp that a ByTime lookup asks for
	Invoked, Completed int64
	Offset             int64 // -1 if a ByTime lookup found no record
}

// Deletion is one DeleteRecords request. It deletes all records before the offset d.Before. No other deletion
// may move the log start: a test must not let retention delete records.
type Deletion struct {
	Before             int64
	Invoked, Completed int64
	Outcome            Outcome
}

// Log is everything that one replica stores after the last fault, when all
// replicas are in sync and no producer is active.
type Log struct {
	Replica    int32
	Start, End int64 // log start offset and log end offset
	Records    []Record
	// Active is the base offset of the active segment. Compaction does not remove records from the active
	// segment. But a follower may copy a compacted log into its active segment. Therefore only records
	// after the highest base offset of all active segments must be complete.
	Active int64
}

// Partition is the history of one partition of one topic id. If a topic is deleted and created again,
// its partitions get new histories.
type Partition struct {
	Name      string
	Sends     []Send
	Polls     []Poll
	Lookups   []Lookup
	Deletions []Deletion
	Logs      []Log
	// Compacted means cleanup.policy=compact: a record may be missing if a later record has the same key.
	// A tombstone may also be missing if its timestamp is lower than TombstonesFrom.
	Compacted      bool
	TombstonesFrom int64
	// TailMayBeLost means that all replicas lost power after the last operation, and had not synced every record. They
	// may then lack any records at the end of the log, also acknowledged ones, but none before a record that is kept.
	TailMayBeLost bool
}

// Violation is one case in which the cluster broke a guarantee.
type Violation struct {
	Name     string // such as lost-write; the comment of the function that reports the violation explains the name
	Where    string // the partition, register, principal or server
	Evidence string
}

func (v Violation) String() string { return fmt.Sprintf("%s: %s: %s", v.Name, v.Where, v.Evidence) }

// maxPerName is the highest number of violations with the same name that a check returns. Further
// violations are only counted.
const maxPerName = 10

// findings collects the violations of one partition.
type findings struct {
	where string
	list  []Violation
	count map[string]int
}

func (f *findings) add(name, format string, args ...any) {
	if f.count == nil {
		f.count = map[string]int{}
	}
	if f.count[name]++; f.count[name] <= maxPerName {
		f.list = append(f.list, Violation{name, f.where, fmt.Sprintf(format, args...)})
	}
}

func (f *findings) violations() []Violation {
	for i, v := range f.list {
		if n := f.count[v.Name]; n > maxPerName {
			f.list[i].Evidence += fmt.Sprintf(" (one of %d)", n)
		}
	}
	return f.list
}

// ordered sorts violations, so that the same history gives the same list.
func ordered(v []Violation) []Violation {
	slices.SortFunc(v, func(a, b Violation) int {
		return cmp.Or(cmp.Compare(a.Where, b.Where), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Evidence, b.Evidence))
	})
	return v
}

// Check returns the violations in the partition's history. It returns at most 10 violations with the
// same name.
func (p *Partition) Check() []Violation {
	c := newChecker(p)
	c.checkOffsets()
	c.checkContents()
	c.checkSends()
	c.checkLogs()
	c.checkPolls()
	c.checkHighWatermarks()
	c.checkLookups()
	c.checkDeletions()
	return c.violations()
}
