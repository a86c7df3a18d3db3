package monitor

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/node/jmx"
)

// Page collects the metrics of one request. The arguments of its methods are the names of Kafka's JMX beans and
// attributes:
//
//	Gauge("kafka.server", "ReplicaManager", "LeaderCount", …)     kafka.server:type=ReplicaManager,name=LeaderCount
//	Counter("kafka.server", "ReplicaManager", "IsrShrinksPerSec") … its Count: …_isrshrinks_total
//	Gauge("kafka.server", "raft-metrics", "current-leader", …)    attribute current-leader of kafka.server:type=raft-metrics
type Page struct {
	ctx       context.Context // ends when the client has left
	text      *familyWriter   // nil on the page of the JMX exporter
	beans     *beanWriter     // nil on /metrics
	beanNames map[beanAttribute]nameAndHelp
	results   map[string]any // see once
	sums      *topicSums     // not nil while series of partitions are combined
}

type beanAttribute struct {
	domain, bean, name string
	kind               prometheus.ValueType
}

type nameAndHelp struct{ name, help string }

// Label is one label of a metric.
type Label struct{ Name, Value string }

// Gauge adds a value that can increase and decrease.
func (p *Page) Gauge(domain, bean, name string, value float64, labels ...Label) {
	p.putBean(beanAttribute{domain, bean, name, prometheus.GaugeValue}, value, labels)
}

// Counter adds a value that never decreases.
func (p *Page) Counter(domain, bean, name string, value float64, labels ...Label) {
	p.putBean(beanAttribute{domain, bean, name, prometheus.CounterValue}, value, labels)
}

// textGauge adds an attribute whose value is a text. On /metrics it has the value 1, and the text is its label.
func (p *Page) textGauge(domain, bean, name, text string) {
	if p.beans != nil {
		p.beans.add(beanAttribute{domain, bean, name, prometheus.GaugeValue}, jmx.Value{Text: text}, nil)
		return
	}
	p.Gauge(domain, bean, name, 1, Label{toUnderscore.Replace(name), text})
}

// Own adds a gauge that Kafka does not have. The argument name is the complete name of the metric.
func (p *Page) Own(name, help string, value float64, labels ...Label) {
	p.put(name, help, prometheus.GaugeValue, value, labels)
}

// putBean computes the name of a metric once per request, because it may have a series for each partition.
func (p *Page) putBean(a beanAttribute, value float64, labels []Label) {
	if p.beans != nil {
		p.beans.add(a, jmx.Value{Number: value}, labels)
		return
	}
	n, ok := p.beanNames[a]
	if !ok {
		n.name = MetricName(a.domain, a.bean, a.name)
		if a.kind == prometheus.CounterValue {
			n.name = counterName(a.domain, a.bean, a.name)
		}
		n.help = meanings[n.name] + " JMX: " + beanText(a.domain, a.bean, a.name)
		p.beanNames[a] = n
	}
	p.put(n.name, n.help, a.kind, value, labels)
}

// count adds the number of values of a histogram whose quantiles have the given name.
func (p *Page) count(domain, bean, name string, value float64, labels ...Label) {
	help := "Number of measurements of " + name + " since the start. JMX: Count of " + beanText(domain, bean, name)
	p.put(MetricName(domain, bean, name+"_count"), help, prometheus.GaugeValue, value, labels)
}

// beanText returns the name of Kafka's JMX bean.
func beanText(domain, bean, name string) string {
	if hasAttributePerMetric(bean) {
		return name + " of " + domain + ":type=" + bean
	}
	return domain + ":type=" + bean + ",name=" + name
}

func (p *Page) put(name, help string, kind prometheus.ValueType, value float64, labels []Label) {
	if !p.wants(name) || p.sums != nil && p.sums.add(name, help, kind, value, labels) {
		return
	}
	p.text.add(name, help, kind, value, labels)
}

// wants reports whether this call of the source must add the series of a metric. A source may ask
// before it computes an expensive value.
func (p *Page) wants(name string) bool { return p.text != nil && !p.ended() && p.text.accepts(name) }

// ended reports whether the client has left.
func (p *Page) ended() bool { return p.text != nil && p.text.err != nil || p.ctx.Err() != nil }

// once returns the result of compute, which it calls only once per request for each key.
func once[T any](p *Page, key string, compute func() T) T {
	if _, ok := p.results[key]; !ok {
		p.results[key] = compute()
	}
	return p.results[key].(T)
}

// printable returns v as a valid label value. Group names can contain bytes that are not UTF-8. With
// such a value, Prometheus would refuse all metrics.
func printable(v string) string {
	if utf8.ValidString(v) {
		return v
	}
	var b strings.Builder
	for len(v) > 0 {
		r, n := utf8.DecodeRuneInString(v)
		if r == utf8.RuneError && n == 1 {
			fmt.Fprintf(&b, `\x%02x`, v[0])
		} else {
			b.WriteString(v[:n])
		}
		v = v[n:]
	}
	return b.String()
}

// typesWithoutDashes has the bean types from which the common rules for the JMX exporter remove the
// dashes. In all other types, the rules replace dashes by underscores.
var typesWithoutDashes = map[string]string{"raft-metrics": "raftmetrics", "raft-channel-metrics": "raftchannelmetrics", "broker-metadata-metrics": "brokermetadatametrics"}

var toUnderscore = strings.NewReplacer("-", "_", ".", "_")

// MetricName returns the name that the common rules for the JMX exporter give to an attribute of a
// bean.
func MetricName(domain, bean, name string) string {
	b, ok := typesWithoutDashes[bean]
	if !ok {
		b = toUnderscore.Replace(bean)
	}
	if stem, ok := strings.CutSuffix(name, "Percent"); ok {
		name = stem + "_percent"
	}
	return strings.ToLower(toUnderscore.Replace(domain) + "_" + b + "_" + toUnderscore.Replace(name))
}

// counterName returns the name of a counter. The ending PerSec of Kafka's name is replaced by _total.
func counterName(domain, bean, name string) string {
	n := strings.TrimSuffix(MetricName(domain, bean, strings.TrimSuffix(name, "PerSec")), "_total")
	return n + "_total"
}
