package claims

import (
	"cmp"
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
)

// Errors of Reserve.
var (
	// ErrTaken: another transaction has claimed one of the records.
	ErrTaken = errors.New("another transaction has claimed the records")
	// ErrPending: an earlier request of the same transaction for one of the records is not decided yet.
	ErrPending = errors.New("an earlier request for the records is in progress")
)

// Producer identifies the producer of a transaction.
type Producer struct {
	ID    int64
	Epoch int16
}

// Accepted is the records of one partition that a transaction accepts.
type Accepted struct {
	Key    deliverystate.Key
	Ranges Ranges
}

type phase uint8

const (
	reserved phase = iota
	open
	committed
	removed
)

// Entry is a claim of a Table.
type Entry struct {
	Claim
	Key      deliverystate.Key
	producer Producer
	phase    phase
	after    []int64 // ids of the claims that were committed, or open in the same transaction, when this one was reserved
}

// Follows reports whether a reserved claim cannot be committed without all of the given ones.
func (e *Entry) Follows(list []Claim) bool {
	return !slices.ContainsFunc(list, func(c Claim) bool { return !slices.Contains(e.after, c.ID) })
}

// Reserved reports whether the claim is in its table, and has no record in the log.
func (e *Entry) Reserved() bool { return e.phase == reserved }

// Committed reports whether the claim is in its table, and its transaction is committed.
func (e *Entry) Committed() bool { return e.phase == committed }

// Request returns a request about the claim for the leader of its partition.
func (e *Entry) Request(op Op) Request { return Request{Op: op, Key: e.Key, Claim: e.Claim} }

// Record returns the record that opens the claim. It must be appended in the producer's transaction.
func (e *Entry) Record(stateEpoch int32) runtime.Record {
	v := records.ShareClaimValue{ProducerEpoch: e.producer.Epoch, StateEpoch: stateEpoch, Ranges: make([]records.ClaimedRange, len(e.Ranges))}
	for i, r := range e.Ranges {
		v.Ranges[i] = records.ClaimedRange{FirstOffset: r.First, LastOffset: r.Last}
	}
	return runtime.Record{Key: e.Tombstone().Key, Value: records.AppendValue(nil, &v, 0)}
}

// Tombstone returns the record that removes the claim.
func (e *Entry) Tombstone() runtime.Record {
	k := records.ShareClaimKey{GroupID: e.Key.Group, TopicID: e.Key.TopicID, Partition: e.Key.Partition, ClaimID: e.ID}
	return runtime.Record{Key: records.AppendKey(nil, &k)}
}

// Table has the claims of the groups of one partition of __consumer_offsets. The zero value is empty.
type Table struct {
	byKey      map[deliverystate.Key][]*Entry
	byProducer map[int64][]*Entry // the reserved and open claims
}

// Reserve adds a claim for each partition, or none after an error. The list names a partition at most once.
// Records that the transaction has already claimed are left out, so that a request can be repeated.
func (t *Table) Reserve(p Producer, list []Accepted, newID func() int64) ([]*Entry, error) {
	var out []*Entry
	for _, a := range list {
		var after []int64
		for _, e := range t.byKey[a.Key] {
			if e.phase == committed || e.phase == open && e.producer == p {
				after = append(after, e.ID)
			}
			switch {
			case !e.Ranges.Overlaps(a.Ranges):
			case e.producer != p || e.phase == committed:
				return nil, ErrTaken
			case e.phase == reserved:
				return nil, ErrPending
			default:
				a.Ranges = a.Ranges.without(e.Ranges)
			}
		}
		if len(a.Ranges) > 0 {
			out = append(out, &Entry{Claim: Claim{ID: newID(), StateEpoch: UnknownEpoch, Ranges: a.Ranges}, Key: a.Key, producer: p, after: after})
		}
	}
	for _, e := range out {
		t.add(e)
	}
	return out, nil
}

