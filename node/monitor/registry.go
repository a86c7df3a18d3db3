package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/broker/registry"
)

var registryResults = [...]string{registry.Succeeded: "ok", registry.NotFound: "not_found", registry.Denied: "denied", registry.Refused: "refused", registry.Failed: "failed"}

// Registry returns the metrics of the schema registry, and of the validation with its schemas.
func Registry(get func() registry.Stats) Source {
	return func(p *Page) {
		s := once(p, "registry", get)
		p.put("gregor_registry_refused_records_total", "Records in the batches that schema validation has refused. The log names the topic and the reason.", prometheus.CounterValue, float64(s.RefusedRecords), nil)
		if !s.Started {
			return
		}
		for result, n := range s.Requests {
			p.put("gregor_registry_requests_total", "Requests to this node's registry. Denied is HTTP 401 or 403; refused is another fault of the request, such as an incompatible schema; failed is HTTP 500.",
				prometheus.CounterValue, float64(n), []Label{{"result", registryResults[result]}})
		}
		readable := 0.0
		if s.Readable {
			readable = 1
		}
		p.Own("gregor_registry_topic_readable", "1 if this node has read _schemas to its end, and 0 if that has failed for 2 s. The log names the cause.", readable)
		p.Own("gregor_registry_subjects", "Subjects that have a live version, as far as this node has read them.", float64(s.Subjects))
		p.Own("gregor_registry_schemas", "Schema ids that have a live version, as far as this node has read them.", float64(s.Schemas))
	}
}
