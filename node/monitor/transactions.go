package monitor

import "time"

// Transactions returns the metrics of the transaction coordinator.
func Transactions(waitingMarkers func() (count int, longest time.Duration)) Source {
	return func(p *Page) {
		count, longest := waitingMarkers()
		p.Own("gregor_transaction_markers_waiting", "Markers of ended transactions that this coordinator has not written to their partitions yet.", float64(count))
		p.Own("gregor_transaction_marker_wait_max_seconds", "Time for which the oldest transaction marker has waited. Its producer and read_committed consumers wait too.", longest.Seconds())
	}
}
