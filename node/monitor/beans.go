package monitor

import (
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/node/jmx"
)

// beanWriter turns what sources add to a Page into the attributes of Kafka's beans.
//
// Kafka has two kinds of beans. Those of Yammer's library have the keys type and name, and attributes such as Value and
// Count. Those of Kafka's own library have a type with dashes, and one attribute for each metric.
type beanWriter struct {
	sink  jmx.Sink
	rates *rates
	keys  []jmx.Key // reused for each bean
}

func hasAttributePerMetric(beanType string) bool { return strings.Contains(beanType, "-") }

// onlyProcessor is the key of the beans that Kafka has for each network thread. gregor has no such threads, so one bean
// has the values of all connections.
var onlyProcessor = jmx.Key{Name: "networkProcessor", Value: "0"}

// bean returns the name of a bean, which is valid until the next call. It differs from the labels on /metrics where the
// common rules of the JMX exporter change or drop a key.
func (w *beanWriter) bean(domain, beanType, name string, labels []Label) jmx.Bean {
	w.keys = append(w.keys[:0], jmx.Key{Name: "type", Value: beanType})
	if !hasAttributePerMetric(beanType) {
		w.keys = append(w.keys, jmx.Key{Name: "name", Value: name})
	}
	for _, l := range labels {
		switch l.Name {
		case "ack_type":
			l.Name = "ackType"
		case "feature_name":
			l = Label{"featureName", camelCase(l.Value)}
		case "directory":
			l = Label{"logDirectory", strconv.Quote(l.Value)}
		}
		w.keys = append(w.keys, jmx.Key(l))
	}
	switch beanType {
	case "socket-server-metrics", "Processor":
		w.keys = append(w.keys, onlyProcessor)
	case "ReplicaFetcherManager":
		w.keys = append(w.keys, jmx.Key{Name: "clientId", Value: "Replica"})
	}
	return jmx.Bean{Domain: domain, Keys: w.keys}
}

// camelCase turns metadata.version into metadataVersion.
func camelCase(feature string) string {
	words := strings.FieldsFunc(feature, func(c rune) bool { return c == '.' })
	for i := 1; i < len(words); i++ {
		words[i] = strings.ToUpper(words[i][:1]) + words[i][1:]
	}
	return strings.Join(words, "")
}

// add adds a gauge, or a counter with its rates.
func (w *beanWriter) add(a beanAttribute, v jmx.Value, labels []Label) {
	b, isCounter := w.bean(a.domain, a.bean, a.name, labels), a.kind == prometheus.CounterValue
	switch {
	case hasAttributePerMetric(a.bean):
		v.IsDouble = isCounter || strings.HasSuffix(a.name, "-rate") || a.name == "connection-count" ||
			strings.HasSuffix(a.name, "-avg") || strings.HasSuffix(a.name, "-max")
		w.sink(b, a.name, v)
		if isCounter {
			stem := strings.TrimSuffix(strings.TrimSuffix(a.name, "-total"), "-count")
			w.double(b, stem+"-rate", w.rates.update(b, a.name, v.Number).averages[0])
		}
	case isCounter:
		w.meter(b, v.Number, 1)
	default:
		v.IsDouble = strings.HasSuffix(a.name, "IdlePercent") || strings.HasSuffix(a.name, "IdleRatio")
		w.sink(b, "Value", v)
	}
}

func (w *beanWriter) double(b jmx.Bean, attribute string, value float64) {
	w.sink(b, attribute, jmx.Value{Number: value, IsDouble: true})
}

// meter adds a count, and its rates for a unit of time in seconds.
func (w *beanWriter) meter(b jmx.Bean, count, unit float64) {
	m := w.rates.update(b, "", count)
	w.sink(b, "Count", jmx.Value{Number: count})
	w.double(b, "MeanRate", m.mean()*unit)
	for i, period := range ratePeriods {
		w.double(b, period.attribute, m.averages[i]*unit)
	}
}

func (w *beanWriter) histogram(b jmx.Bean, d distribution) {
	w.sink(b, "Count", jmx.Value{Number: d.count})
	w.double(b, "Mean", d.sum/max(d.count, 1))
	w.double(b, "Max", d.max)
	for _, q := range quantiles {
		w.double(b, strings.TrimPrefix(q.label, "0.")+"thPercentile", d.quantile(q.q))
	}
}
