package window

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// The part of queueModel for scheduled jobs and the maximum age.

func (m *queueModel) configureTimes() {
	if m.timed == 0 {
		return
	}
	old := m.s.Schedule
	m.s.Schedule, m.s.MaxAgeMs = Schedule{DelayMs: int32(m.n(1) * 40), ByHeader: m.n(1) == 0}, int32(m.n(3)/3*150)
	if m.timed == 2 && m.n(7) != 5 {
		m.s.Schedule.ByHeader, m.s.Order = true, Unordered
	}
	if old == m.s.Schedule {
		return
	}
	m.w.Reschedule()
	for i := range m.jobs {
		if j := &m.jobs[i]; j.scheduled {
			j.state, j.next, j.scheduled, j.lostBy = available, available, false, ""
		}
	}
}

func (m *queueModel) due(j *job) int64 {
	switch {
	case m.s.Schedule.ByHeader && j.header != 0:
		return j.header
	case m.s.Schedule.DelayMs > 0:
		return j.timestamp + int64(m.s.Schedule.DelayMs)
	}
	return 0
}

func (m *queueModel) cause(j *job) jobformat.Cause {
	switch {
	case m.due(j) < 0:
		return jobformat.BadTime
	case m.s.MaxAgeMs > 0 && m.now-max(j.timestamp, m.due(j)) > int64(m.s.MaxAgeMs):
		return jobformat.TooOld
	}
	return jobformat.Unknown
}

// parked reports whether an unfinished job is outside the runs. The method compare checks that the window still has it.
func (m *queueModel) parked(i int) bool {
	o := ids.Offset(i)
	return m.w.parked != nil && m.jobs[o].state == available && m.w.Start() <= o && o < m.w.end && m.w.runs[m.w.find(o)].implied
}

func (m *queueModel) unread(o ids.Offset) bool {
	return m.w.parked != nil && m.w.parked.unread.From <= o && o < m.w.parked.unread.To
}

// inTimetable reports whether a record of an implied run is in the timetable, or will be when its time is read.
func (m *queueModel) inTimetable(o ids.Offset) bool {
	_, found := m.w.parked.first(o, o+1)
	_, waits := m.w.parked.waits(m.time(o))
	return found || m.unread(o) && waits
}

func (m *queueModel) time(o ids.Offset) Time {
	t := Time{deliverystate.Due{Ms: noTime, Offset: o}, noTime}
	if j := &m.jobs[o]; j.header > 0 && j.spelled {
		t.Ms = j.header
	} else if j.header > 0 {
		t.Ms, t.CanonicalMs = j.header, j.header
	}
	return t
}

// waiting returns what the log says about a job that is not due.
func (m *queueModel) waiting(o ids.Offset) *Waiting {
	if j := &m.jobs[o]; !j.absent && m.due(j) > m.now {
		return &Waiting{m.time(o), m.due(j) - m.now}
	}
	return nil
}

func (m *queueModel) exempt(j *job) bool { return j.retried && m.cause(j) == jobformat.TooOld }

func (m *queueModel) pruneRetried() {
	for i := range m.jobs {
		m.jobs[i].retried = m.jobs[i].retried && m.jobs[i].state == available
	}
}

// compareCauses checks that a new leader knows the stored causes of the last one.
func (m *queueModel) compareCauses(before []DeadLetter) {
	for _, l := range before {
		for o := l.First; o <= l.Last && l.CauseStored; o++ {
			if r := m.w.runs[m.w.find(o)]; r.cause != l.Cause || r.deliveries != l.Deliveries {
				m.Fatalf("the letter %+v is loaded as %+v", l, r)
			}
		}
	}
}

// readShortForm checks that the checkpoint without FullEnd still gives all unfinished jobs.
func (m *queueModel) readShortForm() {
	c := m.stored.Checkpoint
	for i, j := range m.jobs {
		o := ids.Offset(i)
		listed := slices.ContainsFunc(m.stored.Batches, func(b deliverystate.Batch) bool { return b.First <= o && o <= b.Last })
		afterMark := deliverystate.Due{Ms: m.time(o).CanonicalMs, Offset: o}.After(c.Mark)
		if j.next < acknowledged && o < c.End && !listed && !afterMark {
			m.Fatalf("the short form loses job %d, which is %+v, with %+v", o, j, c)
		}
	}
}

