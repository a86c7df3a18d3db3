package monitor

import "github.com/prometheus/client_golang/prometheus"

// Authorizer returns the number of decisions about requests of clients. Apache Kafka has their rates per
// minute, in the beans kafka.server:type=plugins,config="authorizer.class.name".
func Authorizer(allowed, denied func() int64) Source {
	return func(p *Page) {
		for result, count := range map[string]func() int64{"allowed": allowed, "denied": denied} {
			p.put("gregor_authorizer_decisions_total", "Decisions of the authorizer about requests of clients and other nodes. It needs authorizer.class.name. The audit log names the denied requests.", prometheus.CounterValue, float64(count()), []Label{{"result", result}})
		}
	}
}
