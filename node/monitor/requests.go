package monitor

import (
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// requestPhases has the name of Kafka's metric for each phase of a request. Measured values are
// divided by `unit` to convert them to the unit of the metric.
var requestPhases = [conn.Phases]struct {
	name string
	unit float64
}{
	conn.QueueTime: {"RequestQueueTimeMs", 1000}, conn.LocalTime: {"LocalTimeMs", 1000}, conn.RemoteTime: {"RemoteTimeMs", 1000},
	conn.ThrottleTime: {"ThrottleTimeMs", 1000}, conn.ReplyTime: {"ResponseQueueTimeMs", 1000}, conn.SendTime: {"ResponseSendTimeMs", 1000},
	conn.TotalTime: {"TotalTimeMs", 1000}, conn.RequestSize: {"RequestBytes", 1},
}

// recentTime is the minimum time between two saved copies of the request statistics. Quantiles
// describe the requests since the older copy. If there is no older copy yet, they describe all
// requests since the start of the node.
const recentTime = time.Minute

// requestHistory has copies of the request statistics from two earlier times. The older copy is
// subtracted from the current statistics, so that quantiles describe only recent requests.
type requestHistory struct {
	mu           sync.Mutex
	older, newer map[string]*conn.RequestStats
	at           time.Time // time at which `newer` was stored
}

// before() returns older request statistics. To compute quantiles, these older statistics are
// subtracted from the current statistics.
func (h *requestHistory) before(now time.Time, all map[string]*conn.RequestStats) map[string]*conn.RequestStats {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.at.IsZero() {
		h.at = now
	}
	if now.Sub(h.at) >= recentTime {
		h.older, h.newer, h.at = h.newer, all, now
	}
	return h.older
}

// noRequests is never changed.
var noRequests conn.RequestStats

// Requests returns the metrics of the requests to the given servers, by API key.
func Requests(servers ...*conn.Server) Source {
	var history requestHistory
	return func(p *Page) {
		all := requestsByName(servers)
		for _, name := range []string{"Produce", "Fetch", "FetchConsumer", "FetchFollower"} {
			if p.beans != nil && all[name] == nil { // Kafka has their histograms from the start
				all[name] = &noRequests
			}
		}
		before := history.before(time.Now(), all)
		for name, s := range all {
			old := before[name]
			if old == nil {
				old = &noRequests
			}
			requestMetrics(p, name, s, old)
		}
	}
}

// requestsByName returns the request statistics by the names that Kafka's metrics use. Fetch requests
// of consumers and of followers have separate names.
func requestsByName(servers []*conn.Server) map[string]*conn.RequestStats {
	out := map[string]*conn.RequestStats{}
	add := func(name string, s *conn.RequestStats) {
		if out[name] == nil {
			out[name] = &conn.RequestStats{}
		}
		out[name].Add(s)
	}
	for _, server := range servers {
		byKey, followers := server.Requests()
		for key, s := range byKey {
			add(key.String(), s)
			if key.String() == "Fetch" {
				add("FetchConsumer", s)
			}
		}
		if followers.Requests > 0 {
			add("Fetch", followers)
			add("FetchFollower", followers)
		}
	}
	return out
}

func requestMetrics(p *Page, request string, s, before *conn.RequestStats) {
	const domain, bean = "kafka.network", "RequestMetrics"
	label := Label{"request", request}
	if p.beans == nil {
		p.Counter(domain, bean, "RequestsPerSec", float64(s.Requests), label)
	}
	for version, n := range s.ByVersion {
		if p.beans != nil && n > 0 {
			p.Counter(domain, bean, "RequestsPerSec", float64(n), label, Label{"version", strconv.Itoa(version)})
		}
	}
	p.Counter(domain, bean, "ErrorsPerSec", float64(s.Requests-min(s.Failed, s.Requests)), label, Label{"error", "NONE"})
	for code, n := range s.Errors {
		name := "UNKNOWN_SERVER_ERROR"
		if e := kerr.TypedErrorForCode(code); e != nil {
			name = e.Message
		}
		p.Counter(domain, bean, "ErrorsPerSec", float64(n), label, Label{"error", name})
	}
	for phase, x := range requestPhases {
		quantile := func(q float64) float64 {
			return float64(requestQuantile(s, before, conn.Phase(phase), q)) / x.unit
		}
		largest := float64(requestQuantile(s, &noRequests, conn.Phase(phase), 1)) / x.unit
		d := distribution{float64(s.Requests), float64(s.Sums[phase]) / x.unit, largest, quantile}
		p.histogram(domain, bean, x.name, d, label)
		if conn.Phase(phase) != conn.RequestSize {
			p.put("gregor_request_seconds_total", "Time of requests, by the phase.", prometheus.CounterValue, float64(s.Sums[phase])/1e6, []Label{label, {"phase", x.name}})
		}
	}
	p.put("gregor_request_bytes_total", "Bytes of requests.", prometheus.CounterValue, float64(s.Sums[conn.RequestSize]), []Label{label})
}

// requestQuantile returns the quantile q (0 to 1) of a phase. Requests that are already counted in the
// older statistics `before` are left out. The result is the upper bound of a bucket, so it is at most
// 25 % too high.
func requestQuantile(s, before *conn.RequestStats, phase conn.Phase, q float64) uint64 {
	rank, seen := uint64(math.Ceil(q*float64(s.Requests-before.Requests))), uint64(0)
	for i, n := range s.Buckets[phase] {
		if seen += n - min(before.Buckets[phase][i], n); seen >= rank && rank > 0 {
			return conn.BucketEnd(i)
		}
	}
	return 0
}
