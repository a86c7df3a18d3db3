package window

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// modelRecord is one record in the naive model.
type modelRecord struct {
	state      state
	next       state
	member     string
	deadline   int64
	deliveries int16
	excused    bool // the release that is being stored does not count
}

// model has one struct per record. It follows the state table of the package, and checks
// every acquisition instead of choosing the records itself.
type model struct {
	t       *testing.T
	rng     *rand.Rand
	w       *Window
	s       Settings
	now     int64
	start   ids.Offset
	records map[ids.Offset]*modelRecord
	log     []Batch                     // with gaps, as after a compaction
	writes  [][]deliverystate.Batch     // acknowledgements that are being stored
	stored  map[ids.Offset]storedRecord // the state that the coordinator has stored
}

type storedRecord struct {
	state      deliverystate.DeliveryState
	deliveries int16
}

func (m *model) covered() ids.Offset { return m.start + ids.Offset(len(m.records)) }

// store writes changes to m.stored, as the coordinator would store them.
func (m *model) store(changes []deliverystate.Batch) {
	for _, c := range changes {
		for o := c.First; o <= c.Last; o++ {
			if m.stored[o].deliveries <= c.DeliveryCount && m.stored[o].deliveries < math.MaxInt16 {
				m.stored[o] = storedRecord{c.DeliveryState, c.DeliveryCount}
			}
		}
	}
}

func (m *model) acquire() {
	r := &Request{
		Member: m.member(), MaxRecords: 1 + m.rng.Int32N(40), Exact: m.rng.IntN(3) == 0,
		BatchSize: 1 + m.rng.Int32N(30), Now: m.now,
	}
	from, to := m.w.Next(r.MaxRecords, AnyRound, &m.s)
	if from == to {
		return
	}
	if m.s.Paused {
		m.t.Fatalf("[%d, %d) may be acquired during a pause", from, to)
	}
	first := slices.IndexFunc(m.log, func(b Batch) bool { return b.Last >= from })
	end := first
	for end < len(m.log) && m.log[end].First < to {
		end++
	}
	batches := m.log[first:max(end, first+1)]
	got, skipped := m.w.Acquire(r, &m.s, from, batches)
	total, last := int32(0), ids.NoOffset
	for _, g := range got {
		if g.First <= last || g.First > g.Last {
			m.t.Fatalf("acquired %v: overlapping or reversed", got)
		}
		last = g.Last
		for o := g.First; o <= g.Last; o++ {
			rec := m.records[o]
			if rec == nil {
				rec = &modelRecord{}
				m.records[o] = rec
			}
			i := slices.IndexFunc(batches, func(b Batch) bool { return b.First <= o && o <= b.Last })
			if rec.state != available || rec.deliveries+1 != g.Deliveries || i < 0 || batches[i].Aborted {
				m.t.Fatalf("acquired %d of %v with %d deliveries, but it is %+v in batch %d of %v", o, got, g.Deliveries, rec, i, batches)
			}
			*rec = modelRecord{acquired, acquired, r.Member, m.now + m.s.LockMs, g.Deliveries, false}
			total++
		}
	}
	if r.Exact && total > r.MaxRecords {
		m.t.Fatalf("acquired %d records, at most %d were wanted", total, r.MaxRecords)
	}
	for _, c := range skipped {
		for o := c.First; o <= c.Last; o++ {
			i := slices.IndexFunc(batches, func(b Batch) bool { return b.First <= o && o <= b.Last })
			if rec := m.records[o]; rec != nil && rec.state != available || i >= 0 && !batches[i].Aborted {
				m.t.Fatalf("skipped %d, which is %+v", o, rec)
			}
			m.records[o] = &modelRecord{state: archived, next: archived}
		}
	}
	m.store(skipped)
	if len(got)+len(skipped) == 0 {
		m.t.Fatalf("nothing acquired in [%d, %d) of %v", from, to, batches)
	}
}

func (m *model) member() string { return string(rune('a' + m.rng.IntN(4))) }

