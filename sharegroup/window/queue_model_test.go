package window

import (
	"maps"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// job is one offset in the naive model of a group with claims, keys and delays.
type job struct {
	state, next state
	owner       string // the member or the claim
	at          int64  // the end of the lock, or the beginning of the delay
	deliveries  int16
	wasClaimed  bool
	unconfirmed bool
	long        bool   // the lock ends Settings.JobMs after its beginning
	lostBy      string // the member whose lock has expired, while it may answer late
	key         uint64 // 0 for none
	absent      bool   // removed by compaction, or aborted
	timestamp   int64
	header      int64 // the time in its header; 0 for none, -1 if it cannot be read
	spelled     bool  // the header has a spelling that only the long form of a checkpoint covers
	retried     bool  // by an operator, since its last delivery
	scheduled   bool  // it is delayed until `at`
	givenBack   bool  // it is available, and its last delivery does not count
	excused     bool  // the release that is being stored does not count
}

func (j *job) counted() int16 {
	if j.state == available && j.givenBack {
		return j.deliveries - 1
	}
	return j.deliveries
}

// queueModel applies the rules to each record by itself.
type queueModel struct {
	*rapid.T
	w       *Window
	s       Settings
	now     int64
	log     []Batch
	jobs    []job // by offset
	writes  [][]deliverystate.Batch
	stored  deliverystate.State
	covered int  // the first writes, which a checkpoint has replaced
	timed   int  // 0: no settings with times; 1: any; 2: mostly those that park
	gaveUp  bool // the last fetch has given a job up
	// excusesInherited is true if this leader has begun during a pause, or has retried all jobs.
	excusesInherited bool
}

func (m *queueModel) n(most int) int { return rapid.IntRange(0, most).Draw(m.T, "n") }

func (m *queueModel) name(of string) string { return string(of[m.n(len(of)-1)]) }

func (m *queueModel) near() ids.Offset {
	return max(0, m.w.Start()+ids.Offset(m.n(int(m.w.end-m.w.Start())+2))-1)
}

func (m *queueModel) has(o ids.Offset) bool { return int(o) < len(m.jobs) }

func (m *queueModel) store(changes []deliverystate.Batch) {
	u := m.w.Update(changes)
	if m.stored.Apply(u); u.Checkpoint.Limit() > 0 {
		m.covered = len(m.writes)
	}
}

func (m *queueModel) sameKey(a, b int) bool {
	if m.parked(a) || m.parked(b) {
		return false
	}
	return m.s.Order == ByPartition || m.s.Order == ByKey && m.jobs[a].key != 0 && m.jobs[a].key == m.jobs[b].key
}

func (m *queueModel) round(o int) Round {
	if d := m.jobs[o].counted(); 2*d < m.s.MaxDeliveries {
		return Round(d)
	}
	return Round(m.s.MaxDeliveries - m.s.MaxDeliveries/2)
}

// inRound reports whether a request may get a record, which must not overtake an available one of another round.
func (m *queueModel) inRound(o int, r Round) bool {
	for i := range m.jobs[:o+1] {
		precedes := i == o || m.sameKey(i, o) && m.jobs[i].state == available
		if m.s.HasOptions() && precedes && m.round(i) != r {
			return false
		}
	}
	return true
}

func (m *queueModel) lockEnd(j *job) int64 {
	if j.long && m.s.JobMs > 0 {
		return j.at - m.s.LockMs + m.s.JobMs
	}
	return j.at
}

func (m *queueModel) takesLateAnswers() bool {
	return m.s.HasOptions() && (m.s.Order == Unordered || m.s.PerKey == 1)
}

func (m *queueModel) stopped(j *job) bool { return m.s.Block && j.deliveries >= m.s.MaxDeliveries }

// blocked reports whether the order forbids to acquire a record, unless the earlier available records come with it.
func (m *queueModel) blocked(o int) bool {
	for i, j := range m.jobs {
		if m.sameKey(i, o) && (j.state == acquired || j.state == claimed || j.state == delayed && i < o) {
			return true
		}
	}
	return false
}

func (m *queueModel) readKeys() bool {
	from, to := m.w.MissingKeys(&m.s)
	if from == to || !m.has(from) {
		return false
	}
	to = min(from+1+ids.Offset(m.n(40)), ids.Offset(len(m.jobs)))
	var keys []Key
	for o := from; o < to; o++ {
		if k := m.jobs[o].key; k != 0 {
			keys = append(keys, Key{o, k << 40}) // all keys compete for one slot of the table
		}
	}
	m.w.AddKeys(keys, to)
	return true
}

// fetch acquires records as a share partition does.
func (m *queueModel) fetch(r *Request) []Acquired {
	for m.gaveUp = false; ; {
		m.refill()
		for m.s.Order == ByKey && m.readKeys() {
		}
		from, to := m.w.Next(r.MaxRecords, r.Round, &m.s)
		if from == to && m.s.Order == ByKey && m.readKeys() {
			continue
		}
		var batches []Batch
		for _, b := range m.log {
			if from < to && b.Last >= from && (len(batches) == 0 || batches[len(batches)-1].Last+1 < to) {
				if batches = append(batches, b); b.Aborted {
					to += b.Last + 1 - b.First
				}
			}
		}
		if len(batches) == 0 {
			return nil
		}
		batches = m.parts(batches, from)
		postponed := m.postpone(batches)
		got, skipped := m.w.Acquire(r, &m.s, from, batches)
		m.pruneRetried()
		for _, c := range skipped {
			for o := c.First; o <= c.Last; o++ {
				switch j := &m.jobs[o]; {
				case j.absent:
					m.become(j, archived)
				case j.state == available && m.cause(j) != jobformat.Unknown && !m.exempt(j):
					m.become(j, m.afterRelease(j, true))
					m.gaveUp = true
				default:
					m.Fatalf("record %d was skipped", o)
				}
			}
		}
		if m.store(skipped); len(got) > 0 || len(skipped) == 0 && !postponed {
			return got
		}
	}
}

func (m *queueModel) acquire() {
	r := &Request{Member: m.name("abc"), MaxRecords: int32(1 + m.n(20)), Exact: m.n(1) == 0, BatchSize: 10, Now: m.now}
	m.w.Spread(1 + m.n(2))
	if round, found := m.w.NextRound(AnyRetry, &m.s); m.s.HasOptions() && found && m.n(3) > 0 {
		r.Round, r.MaxRecords = round, m.s.PollSize(round, r.MaxRecords)
	}
	got := m.fetch(r)
	if m.s.Paused {
		if len(got) > 0 || m.gaveUp {
			m.Fatalf("acquired %v during a pause, or gave a job up", got)
		}
		return
	}
	first, locks, taken := -1, 0, map[int]bool{}
	for o, j := range m.jobs {
		if first < 0 && j.state == available && !j.absent && !m.blocked(o) && m.inRound(o, r.Round) && !m.parked(o) && (!m.s.Parks() || o < int(m.w.parked.end)) {
			first = o
		}
		if j.state == acquired && j.owner != unknownMember || j.state == claimed {
			locks++
		}
	}
	full := locks >= int(m.s.MaxRecords)
	if m.s.HasOptions() && (first >= 0 && !full) != (len(got) > 0) || len(got) > 0 && int(got[0].First) != first && !m.gaveUp {
		m.Fatalf("acquired %v in round %d with %d locks, and the first record that may be acquired is %d", got, r.Round, locks, first)
	}
	for _, g := range got {
		for o := int(g.First); o <= int(g.Last); o++ {
			j := m.jobs[o]
			if j.state != available || j.absent || m.blocked(o) || !m.inRound(o, r.Round) || taken[o] || g.Deliveries != j.counted()+1 || m.due(&j) > m.now || m.cause(&j) != jobformat.Unknown && !m.exempt(&j) {
				m.Fatalf("acquired %v, but record %d is %+v, blocked: %v", got, o, j, m.blocked(o))
			}
			for i, e := range m.jobs[:o] {
				if e.state == available && !e.absent && !taken[i] && m.inRound(i, r.Round) && !m.parked(i) && (m.s.Order != ByKey || e.key == j.key) {
					m.Fatalf("acquired %v: record %d without record %d", got, o, i)
				}
			}
			taken[o] = true
		}
	}
	if (r.Exact || m.s.HasOptions()) && (len(taken) > int(r.MaxRecords) || m.s.HasOptions() && !full && locks+len(taken) > int(m.s.MaxRecords)) {
		m.Fatalf("acquired %v for %+v with %d locks", got, r, locks)
	}
	for o := range taken {
		ofKey := int32(0)
		for other := range taken {
			if m.sameKey(o, other) {
				ofKey++
			}
		}
		if ofKey > m.s.PerKey || ofKey > 1 && m.jobs[o].counted() > 0 || m.s.HasOptions() && 2*m.jobs[o].counted() >= m.s.MaxDeliveries && len(taken) > 1 {
			m.Fatalf("acquired %v: too many records with record %d, which is %+v", got, o, m.jobs[o])
		}
	}
	sent := true
	if m.s.KeepsLocks() && len(got) > 0 {
		if sent = m.n(7) < 7; sent {
			m.store(Deliveries(got))
		}
		if m.w.Confirm(r.Member, got, sent, &m.s) != sent {
			m.Fatalf("the confirmation of %v is not %v", got, sent)
		}
	}
	for o := range taken {
		j := &m.jobs[o]
		j.state, j.next, j.owner, j.at, j.deliveries = acquired, acquired, r.Member, m.now+m.s.LockMs, j.counted()+1
		j.retried = false
		j.long, j.lostBy = sent && m.s.JobMs > 0, ""
		if j.unconfirmed = !sent; !sent {
			j.at = 0
		}
	}
}

func (m *queueModel) isExcused(j *job) bool {
	return j.deliveries > 0 && (m.s.Paused || m.excusesInherited && j.state == acquired && j.owner == unknownMember)
}

func (m *queueModel) afterRelease(j *job, rejected bool) state {
	switch j.excused = !rejected && m.isExcused(j); {
	case j.excused:
		return available
	case !rejected && (j.deliveries < m.s.MaxDeliveries || m.s.Block || j.state == acquired && j.unconfirmed):
		return available
	case m.s.DeadLetters:
		return archiving
	}
	return archived
}

func (m *queueModel) become(j *job, to state) {
	j.givenBack, j.excused = to == available && j.excused, false
	if to == available && !j.givenBack && (m.s.BackoffMs > 0 || m.stopped(j)) {
		to = delayed
	}
	j.state, j.next, j.at, j.scheduled, j.long, j.lostBy = to, to, m.now, false, false, ""
}

func (m *queueModel) acknowledge() {
	o, kind, member := m.near(), int8(m.n(2)+1), m.name("abc")
	if !m.has(o) || o < m.w.Start() || m.jobs[o].state >= acknowledged && (!m.s.Transactions || m.unread(o)) {
		return
	}
	j := &m.jobs[o]
	if j.state == acquired && j.owner != unknownMember && m.n(5) > 0 {
		member = j.owner
	}
	if j.lostBy != "" && m.n(1) == 0 {
		member = j.lostBy
	}
	late := j.state <= delayed && j.lostBy == member
	own := j.state == acquired && j.next == acquired && (j.owner == member || j.owner == unknownMember)
	ignored := j.state == claimed || j.state == acknowledged || kind == Release && (late || j.wasClaimed && !own && j.state < archiving)
	if late && !ignored && m.takesLateAnswers() {
		own, j.owner = true, member
	}
	changes, err := m.w.Acknowledge(member, []Ack{{o, o, []int8{kind}}}, &m.s, m.now)
	effective := !ignored && own && (kind != Accept || !j.wasClaimed && j.owner != unknownMember || !m.s.Transactions)
	if (len(changes) > 0) != effective || j.state != archived && (err == nil) != (ignored || effective) {
		m.Fatalf("%s acknowledges %d, which is %+v, with %d: %v, %v", member, o, *j, kind, changes, err)
	}
	if effective && late {
		j.state, j.at, j.scheduled, j.unconfirmed = acquired, m.now, false, j.counted() < j.deliveries
	}
	if effective {
		j.long = false
		if j.next = acknowledged; kind != Accept {
			j.next = m.afterRelease(j, kind == Reject)
		}
		m.beginWrite(changes)
	}
}

// beginWrite checks that a release is stored without the delivery exactly if that is excused.
func (m *queueModel) beginWrite(changes []deliverystate.Batch) {
	for _, c := range changes {
		for o := c.First; o <= c.Last && c.DeliveryState == deliverystate.Available; o++ {
			if j := &m.jobs[o]; j.excused != (c.DeliveryCount < j.deliveries) {
				m.Fatalf("record %d is %+v, and is stored as %+v", o, *j, c)
			}
		}
	}
	m.writes = append(m.writes, changes)
}

func (m *queueModel) finishWrite() {
	if len(m.writes) == 0 {
		return
	}
	changes, ok := m.writes[0], m.n(4) < 4 || m.covered > 0
	replaced := m.covered > 0
	m.writes, m.covered = m.writes[1:], max(0, m.covered-1)
	if m.w.Stored(changes, ok, &m.s, m.now); ok && !replaced {
		m.store(changes)
	}
	for _, c := range changes {
		for o := c.First; o <= c.Last; o++ {
			if j := &m.jobs[o]; j.next == j.state || j.next.stored() != c.DeliveryState {
				continue
			} else if ok {
				j.excused = c.DeliveryCount < j.deliveries // of a release and an abort, the first write decides
				m.become(j, j.next)
			} else {
				j.next, j.excused = j.state, false
			}
		}
	}
}

func (m *queueModel) claim() {
	id, g := m.name("xy"), Range{First: m.near()}
	g.Last = g.First + ids.Offset(m.n(3))
	if !m.has(g.Last) {
		return
	}
	jobs := m.jobs[g.First : g.Last+1]
	valid := !slices.ContainsFunc(jobs, func(j job) bool {
		return j.deliveries == 0 || j.next >= archiving || j.state == claimed && (j.owner != id || j.next != claimed)
	})
	if valid && m.overtakes(id, g) {
		return
	}
	if err := m.w.Claim(id, []Range{g}); (err == nil) != valid {
		m.Fatalf("%s claims %v, which is %+v: %v", id, g, jobs, err)
	}
	if valid { // as a leader does before it confirms a claim, so that the next one does not park these records
		m.store([]deliverystate.Batch{{First: g.First, Last: g.Last, DeliveryCount: 1}})
	}
	for i := range jobs {
		if j := &jobs[i]; valid {
			j.state, j.next, j.owner, j.wasClaimed, j.scheduled = claimed, claimed, id, true, false
		}
	}
}

// overtakes checks the order of a claim. Claims have any part of a fetch, as with a client that splits it over polls.
func (m *queueModel) overtakes(id string, g Range) (want bool) {
	for m.s.Order == ByKey && m.readKeys() {
	}
	others := map[string]bool{}
	for i, e := range m.jobs[:g.First] {
		for o := int(g.First); o <= int(g.Last); o++ {
			if want = want || m.sameKey(i, o) && e.next < claimed; m.sameKey(i, o) && e.next == claimed && e.owner != id {
				others[e.owner] = true
			}
		}
	}
	if before, err := m.w.Preceding(id, []Range{g}, &m.s); (err != nil) != want || !want && len(before) != len(others) {
		m.Fatalf("before the claim %v are %v, %v; want %v, overtakes: %v", g, before, err, others, want)
	}
	return want
}

// operate skips or retries a record.
func (m *queueModel) operate() {
	o, skip := m.near(), m.n(1) == 0
	if !m.has(o) {
		return
	}
	change, j := m.w.Retry, &m.jobs[o]
	if skip {
		change = m.w.Skip
	}
	waits := j.scheduled || m.parked(int(o)) && !m.unread(o)
	inLog := m.waiting(o)
	waits = waits || inLog != nil && j.state == available && j.deliveries == 0
	switch changes, err := change(o, inLog, &m.s); {
	case (err == nil) != (j.state < claimed && j.next == j.state && (waits && skip || !waits && j.deliveries > 0)):
		m.Fatalf("record %d is %+v: %v", o, *j, err)
	case err != nil:
	case skip:
		if j.state != acquired {
			j.state, j.owner, j.at, j.unconfirmed, j.scheduled, j.long = acquired, unknownMember, 0, true, false, false
			m.w.ForgetKeys() // a record that was parked before the order was set has no key
		}
		j.next, m.writes = m.afterRelease(j, true), append(m.writes, changes)
	default:
		j.givenBack = j.counted() < j.deliveries || j.state == acquired && m.isExcused(j)
		j.state, j.next, j.retried = available, available, j.retried || m.s.MaxAgeMs > 0
		j.lostBy = ""
		m.store(changes)
	}
}

// pause makes a pause of about a quarter of the steps.
func (m *queueModel) pause() { m.s.Paused = !m.s.Paused && m.n(2) == 2 }

func (m *queueModel) retryAll() {
	var want extensions.DelayedJobs
	for i := range m.jobs {
		j := &m.jobs[i]
		if j.state == acquired && j.next == acquired && j.owner == unknownMember {
			want.Inherited++
		}
		if j.state != delayed || j.scheduled {
			continue
		}
		if m.stopped(j) {
			want.Stopped++
		} else {
			want.Delayed++
		}
		j.state, j.next = available, available
	}
	m.excusesInherited = true
	if got := m.w.RetryAll(&m.s); got != want {
		m.Fatalf("retried %+v, want %+v", got, want)
	}
}

func (m *queueModel) endClaim() {
	id, commit := m.name("xy"), m.n(1) == 0
	for i := range m.jobs {
		switch j, o := &m.jobs[i], ids.Offset(i); {
		case j.next != claimed || j.owner != id:
		case commit:
			m.w.Commit([]Range{{o, o}})
			m.store([]deliverystate.Batch{{First: o, Last: o, DeliveryState: deliverystate.Acknowledged, DeliveryCount: math.MaxInt16}})
			m.become(j, acknowledged)
		default:
			j.next = m.afterRelease(j, false)
		}
	}
	if !commit {
		m.beginWrite(m.w.Abort(id, &m.s))
	}
}

// pass lets time pass, after a member may have left, and another may have died. The others hang meanwhile.
func (m *queueModel) pass() {
	left, dead := m.name("-----abc"), m.name("-----abc")
	m.now += int64(m.n(30))
	m.w.ShortenLocks(dead)
	m.store(m.w.Release(left, &m.s, m.now))
	expired, _, next := m.w.Expire(m.now, &m.s, Grace{})
	m.store(expired)
	want := int64(math.MaxInt64)
	for i := range m.jobs {
		j := &m.jobs[i]
		j.long = j.long && j.owner != dead
		if j.state == acquired && j.next == acquired && (j.owner == left || m.lockEnd(j) <= m.now) {
			m.become(j, m.afterRelease(j, false))
			if j.owner != left && m.takesLateAnswers() {
				j.lostBy = j.owner
			}
		}
		waited := j.state == delayed
		due := j.at + 1 + min(int64(m.s.BackoffMs)<<max(0, j.deliveries-1), int64(m.s.MaxBackoffMs))
		switch {
		case j.scheduled && j.at <= m.now:
			j.state, j.next, j.scheduled, j.givenBack = available, available, false, false
		case j.scheduled:
			want = min(want, j.at)
		case j.state == delayed && m.stopped(j):
		case j.state == delayed && (due <= m.now || m.s.BackoffMs == 0):
			j.state, j.next = available, available
		case j.state == delayed:
			want = min(want, due)
		case j.state == acquired && j.next == acquired:
			want = min(want, m.lockEnd(j))
		}
		if waited && j.state == available && !m.takesLateAnswers() {
			j.lostBy = ""
		}
	}
	if next != want {
		m.Fatalf("the next timer is at %d, want %d", next, want)
	}
}

func (m *queueModel) archive() {
	m.store(m.w.Archive(m.w.DeadLetters()))
	for i := range m.jobs {
		if m.jobs[i].state == archiving {
			m.become(&m.jobs[i], archived)
		}
	}
}

// failover loads the window from the stored state, and restores the claims.
func (m *queueModel) failover() {
	for len(m.writes) > 0 {
		m.finishWrite()
	}
	claims := m.w.Claims()
	m.store(nil)
	m.readWithoutCheckpoint(false)
	letters := m.w.DeadLetters()
	m.w = New(&m.stored)
	m.compareCauses(letters)
	m.w.Resume(&m.s, m.now)
	m.excusesInherited = m.s.Paused
	for _, c := range claims {
		m.w.Restore(c.ID, c.Ranges)
	}
	for o := range m.jobs {
		j := &m.jobs[o]
		if j.state >= archiving {
			continue
		}
		j.deliveries, j.wasClaimed, j.scheduled, j.retried = 0, j.state == claimed, false, false
		j.long, j.lostBy, j.givenBack, j.excused = false, "", false, false
		for _, b := range m.stored.Batches {
			if int(b.First) <= o && o <= int(b.Last) {
				j.deliveries = b.DeliveryCount
			}
		}
		switch {
		case j.state == claimed:
			j.deliveries = max(1, j.deliveries)
		case j.deliveries > 0 && m.s.KeepsLocks():
			j.state, j.next, j.owner, j.at, j.unconfirmed = acquired, acquired, unknownMember, m.now+m.s.LockMs, true
		case j.deliveries > 0 && m.s.Paused:
			j.state, j.next = available, available
			j.givenBack = m.s.Transactions && j.deliveries == 1 || m.stored.Checkpoint.Limit() > m.stored.StartOffset
		case j.deliveries > 0:
			m.become(j, available)
		default:
			j.state, j.next = available, available
		}
	}
}

func (m *queueModel) configure() {
	m.s.Order, m.s.BackoffMs, m.s.Transactions = []Order{ByKey, ByKey, ByPartition, Unordered}[m.n(3)], int32(m.n(2)*15), m.n(1) == 0
	m.s.JobMs = int64(m.n(3) / 3 * 250)
	m.configureTimes()
	m.s.PerKey, m.s.Block = []int32{1, 3, 100}[m.n(2)], m.s.Order != Unordered && m.n(3) == 3
	if m.s.Order != ByKey {
		m.w.ForgetKeys()
	}
}

func (m *queueModel) compare() {
	var want Count
	claims, gotClaims := map[ids.Offset]string{}, map[ids.Offset]string{}
	for i, j := range m.jobs {
		o, r := ids.Offset(i), record{}
		if o < m.w.Start() {
			r = record{state: acknowledged}
		} else if o < m.w.end {
			r = m.w.runs[m.w.find(o)].record
		}
		if r.implied && m.inTimetable(o) {
			r = record{}
		}
		if r.finished() != (j.state >= acknowledged) || !r.finished() && (r.state != j.state || r.next != j.next || r.deliveries != j.deliveries || r.counted() != j.counted()) {
			m.Fatalf("record %d is %+v, want %+v", o, r, j)
		}
		switch {
		case j.state == claimed:
			claims[o] = j.owner
		case j.scheduled || m.parked(i) && !m.unread(o):
			want.Scheduled++
		case j.state == delayed:
			if want.Delayed++; m.stopped(&j) {
				want.Stopped++
			}
		case j.state == available && (o < m.w.end || m.s.Order == ByKey && o < m.w.index.end) && m.blocked(i):
			want.Blocked++
		}
	}
	for _, c := range m.w.Claims() {
		for _, g := range c.Ranges {
			for o := g.First; o <= g.Last; o++ {
				gotClaims[o] = c.ID
			}
		}
	}
	c := m.w.Count(&m.s)
	keysKnown := m.s.Order != ByKey || m.w.index.end >= m.w.end
	if !maps.Equal(claims, gotClaims) || int(c.Claimed) != len(claims) || c.Delayed != want.Delayed || c.Scheduled != want.Scheduled || c.Stopped != want.Stopped || keysKnown && c.Blocked != want.Blocked {
		m.Fatalf("%+v with the claims %v, want %+v with %v", c, gotClaims, want, claims)
	}
}

func TestQueueFollowsTheNaiveModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &queueModel{T: t, w: New(&deliverystate.State{})}
		m.s = Settings{LockMs: 100, MaxDeliveries: int16(2 + m.n(4)), MaxRecords: int32(5 + m.n(30)), DeadLetters: m.n(1) == 0, MaxBackoffMs: 70}
		m.timed = m.n(2)
		m.configure()
		for keys := 1 + m.n(12); len(m.jobs) < 100; {
			if m.n(7) == 7 {
				m.jobs = append(m.jobs, job{absent: true})
			}
			b := Batch{First: ids.Offset(len(m.jobs)), Aborted: m.n(7) == 7}
			for range 1 + m.n(9) {
				j := job{absent: b.Aborted}
				if !b.Aborted {
					j.key, j.timestamp, j.header = uint64(m.n(keys)), int64(m.n(100)), max(-1, int64(m.n(2)*(m.n(20)*20-1)))
					j.spelled = m.n(3) == 3
				}
				m.jobs = append(m.jobs, j)
			}
			b.Last = ids.Offset(len(m.jobs) - 1)
			m.log = append(m.log, b)
		}
		steps := []func(){m.acquire, m.acknowledge, m.finishWrite, m.acknowledge, m.pass, m.acquire, m.finishWrite, m.acknowledge,
			m.claim, m.endClaim, m.finishWrite, m.archive, m.pass, m.failover, m.configure, m.operate, m.checkpoint, m.pause, m.retryAll, m.redrive}
		for range 300 {
			steps[m.n(len(steps)-1)]()
			m.compare()
		}
	})
}
