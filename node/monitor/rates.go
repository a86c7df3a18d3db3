package monitor

import (
	"maps"
	"math"
	"time"

	"github.com/gregorbroker/gregor/node/jmx"
)

// ratePeriods are the periods of the moving averages of a meter.
var ratePeriods = [...]struct {
	attribute string
	seconds   float64
}{{"OneMinuteRate", 60}, {"FiveMinuteRate", 300}, {"FifteenMinuteRate", 900}}

// rates computes the rates of counters from their values at each scrape, so that they need no work in between. Kafka
// updates its averages every 5 s. The results differ only if the load changes between two scrapes.
type rates struct {
	previous, now time.Time // of the last two scrapes, or the start of the node
	meters        map[string]*meter
	key           []byte
}

// meter is a counter with its exponentially weighted moving averages, per second.
type meter struct {
	began, at time.Time // when the count was last known to be 0, and when it was read
	count     float64
	averages  [len(ratePeriods)]float64
}

func newRates(start time.Time) *rates { return &rates{now: start, meters: map[string]*meter{}} }

// beginScrape forgets the counters that the last scrape did not have.
func (r *rates) beginScrape(now time.Time) {
	maps.DeleteFunc(r.meters, func(_ string, m *meter) bool { return !m.at.Equal(r.now) })
	r.previous, r.now = r.now, now
}

func (r *rates) update(b jmx.Bean, attribute string, count float64) *meter {
	r.key = append(r.key[:0], attribute...)
	for _, k := range b.Keys {
		r.key = append(append(r.key, 0), k.Value...)
	}
	m := r.meters[string(r.key)]
	isNew := m == nil || count < m.count // the counters of a topic that was created again begin at 0
	if isNew {
		m = &meter{began: r.previous, at: r.previous}
		r.meters[string(r.key)] = m
	}
	seconds := max(r.now.Sub(m.at), time.Millisecond).Seconds()
	for i, period := range ratePeriods {
		weight := -math.Expm1(-seconds / period.seconds)
		if isNew {
			weight = 1
		}
		m.averages[i] += weight * ((count-m.count)/seconds - m.averages[i])
	}
	m.at, m.count = r.now, count
	return m
}

func (m *meter) mean() float64 { return m.count / max(m.at.Sub(m.began), time.Millisecond).Seconds() }
