package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
)

// Refusals returns the numbers of refusals. Each reason has a series from the start, so that rate() sees its first refusal.
func Refusals(servers ...*conn.Server) Source {
	return func(p *Page) {
		for _, reason := range refusal.Reasons() {
			var total int64
			for _, s := range servers {
				total += s.Refusals().Total(reason)
			}
			p.put("gregor_refusals_total", "Connections that the node has refused, delayed or closed, and requests that it has rejected, by the reason.",
				prometheus.CounterValue, float64(total), []Label{{"reason", reason.Name}})
		}
	}
}
