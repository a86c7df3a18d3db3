package monitor

import (
	"math"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// LimitPartitions returns a source with the metrics of the given ones. While the cluster has more partitions than the
// limit, series lose the label partition, and those that then have the same labels are added up. All brokers count the
// same partitions, so a query never meets both kinds of series for long.
func LimitPartitions(limit int, partitions func() int, sources ...Source) []Source {
	acts := func(p *Page) bool { return once(p, "limit", func() bool { return partitions() > limit }) }
	list := []Source{func(p *Page) {
		p.Own("gregor_metrics_partitions_limited", "1 if the cluster has more partitions than gregor.metrics.partitions.max, so that series by topic replace those by partition.", flag(acts(p)))
	}}
	for _, source := range sources {
		list = append(list, func(p *Page) {
			if !acts(p) {
				source(p)
				return
			}
			sums := &topicSums{index: map[string]int{}}
			p.sums = sums
			source(p)
			p.sums = nil
			for _, s := range sums.series {
				if !math.IsNaN(s.value) {
					p.put(s.name, s.help, s.kind, s.value, s.labels)
				}
			}
		})
	}
	return list
}

// unknown records that a partition has no series of a metric. A sum for its topic would be too low, so it is left out.
func (p *Page) unknown(name string, labels []Label) {
	if p.sums != nil {
		p.put(name, "", prometheus.GaugeValue, math.NaN(), labels)
	}
}

// withoutSum are the metrics of partitions whose sum would mislead.
var withoutSum = map[string]bool{"kafka_topic_partition_leader": true, "kafka_topic_partition_leader_is_preferred": true}

// topicSums combines the series of the partitions of each topic.
type topicSums struct {
	series []summedSeries
	index  map[string]int // by the name and the labels
	key    []byte
}

type summedSeries struct {
	name, help string
	kind       prometheus.ValueType
	value      float64
	labels     []Label
}

// add takes a series if it has the label partition, and reports whether it has. Of ages it keeps the largest, and of
// timestamps the earliest.
func (t *topicSums) add(name, help string, kind prometheus.ValueType, value float64, labels []Label) bool {
	at := slices.IndexFunc(labels, func(l Label) bool { return l.Name == "partition" })
	if at < 0 || withoutSum[name] {
		return at >= 0
	}
	t.key = append(t.key[:0], name...)
	for i, l := range labels {
		if i != at {
			t.key = append(append(t.key, 0), l.Value...)
		}
	}
	i, ok := t.index[string(t.key)]
	switch {
	case !ok:
		t.index[string(t.key)] = len(t.series)
		t.series = append(t.series, summedSeries{name, help, kind, value, slices.Concat(labels[:at], labels[at+1:])})
	case strings.HasSuffix(name, "_timestamp_seconds"):
		t.series[i].value = min(t.series[i].value, value)
	case strings.HasSuffix(name, "_seconds"):
		t.series[i].value = max(t.series[i].value, value)
	default:
		t.series[i].value += value
	}
	return true
}
