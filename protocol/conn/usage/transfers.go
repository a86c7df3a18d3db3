package usage

import (
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// transfer is what a connection has done with one topic.
type transfer struct {
	topic         string
	in, out       int64
	requests      int64 // those that had records
	written, read time.Time
}

// Transferred counts the bytes of records that a request has sent to, or read from, one partition of a topic. Without
// bytes it is a read that has found no records.
func (m *Meter) Transferred(now time.Time, topic string, in, out int) {
	m.lockAt(now)
	defer m.mu.Unlock()
	if m.table == nil {
		return
	}
	t := m.transferOf(topic)
	t.in += int64(in)
	t.out += int64(out)
	if in+out > 0 {
		t.requests++
	}
	if in > 0 {
		t.written = later(t.written, now)
	} else {
		t.read = later(t.read, now)
	}
}

func (m *Meter) transferOf(topic string) *transfer {
	if t := m.topics[topic]; t != nil {
		return t
	}
	if len(m.topics) < maxPerMeter {
		if m.topics == nil {
			m.topics = map[string]*transfer{}
		}
		m.topics[topic] = &transfer{topic: topic}
		return m.topics[topic]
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

// flushTransfersLocked moves the transfers to the table. The caller holds both locks.
func (m *Meter) flushTransfersLocked() {
	for _, t := range m.topics {
		m.keepLocked(t)
		m.addToPeriodLocked(t)
	}
	m.flushFurtherLocked()
	m.topics, m.further = nil, nil
}

// flushFurtherLocked gives the period one row for all further topics, because it is expensive to sum many rows.
func (m *Meter) flushFurtherLocked() {
	sum := transfer{topic: Several}
	for i := range m.further {
		t := &m.further[i]
		m.keepLocked(t)
		sum.in += t.in
		sum.out += t.out
		sum.requests += t.requests
	}
	m.addToPeriodLocked(&sum)
	m.further = m.further[:0]
}

// keepLocked adds a transfer to what the table keeps for longer than a period.
func (m *Meter) keepLocked(t *transfer) {
	m.table.uses.add(&m.row.UsageKey, t)
}

func (m *Meter) addToPeriodLocked(t *transfer) {
	if p := m.table.periodLocked(m.period); p != nil && t.requests > 0 {
		row := Row{UsageKey: m.row.UsageKey, Software: m.row.Software}
		row.Topic = t.topic
		row.Counts = extensions.UsageCounts{extensions.BytesIn: t.in, extensions.BytesOut: t.out, extensions.Requests: t.requests}
		p.topics.add(&row)
	}
}
