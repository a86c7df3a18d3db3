package monitor

// quantiles are the quantiles that Kafka's histograms have, with the labels of the common rules for the JMX exporter.
var quantiles = []struct {
	label string
	q     float64
}{{"0.50", 0.5}, {"0.75", 0.75}, {"0.95", 0.95}, {"0.98", 0.98}, {"0.99", 0.99}, {"0.999", 0.999}}

// distribution describes measurements. As in Kafka, count, sum and max cover the time since the start.
type distribution struct {
	count, sum, max float64
	quantile        func(q float64) float64
}

// histogram adds a histogram of Kafka. /metrics shows its quantiles and its count.
func (p *Page) histogram(domain, bean, name string, d distribution, labels ...Label) {
	if p.beans != nil {
		p.beans.histogram(p.beans.bean(domain, bean, name, labels), d)
		return
	}
	for _, q := range quantiles {
		p.Gauge(domain, bean, name, d.quantile(q.q), append(labels, Label{"quantile", q.label})...)
	}
	p.count(domain, bean, name, d.count, labels...)
}