// Repeat returns the record of one of the producer's open claims, if it has any. Appending it again changes nothing.
func (t *Table) Repeat(p Producer) []runtime.Record {
	for _, e := range t.byProducer[p.ID] {
		if e.phase == open && e.producer == p {
			return []runtime.Record{e.Record(e.StateEpoch)}
		}
	}
	return nil
}

// Cancel removes a claim if it is reserved.
func (t *Table) Cancel(e *Entry) {
	if e.phase == reserved {
		t.remove(e)
	}
}

// Replay applies a record. A nil value is a tombstone.
func (t *Table) Replay(k *records.ShareClaimKey, v *records.ShareClaimValue, producerID int64) error {
	key := deliverystate.Key{Group: k.GroupID, TopicID: k.TopicID, Partition: k.Partition}
	if i := slices.IndexFunc(t.byKey[key], func(e *Entry) bool { return e.ID == k.ClaimID }); i >= 0 {
		if e := t.byKey[key][i]; v == nil {
			t.remove(e)
		} else if e.phase == reserved {
			e.phase, e.StateEpoch, e.after = open, v.StateEpoch, nil
		}
		return nil
	}
	if v == nil {
		return nil
	}
	e := &Entry{Claim: Claim{ID: k.ClaimID, StateEpoch: v.StateEpoch}, Key: key, producer: Producer{producerID, v.ProducerEpoch}, phase: open}
	for _, r := range v.Ranges {
		e.Ranges = append(e.Ranges, Range{r.FirstOffset, r.LastOffset})
	}
	if !e.Ranges.valid() || producerID == batch.NoProducerID {
		return errors.New("a claim has invalid offsets, or is not part of a transaction")
	}
	t.add(e)
	return nil
}

// EndTransaction applies a marker, and returns the claims that were open. It removes the producer's
// reservations, because their records would otherwise become part of its next transaction.
func (t *Table) EndTransaction(producerID int64, commit bool) (ended []*Entry) {
	list := t.byProducer[producerID]
	delete(t.byProducer, producerID)
	for _, e := range list {
		if e.phase == open {
			ended = append(ended, e)
		}
		if e.phase == open && commit {
			e.phase = committed
		} else {
			t.remove(e)
		}
	}
	return ended
}

// List returns the claims of a share partition in all phases.
func (t *Table) List(k deliverystate.Key) (out []Claim) {
	for _, e := range t.byKey[k] {
		out = append(out, e.Claim)
	}
	return out
}

// DeleteGroup cancels the reservations of a group, and returns the tombstones of its other claims. They must not
// affect a new group with the same id.
func (t *Table) DeleteGroup(group string) (out []runtime.Record) {
	for _, e := range t.matching(func(e *Entry) bool { return e.Key.Group == group }) {
		if t.Cancel(e); e.phase != removed {
			out = append(out, e.Tombstone())
		}
	}
	return out
}

// Unsettled returns the committed claims.
func (t *Table) Unsettled() []*Entry { return t.matching((*Entry).Committed) }

// matching returns the claims for which f is true, ordered by id.
func (t *Table) matching(f func(*Entry) bool) (out []*Entry) {
	for _, list := range t.byKey {
		for _, e := range list {
			if f(e) {
				out = append(out, e)
			}
		}
	}
	slices.SortFunc(out, func(a, b *Entry) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

func (t *Table) add(e *Entry) {
	if t.byKey == nil {
		t.byKey, t.byProducer = map[deliverystate.Key][]*Entry{}, map[int64][]*Entry{}
	}
	t.byKey[e.Key] = append(t.byKey[e.Key], e)
	t.byProducer[e.producer.ID] = append(t.byProducer[e.producer.ID], e)
}

func (t *Table) remove(e *Entry) {
	e.phase = removed
	removeFrom(t.byKey, e.Key, e)
	removeFrom(t.byProducer, e.producer.ID, e)
}

func removeFrom[K comparable](m map[K][]*Entry, k K, e *Entry) {
	if m[k] = slices.DeleteFunc(m[k], func(other *Entry) bool { return other == e }); len(m[k]) == 0 {
		delete(m, k)
	}
}