func (m *queueModel) readTimes(r deliverystate.Range) bool {
	if r.From >= r.To || !m.has(r.From) {
		return false
	}
	to := min(r.From+1+ids.Offset(m.n(30)), ids.Offset(len(m.jobs)))
	var times []Time
	for o := r.From; o < to; o++ {
		if m.jobs[o].header > 0 {
			times = append(times, m.time(o))
		}
	}
	m.w.AddTimes(times, r.From, to, &m.s)
	for o := r.From; o < min(to, m.w.end); o++ {
		if j := &m.jobs[o]; j.state == delayed && m.w.runs[m.w.find(o)].implied {
			j.state, j.next, j.scheduled = available, available, false
		}
	}
	return true
}

// refill may stop early, so that the other steps meet a checkpoint that is partly read. Otherwise a due job may be
// out of reach only while another one is available.
func (m *queueModel) refill() {
	for {
		work := m.w.Unpark(&m.s, m.now, m.now)
		if readOld, readNew := m.readTimes(work.Old), m.readTimes(work.New); !readOld && !readNew {
			break
		} else if m.n(3) == 3 {
			return
		}
	}
	late := -1
	for o, j := range m.jobs {
		switch hidden := m.parked(o) || m.s.Parks() && o >= int(m.w.parked.end); {
		case j.state != available:
		case !hidden:
			return
		case m.due(&j) <= m.now:
			late = o
		}
	}
	if late >= 0 {
		m.Fatalf("job %d is due, but no job is available", late)
	}
}

// parts divides batches into their records, as a fetch does for a group with times.
func (m *queueModel) parts(batches []Batch, from ids.Offset) (out []Batch) {
	if !m.s.Schedule.On() && m.s.MaxAgeMs == 0 {
		return batches
	}
	for _, b := range batches {
		if b.Aborted {
			out = append(out, b)
		}
		for o := max(from, b.First); o <= b.Last && !b.Aborted; o++ {
			out = append(out, Batch{First: o, Last: o, GiveUp: m.cause(&m.jobs[o]), WaitMs: max(0, m.due(&m.jobs[o])-m.now)})
		}
	}
	return out
}

func (m *queueModel) postpone(parts []Batch) bool {
	for _, b := range parts {
		if j := &m.jobs[b.First]; b.WaitMs > 0 && j.state == available && !m.parked(int(b.First)) && (!m.s.Parks() || b.First < m.w.parked.end) {
			j.state, j.next, j.scheduled, j.at = delayed, delayed, true, (m.due(j)/100+1)*100
			j.givenBack = false
		}
	}
	return m.w.Postpone(parts, &m.s, m.now) != 0
}

// checkpoint stores either form of a checkpoint, which a window of this size would not do by itself.
func (m *queueModel) checkpoint() {
	if m.w.parked == nil || m.w.parked.end == 0 {
		return
	}
	var u deliverystate.State
	complete := m.n(2) == 2
	u.Batches, u.Checkpoint = m.w.checkpoint(complete)
	u.StartOffset, m.covered = m.w.Start(), len(m.writes)
	m.stored.Apply(u)
	m.readShortForm()
	m.readWithoutCheckpoint(complete && !m.w.parked.loading())
}

// readWithoutCheckpoint reads the stored state as Apache Kafka does.
func (m *queueModel) readWithoutCheckpoint(exact bool) {
	ranges := m.stored.Unfinished()
	for o, j := range m.jobs {
		unfinished := slices.ContainsFunc(ranges, func(r deliverystate.Range) bool { return int(r.From) <= o && ids.Offset(o) < r.To })
		if want := j.next < acknowledged; unfinished != want && (want || exact) {
			m.Fatalf("job %d is %+v, but Kafka finds these unfinished: %v", o, j, ranges)
		}
	}
}

