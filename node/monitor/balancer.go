package monitor

import "github.com/gregorbroker/gregor/controller/balancer"

// Balancer returns the metrics of the automatic balancer.
func Balancer(metrics func() balancer.Metrics) Source {
	return func(p *Page) {
		m, paused := metrics(), 0.0
		if m.Paused {
			paused = 1
		}
		p.Own("gregor_balancer_waiting_moves", "Moves that the active controller has planned and not yet started.", float64(m.Waiting))
		p.Own("gregor_balancer_running_moves", "Moves that the automatic balancer has started and that have not ended.", float64(m.Running))
		p.Own("gregor_balancer_blocked_partitions", "Partitions that must leave a dead or cordoned broker and cannot. The controller's log says why.", float64(m.Obstacles))
		p.Own("gregor_balancer_paused", "1 while the automatic balancer starts no move. The controller's log says why.", paused)
	}
}
