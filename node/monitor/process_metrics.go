package monitor

import (
	"io"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"
	"go.uber.org/zap"
)

// processMetrics holds the metrics that Prometheus' library collects.
type processMetrics struct {
	registry *prometheus.Registry
	log      *zap.Logger
}

func newProcessMetrics(log *zap.Logger, more ...prometheus.Collector) processMetrics {
	m := processMetrics{prometheus.NewRegistry(), log}
	m.registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	m.registry.MustRegister(more...)
	return m
}

// write writes the wanted metrics, and returns the names of all.
func (m processMetrics) write(out io.Writer, wants func(name string) bool) (names []string, err error) {
	families, err := m.registry.Gather()
	if err != nil {
		m.log.Warn("Some metrics of the process cannot be read", zap.Error(err))
	}
	for _, f := range families {
		if names = append(names, f.GetName()); !wants(f.GetName()) {
			continue
		}
		if _, err := expfmt.MetricFamilyToText(out, f); err != nil {
			return nil, err
		}
	}
	return names, nil
}