func (m *model) acknowledge() {
	member, acks := m.member(), []Ack(nil)
	off := m.start + ids.Offset(m.rng.IntN(10)) - 3
	for range 1 + m.rng.IntN(3) {
		a := Ack{First: max(0, off), Last: max(0, off) + ids.Offset(m.rng.IntN(12))}
		a.Types = []int8{int8(m.rng.IntN(5))}
		if m.rng.IntN(2) == 0 {
			for range a.Last - a.First {
				a.Types = append(a.Types, int8(m.rng.IntN(5)))
			}
		}
		acks, off = append(acks, a), a.Last+ids.Offset(m.rng.IntN(4))
	}
	if m.rng.IntN(4) > 0 { // acknowledges only records that one member has acquired, so that most requests succeed
		acks = m.validAcks(&member)
	}
	valid := m.valid(member, acks)
	changes, err := m.w.Acknowledge(member, acks, &m.s, m.now)
	if (err == nil) != valid {
		m.t.Fatalf("%s acknowledges %v: %v, want valid = %v", member, acks, err, valid)
	}
	if err != nil {
		return
	}
	for _, a := range acks {
		for o := max(a.First, m.start); o <= a.Last; o++ {
			kind, rec := a.Types[0], m.records[o]
			if len(a.Types) > 1 {
				kind = a.Types[o-a.First]
			}
			switch kind {
			case Accept:
				rec.next = acknowledged
			case Release:
				rec.next = m.released(rec)
			case Reject:
				rec.next = m.givenUp()
			case Renew:
				rec.deadline = m.now + m.s.LockMs
			default:
				rec.next = archived
			}
		}
	}
	if len(changes) > 0 {
		m.writes = append(m.writes, changes)
	}
}

func (m *model) validAcks(member *string) (acks []Ack) {
	for o := m.start; o < m.covered(); o++ {
		r := m.records[o]
		if r.state != acquired || r.next != acquired || m.rng.IntN(5) == 0 {
			continue
		}
		if len(acks) == 0 {
			*member = r.member
		}
		if r.member == *member {
			acks = append(acks, Ack{o, o, []int8{int8(m.rng.IntN(5))}})
		}
		if len(acks) == 20 {
			break
		}
	}
	return acks
}

func (m *model) valid(member string, acks []Ack) bool {
	next := ids.Offset(0)
	for _, a := range acks {
		if a.Last < m.start {
			continue
		}
		if a.First < next || slices.Contains(a.Types, Renew) && !m.s.Renew && (len(a.Types) == 1 || slices.Contains(a.Types[max(0, m.start-a.First):], Renew)) {
			return false
		}
		next = a.Last + 1
		for o := max(a.First, m.start); o <= a.Last; o++ {
			if r := m.records[o]; r == nil || r.state != acquired || r.next != acquired || r.member != member {
				return false
			}
		}
	}
	return true
}

func (m *model) released(r *modelRecord) state {
	if r.excused = m.s.Paused; !r.excused && r.deliveries >= m.s.MaxDeliveries {
		return m.givenUp()
	}
	return available
}

// finishChange applies the change that is being stored.
func (r *modelRecord) finishChange() {
	if r.excused {
		r.deliveries--
	}
	r.state, r.excused = r.next, false
}

func (m *model) givenUp() state {
	if m.s.DeadLetters {
		return archiving
	}
	return archived
}

// archive changes the dead letters to archived, in the window and in the model. It checks that the
// window has returned all dead letters.
func (m *model) archive() {
	letters := m.w.DeadLetters()
	m.store(m.w.Archive(letters))
	for _, l := range letters {
		for o := l.First; o <= l.Last; o++ {
			if r := m.records[o]; r.state != archiving || r.deliveries != l.Deliveries {
				m.t.Fatalf("%+v contains record %d, which is %+v", l, o, *r)
			}
			m.records[o].state, m.records[o].next = archived, archived
		}
	}
	for o, r := range m.records {
		if r.state == archiving {
			m.t.Fatalf("record %d is not among the dead letters %+v", o, letters)
		}
	}
}

// finishWrite completes the oldest write.
func (m *model) finishWrite() {
	if len(m.writes) == 0 {
		return
	}
	changes, ok := m.writes[0], m.rng.IntN(4) > 0
	m.writes = m.writes[1:]
	m.w.Stored(changes, ok, &m.s, m.now)
	if ok {
		m.store(changes)
	}
	for _, c := range changes {
		for o := max(c.First, m.start); o <= c.Last; o++ {
			if r := m.records[o]; ok {
				r.finishChange()
			} else {
				r.next, r.excused = r.state, false
			}
		}
	}
}

func (m *model) release(f func(*modelRecord) bool) {
	for _, r := range m.records {
		if r.state == acquired && r.next == acquired && f(r) {
			r.next = m.released(r)
			r.finishChange()
		}
	}
}