func TestTimetableFollowsASlice(t *testing.T) {
	var table timetable
	var want []deliverystate.Due
	rnd, next := rand.New(rand.NewPCG(1, 1)), []ids.Offset{0, 10_000, 20_000}
	for step := range 9000 {
		from := ids.Offset(rnd.IntN(30_000))
		to := from + 1<<rnd.IntN(7)
		within := func(d deliverystate.Due) bool { return from <= d.Offset && d.Offset < to }
		if _, found := table.first(from, to); found != slices.ContainsFunc(want, within) {
			t.Fatalf("step %d: a record in [%d, %d): %v", step, from, to, found)
		}
		if i := rnd.IntN(3); step < 6000 && step%50 != 0 {
			d := deliverystate.Due{Ms: rnd.Int64N(1000), Offset: next[i]}
			table.add(d)
			want, next[i] = append(want, d), next[i]+3
		} else {
			table.remove(from, to)
			want = slices.DeleteFunc(want, within)
		}
		if table.count != len(want) || len(want) > 0 && table.earliest != newPage(want).earliest {
			t.Fatalf("step %d: %d records, want %d; the earliest is %v", step, table.count, len(want), table.earliest)
		}
	}
}

// Every second job waits, and later all. The runs and the stored state stay small, and the group stops only at its limit. With Kafka's
// brokers, the batches say everything.
func TestParkedRecordsAreBounded(t *testing.T) {
	for hasKafka, limit := range map[bool]int64{true: maxUnfinished, false: MaxParked} {
		var stored deliverystate.State
		w, s := New(&stored), &Settings{LockMs: 100, MaxDeliveries: 5, MaxRecords: 2000, Schedule: Schedule{ByHeader: true}, KafkaBrokers: hasKafka}
		for r := w.Unpark(s, 1, 1).New; r.From < r.To; r = w.Unpark(s, 1, 1).New {
			var times []Time
			for o := r.From; o < r.To; o++ {
				if o%2 == 0 || o > 100_000 {
					times = append(times, Time{deliverystate.Due{Ms: 2, Offset: o}, 2})
				}
			}
			w.AddTimes(times, r.From, r.To, s)
			got, _ := w.Acquire(&Request{Member: "m", MaxRecords: 2000}, s, r.From, []Batch{{First: r.From, Last: r.To}})
			var acks []Ack
			for _, g := range got {
				acks = append(acks, Ack{g.First, g.Last, []int8{Accept}})
			}
			changes, err := w.Acknowledge("m", acks, s, 1)
			stored.Apply(w.Update(changes))
			if w.Stored(changes, true, s, 1); err != nil || len(w.runs) > 4*maxUnmerged || len(stored.Batches) > maxUnfinished+2*maxUnmerged {
				t.Fatalf("%d runs and %d stored batches: %v", len(w.runs), len(stored.Batches), err)
			}
		}
		if c := w.Count(s); c.Scheduled != limit || !w.Full(s) || hasKafka && len(stored.Unfinished()) != maxUnfinished {
			t.Fatalf("the group stops with %+v and %d stored batches", c, len(stored.Batches))
		}
	}
}

// A state without a checkpoint has a long finished run, whose times are not read. Its jobs may have been cancelled.
func TestLongFinishedRunIsNotRead(t *testing.T) {
	w := New(&deliverystate.State{Batches: []deliverystate.Batch{{First: 1, Last: 1 << 30, DeliveryState: deliverystate.Archived}}})
	s := &Settings{Schedule: Schedule{ByHeader: true}}
	w.AddTimes([]Time{{deliverystate.Due{Ms: 9}, 9}}, w.Unpark(s, 1, 1).New.From, 10, s)
	next := w.Unpark(s, 1, 1).New.From
	if batches, _ := w.checkpoint(false); next != 1<<30+1 || len(batches) != 1 {
		t.Fatalf("the next read is at %d, and the checkpoint has %v", next, batches)
	}
}
