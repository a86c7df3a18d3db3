package groups

import (
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/tools/console/web"
)

// Limits of a user's history, which takes at most about 3 MB.
const (
	maxSeries  = 500
	maxSamples = 240 // per series
	sampleLife = time.Hour
	// sampleInterval is a little shorter than refreshInterval, so that each refresh adds a sample.
	sampleInterval = 4 * time.Second
	// sparklineSamples is the number of samples in a row of a list.
	sparklineSamples = 36
)

// seriesKey names the lag of a group or queue in one topic, or in all for "".
type seriesKey struct{ group, topic string }

type sample struct {
	ms      int64 // since 1970
	records int64
	age     time.Duration // -1 if it is not known
}

// history has the lags that a user has seen. Nothing adds to it while the user does not look.
type history struct {
	mu     sync.Mutex
	series map[seriesKey][]sample // oldest first, and never empty
}

// add returns the samples of a series, with s as the last. It keeps s unless the previous sample is too recent.
func (h *history) add(key seriesKey, s sample) []sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.series == nil {
		h.series = map[seriesKey][]sample{}
	}
	kept, known := h.series[key]
	if !known && len(h.series) >= maxSeries {
		h.dropLeastRecent()
	}
	// A sample from after s means that the clock was set back, or that a concurrent request was faster.
	all := slices.DeleteFunc(slices.Clone(kept), func(old sample) bool { return s.ms-old.ms > sampleLife.Milliseconds() || old.ms >= s.ms })
	isDue := len(all) == 0 || s.ms-all[len(all)-1].ms >= sampleInterval.Milliseconds()
	if all = append(all, s); isDue {
		h.series[key] = slices.Clone(all[max(len(all)-maxSamples, 0):])
	}
	return all
}

func (h *history) dropLeastRecent() {
	var oldest seriesKey
	at := int64(-1)
	for key, samples := range h.series {
		if last := samples[len(samples)-1].ms; at < 0 || last < at {
			oldest, at = key, last
		}
	}
	delete(h.series, oldest)
}

// recordPoints returns the lag in records over time.
func (l *lag) recordPoints() (points []web.Point) {
	for _, s := range l.samples {
		points = append(points, web.Point{At: time.UnixMilli(s.ms), Value: float64(s.records)})
	}
	return points
}

// agePoints returns the lag in seconds over time; nothing if the present one is not known.
func (l *lag) agePoints() (points []web.Point) {
	for _, s := range l.samples {
		if s.age >= 0 && l.Age.Problem == "" {
			points = append(points, web.Point{At: time.UnixMilli(s.ms), Value: s.age.Seconds()})
		}
	}
	return points
}

func (l *lag) sparkPoints() []web.Point {
	points := l.recordPoints()
	return points[max(len(points)-sparklineSamples, 0):]
}
