// Package window decides which records of one partition a share group may process (KIP-932). A Window
// covers the offsets from the first unfinished record to the last one that was delivered. For each
// record it has the member that has locked it, the deadline of this lock, the number of deliveries,
// and whether the record is finished.
//
//	state         event                                        next state
//	not covered   acquired                                     acquired, 1 delivery
//	available     acquired                                     acquired, 1 more delivery
//	acquired      accepted, and stored                         acknowledged
//	acquired      a gap, and stored                            archived
//	acquired      rejected, and stored                         archiving ²
//	acquired      released, and stored                         available ¹
//	acquired      renewed                                      acquired, with a new deadline
//	acquired      an acknowledgement could not be stored       acquired, with the same deadline
//	acquired      deadline passed, or the member has left      available ¹
//	acquired      the member closes (give_back.go)             available, and the delivery does not count
//	acquired      released during a pause (pause.go)           available, and the delivery does not count
//	available     its last member answers late ³               as if it were acquired
//	available     not in the log, or its transaction aborted   archived
//	available     older than the maximum age                   archiving ²
//	archiving     its dead letter is stored, or given up       archived
//	not archiving the log start has passed it                  archived
//	delivered     a transaction claims it                      claimed
//	claimed       the transaction commits                      acknowledged
//	claimed       the transaction aborts, and stored           available ¹
//	available     read before its scheduled time               delayed
//	delayed       its delay has passed                         available
//	finished      a redrive (reopen.go)                        available, with no delivery
//
//	¹ if the record was delivered as often as the group allows: the same as after a rejection, or with
//	  Settings.Block delayed without an end;
//	  otherwise, if the group has a delay: delayed
//	² if the group has no dead-letter topic (KIP-1191): archived
//	³ in a group with options, and also if the record is delayed
//
// Acknowledged and archived records are finished. They leave the window when all records before them
// are finished. Records at the start of the window that only wait for dead letters do not count
// for its size, so that the group continues while its dead-letter topic is unavailable.
//
// In a group with an order, an available record is blocked while any record with its key is acquired or
// claimed, or an earlier one is delayed. A member that gets it also gets all earlier unfinished records
// with this key, up to Settings.PerKey. A record that waits for its dead letter blocks nothing. The locks of such a
// group outlast the leader (inherit.go, handover.go).
//
// Without an order, records that wait for the time in their header are kept outside the runs (parking.go).
//
// Neighbouring records with the same state are stored together as one run, a struct of 48 bytes. A run
// is split when its records are treated differently, and joined when they are equal again.
//
// The methods return the changes that must be stored. An acknowledgement takes effect when the caller
// has stored it and calls Stored. All other changes are effective at once, even if they cannot be
// stored.
//
// Invariants:
//   - With an order, one response or claim at a time holds a key, also after a failover.
//   - With an order, a delivery is stored before its response, and its lock outlasts the connection and the leader.
//   - A claim overtakes no unfinished record of its key, unless that record is committed or in the same
//     transaction.
//   - A stopped job holds its key until an operator skips or retries the job.
//   - Each record before a checkpoint's end is in a stored batch, or is unfinished exactly if its time is after the
//     mark. A reader that ignores the checkpoint loses no job.
//   - In a group with options, waiting records stop newer ones only at 20,000 unfinished records that are not
//     parked. The stored state fits into one batch.
package window

