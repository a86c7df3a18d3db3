package monitor

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/internal/fallback"
	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// Connections returns the numbers of connections of each listener. Kafka's metrics also have the label networkProcessor.
func Connections(servers ...*conn.Server) Source {
	return func(p *Page) {
		for _, s := range servers {
			for listener, n := range s.Connections() {
				p.Gauge("kafka.server", "socket-server-metrics", "connection-count", float64(n.Open), Label{"listener", listener})
				p.Counter("kafka.server", "socket-server-metrics", "connection-creation-total", float64(n.Accepted), Label{"listener", listener})
			}
		}
	}
}

// busyTimes are the CPU time of the process and the time of the node's request handlers, until a moment.
type busyTimes struct {
	at            time.Time
	cpu, handlers time.Duration
}

func measureBusyTimes(servers []*conn.Server) busyTimes {
	t := busyTimes{at: time.Now(), cpu: cpuTime()}
	for _, s := range servers {
		byKey, followers := s.Requests()
		micros := followers.Sums[conn.LocalTime]
		for _, r := range byKey {
			micros += r.Sums[conn.LocalTime]
		}
		t.handlers += time.Duration(micros) * time.Microsecond
	}
	return t
}

// Idle returns Kafka's two measures of spare capacity. gregor has no pools of threads, so both compare the busy time
// with the CPU time that the process may use. They cover the same period as the quantiles of requests.
func Idle(servers ...*conn.Server) Source {
	older := measureBusyTimes(servers)
	newer, last := older, older
	var idleTime time.Duration // from the start until last
	return func(p *Page) {
		now := measureBusyTimes(servers)
		if now.at.Sub(newer.at) >= recentTime {
			older, newer = newer, now
		}
		available := float64(max(now.at.Sub(older.at), time.Millisecond)) * machine.Cores()
		idle := func(busy time.Duration) float64 { return max(0, 1-float64(busy)/available) }
		p.Gauge("kafka.network", "SocketServer", "NetworkProcessorAvgIdlePercent", idle(now.cpu-older.cpu))
		const domain, bean, name = "kafka.server", "KafkaRequestHandlerPool", "RequestHandlerAvgIdlePercent"
		if p.beans == nil {
			p.Gauge(domain, bean, name, idle(now.handlers-older.handlers))
			return
		}
		p.Gauge("kafka.network", "Processor", "IdlePercent", idle(now.cpu-older.cpu))
		// Kafka's bean counts the idle nanoseconds of one handler, and its rates are per nanosecond.
		idleTime += max(0, now.at.Sub(last.at)-time.Duration(float64(now.handlers-last.handlers)/machine.Cores()))
		last = now
		p.beans.meter(p.beans.bean(domain, bean, name, nil), float64(idleTime), time.Nanosecond.Seconds())
	}
}

// DiskIO adds the bytes that the process has read from and written to storage devices. Only Linux reports them (KIP-551).
func DiskIO(p *Page) {
	text, err := os.ReadFile("/proc/self/io")
	if errors.Is(err, os.ErrPermission) {
		fallback.Record("the metrics are missing the bytes of the disks", err, "Let the node read this file, and restart")
	}
	for line := range strings.Lines(string(text)) {
		field, value, _ := strings.Cut(line, ":")
		if n, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err == nil && (field == "read_bytes" || field == "write_bytes") {
			p.Gauge("kafka.server", "KafkaServer", "linux-disk-"+strings.ReplaceAll(field, "_", "-"), n)
		}
	}
}
