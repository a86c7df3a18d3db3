package monitor

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/broker/telemetry"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// clientMetricName matches the names of the metrics of Kafka's clients (KIP-714). Metrics with other
// names are not shown, because they could have the same names as metrics of the broker.
var clientMetricName = lazyregexp.New(`^org\.apache\.kafka\.[a-zA-Z0-9_.-]+$`)

// labelName matches names that Prometheus accepts as labels.
var labelName = lazyregexp.New(`^[a-zA-Z][a-zA-Z0-9_]*$`)

// ClientMetrics returns the metrics that clients have sent to this broker. They have the names that OpenTelemetry's
// exporter for Prometheus gives them, such as org_apache_kafka_producer_connection_creation_total.
func ClientMetrics(each func(func(id [16]byte, who telemetry.Client, series []telemetry.Series))) Source {
	return func(p *Page) {
		each(func(_ [16]byte, who telemetry.Client, series []telemetry.Series) {
			seen := map[string]bool{}
			for i := range series {
				if clientMetricName.MatchString(series[i].Name) {
					p.clientMetric(who, &series[i], seen)
				}
			}
		})
	}
}

// LostClientMetrics returns the number of messages with metrics of clients that could not be sent to
// gregor.client.metrics.otlp.url. The forwarder may be nil.
func LostClientMetrics(f *telemetry.Forwarder) Source {
	return func(p *Page) {
		if f != nil {
			p.Own("gregor_client_metrics_lost_messages", "Messages with metrics of clients that did not reach gregor.client.metrics.otlp.url since the start: too many waited, the retries ended, or the collector refused them. It needs that key.", float64(f.Lost.Load()))
			p.Own("gregor_client_metrics_rejected_points", "Data points that the receiver for OTLP has rejected in messages that it has accepted, since the start. It needs gregor.client.metrics.otlp.url.", float64(f.Rejected.Load()))
		}
	}
}

// clientMetric adds one metric of a client. It does nothing if the page already has a metric with the
// same name and labels.
func (p *Page) clientMetric(who telemetry.Client, s *telemetry.Series, seen map[string]bool) {
	name := toUnderscore.Replace(s.Name)
	if !p.wants(name) {
		return
	}
	labels := []Label{{"client_id", who["client_id"]}, {"client_instance_id", who["client_instance_id"]}}
	for _, a := range s.Attributes {
		label := toUnderscore.Replace(a[0])
		if labelName.MatchString(label) && !slices.ContainsFunc(labels, func(l Label) bool { return l.Name == label }) {
			labels = append(labels, Label{label, a[1]})
		}
	}
	if key := string(appendLabels([]byte(name), labels)); !seen[key] {
		seen[key] = true
		p.put(name, s.Name+" of clients.", prometheus.UntypedValue, s.Value, labels)
	}
}
