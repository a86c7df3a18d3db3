// Package usage counts what the clients of a broker do, for gregor top, gregor doctor and the metrics.
//
// Each connection counts in its own Meter, so requests share no lock. A meter moves its counts to the broker's Table once
// per period, when its connection ends, and before a report. The package starts no goroutine and reads no clock.
//
// Beside the periods, a Table has the Totals of bytes since the start, and the uses of topics that nobody has taken yet.
//
// The memory of a Table is limited. If clients use more names than a period has rows, the smallest rows are summed under
// names such as "producer-*". The totals stay exact, and the largest clients keep their names.
//
// The lock of a Meter is taken before that of the Table.
package usage

import (
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// A Table stores the running period and the complete ones before it.
const (
	Period      = 10 * time.Second
	KeptPeriods = 4
)

// Table is the usage of one broker. It is safe for concurrent use.
type Table struct {
	began time.Time

	mu      sync.Mutex
	periods [KeptPeriods]period // by number modulo KeptPeriods
	uses    topicUses
	users   userTotals
	racks   rackTotals
}

type period struct {
	number          int64
	clients, topics boundedRows
}

// NewTable returns a table whose first period begins now.
func NewTable(now time.Time) *Table {
	return &Table{began: now, uses: topicUses{}, users: userTotals{index: map[userKey]int{}}, racks: rackTotals{}}
}

func (t *Table) numberAt(now time.Time) int64 { return int64(max(now.Sub(t.began), 0) / Period) }

// periodLocked returns nil if a later period has replaced the wanted one.
func (t *Table) periodLocked(number int64) *period {
	p := &t.periods[number%KeptPeriods]
	switch {
	case p.number > number:
		return nil
	case p.number < number:
		*p = period{number: number}
	}
	return p
}

// Report returns the running period, and then the earlier ones. `open` are the meters of the open connections.
func (t *Table) Report(now time.Time, open []*Meter, wanted extensions.UsageRequest) (out []extensions.UsagePeriod) {
	var connections boundedRows
	for _, m := range open {
		if row, isCounted := m.collect(now); isCounted && !wanted.Topics {
			connections.add(&row)
		}
	}
	running := t.numberAt(now)
	for age := range min(int64(max(wanted.Periods, 1)), KeptPeriods, running+1) {
		out = append(out, extensions.UsagePeriod{Ms: Period.Milliseconds(), Rows: t.rowsOf(running-age, wanted.Topics)})
	}
	out[0].Ms = (now.Sub(t.began) % Period).Milliseconds()
	out[0].Rows = append(out[0].Rows, connections.rows...)
	return out
}

func (t *Table) rowsOf(number int64, topics bool) []Row {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch p := t.periodLocked(number); {
	case p == nil:
		return nil
	case topics:
		return slices.Clone(p.topics.rows)
	default:
		return slices.Clone(p.clients.rows)
	}
}
