package monitor

import "github.com/prometheus/client_golang/prometheus"

// CallCounts calls f for each of gregor's own calls that one role of the node serves.
type CallCounts func(f func(call string, allowed, denied int64))

// Calls returns the sums of the roles' counts.
func Calls(roles ...CallCounts) Source {
	const help = "Calls of gregor's own that commands and other nodes have sent inside Kafka's requests, " +
		"by whether the client had the permissions."
	return func(p *Page) {
		sums := map[[2]Label]int64{}
		for _, each := range roles {
			each(func(call string, allowed, denied int64) {
				sums[[2]Label{{"call", call}, {"result", "allowed"}}] += allowed
				sums[[2]Label{{"call", call}, {"result", "denied"}}] += denied
			})
		}
		for labels, sum := range sums {
			p.put("gregor_calls_total", help, prometheus.CounterValue, float64(sum), labels[:])
		}
	}
}