import (
	"math"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// state is the state of a record.
type state uint8

const (
	available state = iota
	delayed
	acquired
	claimed
	archiving
	acknowledged // this and the following states are final
	archived
)

// stored returns the form in which the state is stored. Records are never stored as acquired.
func (s state) stored() deliverystate.DeliveryState {
	switch s {
	case archiving:
		return deliverystate.Archiving
	case acknowledged:
		return deliverystate.Acknowledged
	case archived:
		return deliverystate.Archived
	}
	return deliverystate.Available
}

// record is the state of a record in the window.
type record struct {
	member      string // the member that has acquired the record, the one whose lock has expired, or the id of its claim
	deadline    int64  // of the lock, in ms; for a delayed record, the time at which its delay began
	batch       int32  // number of records that were first delivered together
	deliveries  int16
	state       state
	next        state           // the state after the change that is being stored; equal to the field state if there is no change
	cause       jobformat.Cause // why the record is given up
	causeStored bool            // see storedCount
	// wasClaimed is true from the first claim on. An ACCEPT does not say to which delivery it belongs, so the one for an
	// aborted transaction could finish the next delivery, which has no result yet. Only a commit accepts such a record.
	wasClaimed bool
	merged     bool // the record is finished, and Merge has returned it
	// unconfirmed is true for a lock that no member may have. The end of such a lock never gives the record up.
	// For an available record it means that the record was given back (give_back.go).
	unconfirmed bool
	scheduled   bool  // the record is delayed until its deadline, because it is not due
	prolonged   uint8 // how often a Grace has moved the deadline, or longLock
	implied     bool  // the state is acknowledged, but the record may be parked
}

func (r *record) storing() bool { return r.next != r.state }

func (r *record) free() bool { return r.state == available }

func (r *record) locked() bool { return r.state == acquired && !r.storing() }

func (r *record) busy() bool { return r.state == acquired || r.state == claimed }

func (r *record) finished() bool { return r.state >= acknowledged }

func (r *record) lockedBy(member string) bool {
	return r.locked() && (r.member == member || r.member == unknownMember)
}

// lostBy reports whether the member's lock has expired, and no other member has got the record since.
func (r *record) lostBy(member string) bool {
	return r.state <= delayed && r.member == member && member != unknownMember
}

// setState changes the state of a record when its acquisition or archiving ends.
func (r *record) setState(to state) {
	switch to {
	case available:
		*r = record{batch: r.batch, deliveries: r.deliveries, wasClaimed: r.wasClaimed}
	case archiving:
		*r = record{deliveries: r.deliveries, cause: r.cause, causeStored: r.causeStored, state: to, next: to}
	default:
		*r = record{state: to, next: to}
	}
}

// run is a range of offsets whose records have the same state. It ends where the next run begins. The
// last run ends at Window.end.
type run struct {
	first ids.Offset
	record
}

// Window has the records in flight of one partition and group. The zero value is not usable.
type Window struct {
	runList
	// front is the offset from which records count for Settings.MaxRecords. The records before it are
	// finished or archiving.
	front  ids.Offset
	merged ids.Offset // Merge has returned the finished records before this offset

	overtaken bool     // the group has had options
	parked    *parking // nil unless the group parks records, or still has parked ones
	index     keyIndex
	revoked   revokedLocks
	retried   retriedJobs
	givenBack giveBacks
	givenUp   givenUpRecords
	outcomes  Outcomes
	scratch   []Range // memory for the result of ready

	handedOver       bool // HandOver was called
	renewedInherited bool // a member has renewed a lock of an earlier leader
	excusesInherited bool // the locks of an earlier leader end without a delay, and do not count as deliveries
}

// maxWaitingRuns limits the runs before Window.front. With more runs, the group waits for its dead
// letters: a snapshot of the state needs 20 bytes for each run, and must fit into a batch of 1 MiB.
const maxWaitingRuns = 30_000

// Settings are the current settings of the group.
type Settings struct {
	LockMs        int64 // share.record.lock.duration.ms
	MaxDeliveries int16 // share.delivery.count.limit
	MaxRecords    int32 // share.partition.max.record.locks: number of records in the window
	Renew         bool  // share.renew.acknowledge.enable
	DeadLetters   bool  // the group has a dead-letter topic
	Transactions  bool  // gregor.share.transactions.enable
	Order         Order // gregor.share.order
	BackoffMs     int32 // gregor.share.retry.backoff.ms; 0 for no delay
	MaxBackoffMs  int32 // gregor.share.retry.backoff.max.ms
	PerKey        int32 // gregor.share.order.max.records; at least 1 with an order
	Block         bool  // gregor.share.order.block.enable; only with an order
	MaxAgeMs      int32 // gregor.share.max.age.ms; 0 for no limit
	JobMs         int64 // gregor.share.job.timeout.ms; 0, or at least LockMs
	Schedule      Schedule
	Dispatch      bool // gregor.share.order is set, even if to none, as in each queue of gregor share create
	Paused        bool // gregor.share.paused; it is no option
	KafkaBrokers  bool // a broker of the cluster would ignore a deliverystate.Checkpoint; only with Schedule.ByHeader
}

// HasOptions reports whether the group has one of gregor's settings, and thus gregor's dispatch. Other groups behave exactly as in Kafka.
func (s *Settings) HasOptions() bool {
	return s.Dispatch || s.Order != Unordered || s.BackoffMs > 0 || s.Transactions || s.MaxAgeMs > 0 || s.JobMs > 0 || s.Schedule.On()
}

// takesLateAnswers reports whether an answer counts after its lock has expired, and also if others in its request do not.
// With several records of a key, it could finish a record while an earlier one is processed again.
func (s *Settings) takesLateAnswers() bool {
	return s.HasOptions() && (s.Order == Unordered || s.PerKey <= 1)
}

// OutlastsLeader reports whether a member may acknowledge records that it has got from an earlier leader.
func (s *Settings) OutlastsLeader() bool { return s.Transactions || s.KeepsLocks() }

// KeepsLocks reports whether deliveries are stored, so that the next leader keeps their locks (inherit.go).
func (s *Settings) KeepsLocks() bool { return s.Order != Unordered || s.JobMs > 0 }

// Order says which records must be processed one after the other.
type Order uint8

// The values of gregor.share.order.
const (
	Unordered Order = iota
	ByPartition
	ByKey
)

// New returns the window for a stored state. Records between the stored batches were acquired when the
// state was stored. In the new window they are available, unless the checkpoint describes them.
func New(s *deliverystate.State) *Window {
	w, c := &Window{runList: runList{end: s.StartOffset}}, s.Checkpoint
	if c.Limit() > max(0, w.end) {
		w.parked, w.overtaken = loadParking(c, w.end), true
	}
	for _, b := range s.Batches {
		first := max(b.First, w.end)
		if b.Last < first {
			continue
		}
		w.extend(min(first, c.Limit()), impliedRecord)
		w.extend(first, record{batch: int32(first - w.end)})
		r := record{batch: int32(b.Last - first + 1), deliveries: b.DeliveryCount}
		switch b.DeliveryState {
		case deliverystate.Available:
		case deliverystate.Acknowledged:
			r.setState(acknowledged)
		case deliverystate.Archiving:
			r.cause, r.deliveries = jobformat.SplitCount(b.DeliveryCount)
			r.causeStored = r.cause != jobformat.Unknown
			r.setState(archiving)
		default:
			r.setState(archived)
		}
		w.extend(b.Last+1, r)
	}
	w.extend(c.Limit(), impliedRecord)
	w.settle()
	return w
}

// Finished returns the number of finished records after the first unfinished record. Records whose
// acknowledgement is being stored are included.
func (w *Window) Finished() int32 {
	n := -ids.Offset(w.parked.size())
	for i := range w.runs {
		if w.runs[i].next >= acknowledged {
			n += w.endOf(i) - w.runs[i].first
		}
	}
	return int32(min(n, math.MaxInt32))
}

// Truncate finishes the records before the offset `start`, at which the log now begins. It keeps those that
// need a dead letter. It reports whether the window has changed, and for how many offsets it had no answer or claim.
func (w *Window) Truncate(start ids.Offset) (changed bool, lost int64) {
	if start <= w.Start() {
		return false, 0
	}
	changed, lost = w.parked.truncate(&w.runList, start)
	w.extend(start, record{})
	runs := w.runsBetween(w.Start(), start)
	for i := range runs {
		if r := &runs[i]; !r.finished() && r.next != archiving {
			if r.next < claimed {
				lost += int64(w.endOf(i) - r.first)
			}
			r.setState(archived)
			changed = true
		}
	}
	w.settle()
	return changed, lost
}

// settle joins neighbouring runs whose records have the same state. It removes the finished records at
// the start of the window, and sets w.front.
func (w *Window) settle() {
	kept, waiting := w.runs[:0], 0
	parked := w.parked.firstOffset()
	if w.front = w.end; w.parked != nil {
		w.front = 0 // checkpoints join the finished runs
	}
	for i := range w.runs {
		r := w.runs[i]
		if len(kept) == 0 && r.finished() {
			if parked >= w.endOf(i) {
				continue
			}
			r.first = parked
		}
		if r.state < archiving {
			w.front = min(w.front, r.first)
		} else if r.finished() && r.first < w.front {
			r.setState(acknowledged) // so that the records between two dead letters are one run
		}
		if n := len(kept); n > 0 && kept[n-1].record == r.record {
			continue
		}
		if kept = append(kept, r); r.first < w.front {
			waiting++
		}
	}
	clear(w.runs[len(kept):])
	if w.runs = kept; waiting > maxWaitingRuns || w.parked != nil {
		w.front = w.Start()
	}
}

// changes are the state changes to store.
type changes []deliverystate.Batch

// add adds the change of the records in [from, to).
func (c *changes) add(from, to ids.Offset, s state, deliveries int16) {
	if n := len(*c); n > 0 {
		if l := &(*c)[n-1]; l.Last+1 == from && l.DeliveryState == s.stored() && l.DeliveryCount == deliveries {
			l.Last = to - 1
			return
		}
	}
	*c = append(*c, deliverystate.Batch{First: from, Last: to - 1, DeliveryState: s.stored(), DeliveryCount: deliveries})
}
