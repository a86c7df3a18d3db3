package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/internal/workstate"
)

// Background returns the metrics of a broker's background work on logs, except for compaction and tiered storage.
func Background(get func() replica.BackgroundStatus) Source {
	return func(p *Page) {
		s := get()
		p.work("retention", s.Retention)
		p.work("flush", s.Flushes)
		p.work("checkpoint", s.Checkpoints)
		p.work("scrub", s.Scrubbing)
		p.work("repair", s.Repairs)
		p.work("move", s.Moves)
	}
}

func (p *Page) work(name string, s workstate.Status) {
	labels := []Label{{"work", name}}
	p.put("gregor_background_failures_total", "Attempts of background work that have failed.",
		prometheus.CounterValue, float64(s.Failures), labels)
	p.Own("gregor_background_overdue_seconds", "Time for which background work has been due and unfinished.",
		s.Overdue.Seconds(), labels...)
}

// Compaction returns Kafka's metrics of the log cleaner. Like Kafka's, they are whole numbers.
func Compaction(m *replica.Manager) Source {
	return func(p *Page) {
		s, sinceSearchMs, ok := m.Compaction()
		if !ok {
			return
		}
		gauge := func(bean, name string, value int64, labels ...Label) {
			p.Gauge("kafka.log", bean, name, float64(value), labels...)
		}
		gauge("LogCleaner", "DeadThreadCount", 0)
		gauge("LogCleaner", "cleaner-recopy-percent", 100*s.Last.BytesWritten/max(s.Last.BytesRead, 1))
		gauge("LogCleaner", "max-buffer-utilization-percent", int64(100*s.Last.MapUse))
		gauge("LogCleaner", "max-clean-time-secs", int64(s.LastTime.Seconds()))
		gauge("LogCleaner", "max-compaction-delay-secs", s.DelayMs/1000)
		gauge("LogCleanerManager", "max-dirty-percent", int64(100*s.DirtyRatio))
		gauge("LogCleanerManager", "time-since-last-run-ms", sinceSearchMs)
		for _, d := range m.Disks().OnlineDirs() {
			failed, dir := s.Uncleanable[d], Label{"directory", d.Path}
			gauge("LogCleanerManager", "uncleanable-partitions-count", int64(failed.Logs), dir)
			gauge("LogCleanerManager", "uncleanable-bytes", failed.DirtyBytes, dir)
		}
	}
}
