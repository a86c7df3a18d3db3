package window

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// redrive is the step of queueModel that returns any records, as a forged letter could.
func (m *queueModel) redrive() {
	var jobs failures.Spans
	isPending := false
	for range 1 + m.n(2) {
		first := ids.Offset(m.n(int(m.w.end)))
		jobs.Add(failures.Span{First: first, Last: first + ids.Offset(m.n(3))})
	}
	jobs = jobs.Within(0, ids.Offset(len(m.jobs)-1))
	for _, g := range jobs {
		for _, j := range m.jobs[g.First : g.Last+1] {
			isPending = isPending || j.state == archiving || j.next != j.state
		}
	}
	if err := m.w.CheckReopen(jobs); (err != nil) != isPending {
		m.Fatalf("the redrive of %v: %v", jobs, err)
	}
	if isPending {
		return
	}
	m.w.Reopen(jobs)
	m.stored.Apply(m.w.Replacement(nil))
	m.covered = len(m.writes)
	for _, g := range jobs {
		for o := g.First; o <= g.Last; o++ {
			if j := &m.jobs[o]; j.state >= acknowledged {
				*j = job{key: j.key, absent: j.absent, timestamp: j.timestamp, header: j.header, spelled: j.spelled}
			}
		}
	}
}

// Half of the jobs fail once, which splits the runs as far as possible. Earlier retries wait after them.
func TestLargeRedriveIsBounded(t *testing.T) {
	const jobs, retries = 50_000, 5000
	for _, order := range []Order{Unordered, ByKey} {
		stored := deliverystate.State{StartOffset: jobs}
		for o := ids.Offset(jobs); o < jobs+retries; o++ {
			stored.Batches = append(stored.Batches, deliverystate.Batch{First: o, Last: o, DeliveryCount: int16(1 + o%2)})
		}
		w, rnd := New(&stored), rand.New(rand.NewPCG(1, 1))
		s := &Settings{LockMs: 100, MaxDeliveries: 5, MaxRecords: 2000, BackoffMs: 10, MaxBackoffMs: 10, Order: order, PerKey: 1}
		keyOf := func(o ids.Offset) uint64 { return uint64(o%30_000+1) * 0x9e3779b97f4a7c15 }
		w.Reopen(failures.Spans{{Last: jobs - 1}})
		stored.Apply(w.Replacement(nil))
		accepted, last := 0, map[uint64]ids.Offset{}
		for now, idle := int64(0), 0; accepted < jobs+retries; {
			got := acquireAny(w, s, jobs+retries, keyOf)
			if len(got) == 0 {
				if idle++; idle > 1 {
					t.Fatalf("order %d: no job after %d", order, accepted)
				}
				now += 20
				w.Expire(now, s, Grace{})
				continue
			}
			idle = 0
			var acks []Ack
			for _, g := range got {
				ack := Ack{First: g.First, Last: g.Last}
				for o := g.First; o <= g.Last; o++ {
					if g.Deliveries == 1 && rnd.IntN(2) == 0 {
						ack.Types = append(ack.Types, Release)
						continue
					}
					if order == ByKey && last[keyOf(o)] > o {
						t.Fatalf("job %d has overtaken job %d", last[keyOf(o)], o)
					}
					ack.Types, last[keyOf(o)] = append(ack.Types, Accept), o
					accepted++
				}
				acks = append(acks, ack)
			}
			changes, err := w.Acknowledge("m", acks, s, now)
			stored.Apply(w.Update(changes))
			w.Stored(changes, true, s, now)
			if err != nil || w.weight() > maxUnfinished+1 || len(w.index.keys) > maxUnfinished || len(stored.Batches) > maxCheckpointBatches {
				t.Fatalf("order %d: the weight is %d, with %d keys and %d stored batches: %v", order, w.weight(), len(w.index.keys), len(stored.Batches), err)
			}
		}
	}
}

func acquireAny(w *Window, s *Settings, end ids.Offset, keyOf func(ids.Offset) uint64) []Acquired {
	for from, to := w.MissingKeys(s); s.Order == ByKey && from < min(to, end); from, to = w.MissingKeys(s) {
		var keys []Key
		for o := from; o < min(to, end); o++ {
			keys = append(keys, Key{o, keyOf(o)})
		}
		w.AddKeys(keys, min(to, end))
	}
	for from, to := w.MissingRunningKeys(); s.Order == ByKey && from < to; from, to = w.MissingRunningKeys() {
		w.AddRunningKeys([]Key{{from, keyOf(from)}}, from+1)
	}
	from, to := w.Next(2000, AnyRound, s)
	if from >= min(to, end) {
		return nil
	}
	got, _ := w.Acquire(&Request{Member: "m", MaxRecords: 2000, Round: AnyRound}, s, from, []Batch{{First: from, Last: min(to, end) - 1}})
	return got
}

func TestScatteredRedriveWaitsForRoom(t *testing.T) {
	var jobs failures.Spans
	for o := range ids.Offset(maxUnfinished) {
		jobs = append(jobs, failures.Span{First: 2 * o, Last: 2 * o})
	}
	w := New(&deliverystate.State{StartOffset: 1 << 20})
	if err := w.CheckReopen(jobs); err != nil {
		t.Fatal(err)
	}
	w.Reopen(jobs)
	if err := w.CheckReopen(failures.Spans{{First: 50_000, Last: 50_000}}); !errors.Is(err, ErrNoRoom) {
		t.Errorf("another job: %v", err)
	}
}

// More than maxUnfinished returned jobs precede a running one, which blocks only its key.
func TestLargeRedriveWaitsOnlyForTheKeysOfRunningJobs(t *testing.T) {
	const running = 2 * maxUnfinished
	w := New(&deliverystate.State{StartOffset: running})
	s := &Settings{LockMs: 100, MaxDeliveries: 5, MaxRecords: 2000, Order: ByKey, PerKey: 1}
	twoKeys := func(o ids.Offset) uint64 { return 4 << (o % 2) }
	acquireAny(w, s, running+1, twoKeys)
	w.Reopen(failures.Spans{{Last: running - 1}})
	if got := acquireAny(w, s, running+1, twoKeys); len(got) != 1 || got[0] != (Acquired{1, 1, 1}) {
		t.Errorf("got %v beside the running job", got)
	}
	w.Release("m", s, 0)
	if got := acquireAny(w, s, running+1, twoKeys); len(got) == 0 || got[0].First != 0 {
		t.Errorf("got %v after that job", got)
	}
}
