package usage

import (
	"sync"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// maxPerMeter limits the topics, and the sets of committed partitions, that a meter distinguishes in one period.
const maxPerMeter = 256

// Meter counts for one connection. It is safe for concurrent use. The zero value reports to no table.
type Meter struct {
	mu         sync.Mutex
	table      *Table // nil if the connection is not counted
	period     int64  // the number of the period to which the counts belong
	periodEnd  time.Time
	row        Row
	hasID      bool
	family     string // of the client id; empty until it is needed
	isOfBroker bool   // the periods leave the connection out, but its bytes count in the totals
	rack       Rack
	replicated int64 // bytes that the totals lack so far
	topics     map[string]*transfer
	further    []transfer         // of the topics that do not fit into the map
	committed  map[uint64]int64   // see Committed
	named      extensions.Refusal // see NameRefusal
	// The time between these two is a part of a pause that is not counted yet. A pause can last for many periods.
	pausedFrom, pausedUntil time.Time
}

// Open begins to count a new connection. It must precede all other calls.
func (m *Meter) Open(t *Table, now time.Time, user, address string) {
	m.table, m.row.User, m.row.Address = t, user, address
	m.row.Counts[extensions.NewConnections] = 1
	m.beginPeriod(t.numberAt(now))
}

// ownUser is the user of a node's connections to itself, which have no login.
const ownUser = "gregor"

// OpenOwn is Open for a node's connection to itself. No report shows it, but it may write dead letters to a topic.
func (m *Meter) OpenOwn(t *Table, now time.Time) {
	m.Open(t, now, ownUser, "")
	m.isOfBroker = true
}

// Close moves the last counts to the table. Later counts are dropped.
func (m *Meter) Close(now time.Time) {
	m.lockAt(now)
	defer m.mu.Unlock()
	m.countPause(now)
	m.flush()
	m.table = nil
}

// SetUser names the user, also for the requests of the login. A broker keeps its name.
func (m *Meter) SetUser(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.isOfBroker {
		m.row.User = Shorten(name)
	}
}

// SetClientID names the client of the following requests. A proxy may use several ids on one connection.
func (m *Meter) SetClientID(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hasID {
		m.flush()
	}
	m.row.ClientID, m.hasID = Shorten(id), true
	m.family = ""
}

// SetSoftware names the client's library and its version.
func (m *Meter) SetSoftware(software string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.row.Software = Shorten(software)
}

// Names returns the names of the connection's client, as far as they are known.
func (m *Meter) Names() Key {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.row.UsageKey
}

// Request describes a request that has ended.
type Request struct {
	Key               apikey.Key
	BytesIn, BytesOut int
	Handler, Throttle time.Duration
	Latency           time.Duration // from the arrival of the request until its answer was sent
	Failed            bool
	ErrorCode         int16
	OfBroker          bool // the connection is no client's, and no report shows it any more
}

// Answered counts a request.
func (m *Meter) Answered(now time.Time, r Request) {
	m.lockAt(now)
	defer m.mu.Unlock()
	if r.OfBroker {
		m.isOfBroker = true
	}
	c := &m.row.Counts
	c[extensions.Requests]++
	c[extensions.BytesIn] += int64(r.BytesIn)
	c[extensions.BytesOut] += int64(r.BytesOut)
	c[extensions.HandlerNanos] += int64(r.Handler)
	if r.Throttle > 0 {
		m.countPause(now)
		m.pausedUntil = now.Add(max(r.Throttle, m.pausedUntil.Sub(now)))
	}
	if r.Failed {
		c[extensions.FailedRequests]++
		if refusal := (extensions.Refusal{Key: int16(r.Key), Code: r.ErrorCode}); FixOf(refusal) != "" {
			c[extensions.Refusals]++
			if m.named.Code == refusal.Code {
				refusal.Topic, refusal.Group = m.named.Topic, m.named.Group
			}
			m.row.Refusal = refusal
		}
	}
	if isWrite(r.Key) {
		c[extensions.Writes]++
		c[extensions.WriteNanos] += int64(r.Latency)
	}
	switch r.Key {
	case apikey.Produce:
		c[extensions.ProduceRequests]++
	case apikey.Metadata:
		c[extensions.MetadataRequests]++
	}
}

// NameRefusal stores the topic or the group that causes an error code.
// The name stays until another one replaces it, because several requests can be handled before the first is answered.
func (m *Meter) NameRefusal(code int16, topic, group string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.named = extensions.Refusal{Code: code, Topic: Shorten(topic), Group: Shorten(group)}
}

// isWrite reports whether the latency of a request counts. Fetches, joins and heartbeats wait on purpose.
func isWrite(key apikey.Key) bool {
	switch key {
	case apikey.Produce, apikey.OffsetCommit, apikey.TxnOffsetCommit, apikey.EndTxn, apikey.ShareAcknowledge:
		return true
	}
	return false
}

// Count counts one event.
func (m *Meter) Count(now time.Time, event extensions.UsageCounter) { m.Add(now, event, 1) }

// Add increases a counter.
func (m *Meter) Add(now time.Time, counter extensions.UsageCounter, n int) {
	m.lockAt(now)
	defer m.mu.Unlock()
	m.row.Counts[counter] += int64(n)
}

// Joined counts a new member of a group.
func (m *Meter) Joined(now time.Time, group string) {
	m.lockAt(now)
	defer m.mu.Unlock()
	m.row.Group = Shorten(group)
	m.row.Counts[extensions.NewMembers]++
}

// Committed counts a commit, given a hash of its group and partitions and the sum of its offsets. The difference to the
// last sum for that hash is the number of records that the consumer has processed in between.
func (m *Meter) Committed(now time.Time, group string, partitions uint64, offsets int64) {
	m.lockAt(now)
	defer m.mu.Unlock()
	m.row.Group = Shorten(group)
	m.row.Counts[extensions.Commits]++
	last, isKnown := m.committed[partitions]
	if isKnown && (offsets == last || offsets == last+1) {
		m.row.Counts[extensions.SmallCommits]++
	}
	if m.committed == nil {
		m.committed = map[uint64]int64{}
	}
	if isKnown || len(m.committed) < maxPerMeter {
		m.committed[partitions] = offsets
	}
}

// lockAt locks the meter, and ends its period if that is due. All busy connections end their periods at the same
// moment, so they do not queue for the table: a later request tries again.
func (m *Meter) lockAt(now time.Time) {
	m.mu.Lock()
	if m.table == nil || now.Before(m.periodEnd) {
		return
	}
	if now.Sub(m.periodEnd) >= Period/10 {
		m.table.mu.Lock()
	} else if !m.table.mu.TryLock() {
		return
	}
	defer m.table.mu.Unlock()
	for running := m.table.numberAt(now); m.period < running; {
		m.countPause(m.periodEnd)
		m.flushLocked()
		m.beginPeriod(max(m.period+1, running-KeptPeriods+1))
	}
}

func (m *Meter) beginPeriod(number int64) {
	m.period = number
	m.periodEnd = m.table.began.Add(time.Duration(m.period+1) * Period)
	m.pausedFrom, m.committed = m.periodEnd.Add(-Period), nil
}

// countPause counts the part of a pause that lies before a time.
func (m *Meter) countPause(before time.Time) {
	if before.After(m.pausedFrom) {
		paused := min(before.Sub(m.pausedFrom), m.pausedUntil.Sub(m.pausedFrom))
		m.row.Counts[extensions.ThrottleNanos] += int64(max(paused, 0))
		m.pausedFrom = before
	}
}

// collect moves the counts to the table, and returns a row that counts the open connection.
func (m *Meter) collect(now time.Time) (open Row, isCounted bool) {
	m.lockAt(now)
	defer m.mu.Unlock()
	m.countPause(now)
	m.flush()
	open = m.row
	open.Counts[extensions.OpenConnections] = 1
	return open, m.table != nil && !m.isOfBroker
}

// flush moves the counts to the table. The caller holds the meter's lock.
func (m *Meter) flush() {
	if m.table != nil {
		m.table.mu.Lock()
		defer m.table.mu.Unlock()
		m.flushLocked()
	}
}

// flushLocked is flush for a caller that holds the table's lock too.
func (m *Meter) flushLocked() {
	if p := m.table.periodLocked(m.period); p != nil && !m.isOfBroker && m.row.Counts != (extensions.UsageCounts{}) {
		p.clients.add(&m.row)
	}
	m.flushTransfersLocked()
	m.row.Counts = extensions.UsageCounts{}
	m.row.Refusal = extensions.Refusal{}
}