// advance removes the finished records at the start of the model. It then compares all remaining
// records with the window.
func (m *model) advance() {
	for r := m.records[m.start]; r != nil && r.state >= acknowledged && r.next == r.state; r = m.records[m.start] {
		delete(m.records, m.start)
		m.start++
	}
	if m.w.Start() != m.start || m.w.end != m.covered() {
		m.t.Fatalf("the window is [%d, %d), want [%d, %d)", m.w.Start(), m.w.end, m.start, m.covered())
	}
	finished := int32(0)
	for o := m.start; o < m.covered(); o++ {
		r, got := m.records[o], m.w.runs[m.w.find(o)].record
		if r.next >= acknowledged {
			finished++
		}
		if got.finished() && r.state >= acknowledged && o < m.w.front {
			continue // the window does not distinguish these records
		}
		if got.state != r.state || got.next != r.next || r.state == acquired && (got.member != r.member || got.deadline != r.deadline) ||
			r.state < acknowledged && got.counted() != r.deliveries {
			m.t.Fatalf("record %d is %+v, want %+v", o, got, *r)
		}
	}
	if m.w.Finished() != finished {
		m.t.Fatalf("%d records are finished, want %d", m.w.Finished(), finished)
	}
}

func (m *model) truncate() {
	start := m.start + ids.Offset(m.rng.IntN(30))
	m.w.Truncate(start)
	for o := m.start; o < start; o++ {
		if r := m.records[o]; r == nil || r.state < acknowledged && r.next != archiving {
			m.records[o] = &modelRecord{state: archived, next: archived}
			m.stored[o] = storedRecord{deliverystate.Archived, math.MaxInt16} // a write in progress does not undo this
		}
	}
}

// reload replaces the window by a new one, which is loaded from the stored state. A new leader does
// the same. Acknowledged records must not become available again.
func (m *model) reload() {
	if len(m.writes) > 0 {
		return
	}
	s := &deliverystate.State{StartOffset: m.start}
	for o := m.start; o < m.covered(); o++ {
		if b, ok := m.stored[o]; ok {
			s.Batches = append(s.Batches, deliverystate.Batch{First: o, Last: o, DeliveryState: b.state, DeliveryCount: b.deliveries})
		}
	}
	m.w = New(s)
	end := m.start
	if n := len(s.Batches); n > 0 {
		end = s.Batches[n-1].Last + 1
	}
	for o, r := range m.records {
		b := m.stored[o]
		switch {
		case o >= end:
			delete(m.records, o)
		case b.state == deliverystate.Available:
			if r.state >= acknowledged {
				m.t.Fatalf("record %d was finished, but is stored as available", o)
			}
			*r = modelRecord{deliveries: b.deliveries}
		case b.state == deliverystate.Acknowledged && r.state == archived: // by Merge
			r.state, r.next = acknowledged, acknowledged
		case b.state == deliverystate.Archived && r.state == acknowledged:
			r.state, r.next = archived, archived
		}
	}
}

func randomLog(rng *rand.Rand, n int) (log []Batch) {
	next := ids.Offset(0)
	for range n {
		if rng.IntN(8) == 0 {
			next += ids.Offset(rng.IntN(10))
		}
		b := Batch{First: next, Last: next + ids.Offset(rng.IntN(15)), Aborted: rng.IntN(10) == 0}
		log, next = append(log, b), b.Last+1
	}
	return log
}

func TestWindowFollowsTheNaiveModel(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		t.Logf("seed %d", seed)
		m := &model{
			t: t, rng: rng, w: New(&deliverystate.State{}), records: map[ids.Offset]*modelRecord{}, log: randomLog(rng, 20_000), stored: map[ids.Offset]storedRecord{},
			s: Settings{LockMs: 100, MaxDeliveries: int16(2 + rng.IntN(6)), MaxRecords: int32(20 + rng.IntN(200)), Renew: rng.IntN(2) == 0, DeadLetters: rng.IntN(2) == 0},
		}
		for range 2_000 {
			m.now += int64(rng.IntN(5))
			switch n := rng.IntN(100); {
			case n < 2:
				m.s.Paused = !m.s.Paused && rng.IntN(3) == 0
			case n < 30:
				m.acquire()
			case n < 65:
				m.acknowledge()
			case n < 90:
				m.finishWrite()
			case n < 93:
				member := m.member()
				m.store(m.w.Release(member, &m.s, m.now))
				m.release(func(r *modelRecord) bool { return r.member == member })
			case n < 95:
				m.archive()
			case n < 98:
				expired, _, _ := m.w.Expire(m.now, &m.s, Grace{})
				m.store(expired)
				m.release(func(r *modelRecord) bool { return r.deadline <= m.now })
			case n == 98:
				m.truncate()
			default:
				m.reload()
			}
			m.store(m.w.Merge())
			m.advance()
		}
		if m.start == 0 {
			t.Fatal("the window has not moved")
		}
	}
}

func TestRecordInFlightIsSmall(t *testing.T) {
	if size := unsafe.Sizeof(run{}); size > 48 {
		t.Fatalf("a run has %d bytes", size)
	}
}
