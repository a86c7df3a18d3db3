package monitor

import (
	"math"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/node/jmx"
)

// The model is Yammer's meter, which updates its average every 5 s.
func TestRatesAgreeWithKafkasMeter(t *testing.T) {
	now := time.Unix(0, 0)
	r, count, want := newRates(now), 0.0, 100.0
	for _, perSecond := range []float64{100, 100, 0, 0, 700, 3} {
		for range 6 {
			now, count = now.Add(5*time.Second), count+5*perSecond
			want += (1 - math.Exp(-5.0/60)) * (perSecond - want)
		}
		r.beginScrape(now)
		m := r.update(jmx.Bean{}, "", count)
		if math.Abs(m.averages[0]-want) > 1e-6 || m.mean() != count/float64(now.Unix()) {
			t.Fatalf("after %d s: rate %v, want %v; mean %v", now.Unix(), m.averages[0], want, m.mean())
		}
	}
	r.beginScrape(now.Add(10 * time.Second))
	if got := r.update(jmx.Bean{}, "", 50).averages[0]; got != 5 {
		t.Errorf("a counter that began again has the rate %v", got)
	}
}
