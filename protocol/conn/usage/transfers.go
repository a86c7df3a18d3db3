package usage

import (
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// transfer is what a connection has done with one topic in the running period.
type transfer struct {
	topic    string
	in, out  int64
	requests int64 // those that had records
	unkept   unkept
}

// unkept is the part of a transfer that the totals and the uses of the table lack so far.
type unkept struct {
	in, out       int64
	written, read time.Time
}

// Transferred counts the bytes of records that a client has sent to, or read from, one partition of a topic. Without
// bytes it is a read that has found no records.
func (m *Meter) Transferred(now time.Time, topic string, in, out int) {
	m.lockAt(now)
	defer m.mu.Unlock()
	if m.table == nil {
		return
	}
	t := m.transferOf(topic, in+out > 0)
	t.in += int64(in)
	t.out += int64(out)
	t.unkept.in += int64(in)
	t.unkept.out += int64(out)
	if in+out > 0 {
		t.requests++
	}
	if in > 0 {
		t.unkept.written = later(t.unkept.written, now)
	} else {
		t.unkept.read = later(t.unkept.read, now)
	}
}

// Replicated counts bytes of records that were sent to another broker.
func (m *Meter) Replicated(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replicated += int64(bytes)
}

// SetRack names the rack of the peer for the following bytes.
func (m *Meter) SetRack(rack Rack) {
	rack.Name = Shorten(rack.Name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if rack != m.rack {
		m.keep()
		m.rack = Rack{strings.Clone(rack.Name), rack.IsOfBroker}
	}
}

func (m *Meter) transferOf(topic string, hasRecords bool) *transfer {
	if t := m.topics[topic]; t != nil {
		return t
	}
	// Idle topics must not take all the room, because a report names only the topics in the map.
	if len(m.topics) < maxPerMeter || hasRecords && len(m.topics) < 2*maxPerMeter {
		if m.topics == nil {
			m.topics = map[string]*transfer{}
		}
		t := &transfer{topic: topic}
		m.topics[topic] = t
		return t
	}
	if n := len(m.further); n > 0 && m.further[n-1].topic == topic {
		return &m.further[n-1]
	}
	if len(m.further) == maxPerMeter {
		m.table.mu.Lock()
		m.flushFurtherLocked()
		m.table.mu.Unlock()
	}
	m.further = append(m.further, transfer{topic: topic})
	return &m.further[len(m.further)-1]
}

// keepAll brings the totals and the uses of the table up to date. It leaves the periods alone, whose rows cost more.
func keepAll(open []*Meter) {
	for _, m := range open {
		m.mu.Lock()
		m.keep()
		m.mu.Unlock()
	}
}

// keep adds the connection's bytes to the totals and the uses of the table. The caller holds the meter's lock.
func (m *Meter) keep() {
	if m.table != nil && (len(m.topics) > 0 || m.replicated > 0) {
		m.table.mu.Lock()
		defer m.table.mu.Unlock()
		m.keepLocked()
	}
}

// keepLocked is keep for a caller that holds the table's lock too.
func (m *Meter) keepLocked() {
	for _, t := range m.topics {
		m.keepTransferLocked(t)
	}
	m.flushFurtherLocked()
	m.table.racks.add(m.rack, RackBytes{Replicated: m.replicated})
	m.replicated = 0
}

func (m *Meter) keepTransferLocked(t *transfer) {
	u := t.unkept
	if u == (unkept{}) {
		return
	}
	t.unkept = unkept{}
	m.keepUseLocked(TopicUse{t.topic, m.row.User, m.row.ClientID, u.written, u.read})
	if u.in+u.out > 0 {
		m.table.users.add(validName(m.row.User), t.topic, u.in, u.out)
		m.table.racks.add(m.rack, RackBytes{Produced: u.in, Consumed: u.out})
	}
}

// flushTransfersLocked moves the transfers to the table. The caller holds both locks.
func (m *Meter) flushTransfersLocked() {
	m.keepLocked()
	for _, t := range m.topics {
		m.addToPeriodLocked(t)
	}
	m.topics, m.further = nil, nil
}

// flushFurtherLocked gives the period one row for all further topics, because it is expensive to sum many rows.
func (m *Meter) flushFurtherLocked() {
	sum := transfer{topic: Several}
	for i := range m.further {
		t := &m.further[i]
		m.keepTransferLocked(t)
		sum.in += t.in
		sum.out += t.out
		sum.requests += t.requests
	}
	m.addToPeriodLocked(&sum)
	m.further = m.further[:0]
}

func (m *Meter) addToPeriodLocked(t *transfer) {
	if t.requests == 0 || m.isOfBroker {
		return
	}
	if p := m.table.periodLocked(m.period); p != nil {
		row := Row{UsageKey: m.row.UsageKey, Software: m.row.Software}
		row.Topic = t.topic
		row.Counts = extensions.UsageCounts{extensions.BytesIn: t.in, extensions.BytesOut: t.out, extensions.Requests: t.requests}
		p.topics.add(&row)
	}
}
