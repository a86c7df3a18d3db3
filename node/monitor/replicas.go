package monitor

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// logsTimeout limits the wait for logs whose disk is slow.
const logsTimeout = 2 * time.Second

const busiestFetcherHelp = "Share of its recent time in which the busiest fetcher of this broker has received and " +
	"stored records, from 0 to 1. The leader needs about as long, so a fetcher is near its limit from 0.4 on."

// Replicas returns the metrics of partitions and logs. It does not open logs.
func Replicas(m *replica.Manager) Source {
	return func(p *Page) {
		var n tally
		all := once(p, "replicas", func() []replica.Stats {
			ctx, cancel := context.WithTimeout(p.ctx, logsTimeout)
			defer cancel()
			return m.Stats(ctx)
		})
		for i := range all {
			s, labels := &all[i], partitionLabels(all[i].TP)
			n.count(s)
			p.Gauge("kafka.cluster", "Partition", "UnderReplicated", flag(s.UnderReplicated()), labels...)
			p.Gauge("kafka.cluster", "Partition", "UnderMinIsr", flag(s.UnderMinISR()), labels...)
			p.Gauge("kafka.cluster", "Partition", "AtMinIsr", flag(s.AtMinISR()), labels...)
			p.Gauge("kafka.cluster", "Partition", "ReplicasCount", flag(s.Leads)*float64(s.Replicas), labels...)
			p.Gauge("kafka.cluster", "Partition", "InSyncReplicasCount", flag(s.Leads)*float64(s.ISR), labels...)
			logMetrics(p, s, labels)
		}
		p.Gauge("kafka.log", "LogManager", "OfflineLogDirectoryCount", float64(m.Disks().OfflineDirs()))
		n.print(p)
		p.Own("gregor_log_directories_full", "Log directories that have no space for the records of clients.", float64(m.Disks().FullDirs()))
		syncs(p, m.Disks().All())
		losses(p, m.Losses())
		delays(p, m)
		c := m.Replication()
		p.Own("gregor_replica_failing_fetchers", "Fetchers of this broker that cannot reach their leader.", float64(c.FailingFetchers.Load()))
		p.Own("gregor_replica_busiest_fetcher_ratio", busiestFetcherHelp, m.BusiestFetcher())
		p.Counter("kafka.server", "ReplicaManager", "IsrShrinksPerSec", float64(c.ISRShrinks.Load()))
		p.Counter("kafka.server", "ReplicaManager", "IsrExpandsPerSec", float64(c.ISRExpands.Load()))
		p.Counter("kafka.server", "ReplicaManager", "FailedIsrUpdatesPerSec", float64(c.ISRFailures.Load()))
	}
}

func delays(p *Page, m *replica.Manager) {
	const delayHelp = "Time for which recent writes of this leader have waited for a follower, or for its own disk."
	for id, ms := range m.Delays.ByBroker() {
		p.Own("gregor_replica_write_delay_seconds", delayHelp, float64(ms)/1000, Label{"broker", fmt.Sprint(id)})
	}
	for i, d := range m.Delays.Results().Probes {
		const help = "Median of the last eight samples of a probe by which slow brokers are found, at least 1 ms; 0 without samples."
		p.Own("gregor_broker_probe_seconds", help, float64(d.Ms)/1000, Label{"probe", extensions.Probe(i).String()})
	}
	impaired := func(cause string, is bool) {
		const help = "1 while the controller finds this fault in the broker, also if it only reports the broker as slow."
		p.Own("gregor_broker_impaired", help, flag(is), Label{"cause", cause})
	}
	own := m.Impairments.Own()
	impaired("connections", own.LacksLinks())
	impaired("stalls", own.Stalls)
	for _, part := range []extensions.SlowPart{extensions.SlowLink, extensions.SlowDisk, extensions.SlowProcess} {
		impaired("slow_"+string(part), m.Impairments.OwnSlowness().Part == part)
	}
}

func logMetrics(p *Page, s *replica.Stats, labels []Label) {
	if !s.HasSize {
		return
	}
	p.Gauge("kafka.log", "Log", "Size", float64(s.Bytes), labels...)
	p.Gauge("kafka.log", "Log", "LogStartOffset", float64(s.Start), labels...)
	p.Gauge("kafka.log", "Log", "NumLogSegments", float64(s.Segments), labels...)
	if s.Leads {
		p.Own("kafka_topic_partition_oldest_offset", "First offset of a partition.", float64(s.Start), labels...)
	}
	if s.Leads && s.HasHighWatermark {
		p.Own("kafka_topic_partition_current_offset", "High watermark of a partition. After a crash it is missing until the log is opened.", float64(s.HighWatermark), labels...)
	}
	if !s.Opened {
		return
	}
	p.Gauge("kafka.log", "Log", "LogEndOffset", float64(s.End), labels...)
	p.Gauge("kafka.cluster", "Partition", "LastStableOffsetLag", float64(s.HighWatermark-s.LastStable), labels...)
	if s.Open != nil {
		producer := append(labels, Label{"producer_id", strconv.FormatInt(s.Open.ProducerID, 10)})
		p.Own("gregor_open_transaction_offsets", "Committed offsets that read_committed consumers cannot read, by the producer of the oldest open transaction.",
			float64(s.HighWatermark-s.LastStable), producer...)
		p.Own("gregor_open_transaction_start_timestamp_seconds", "Time at which the transaction that blocks read_committed consumers began. After a restart it is estimated from the timestamps of records.",
			float64(s.Open.Started)/1000, producer...)
	}
}

func losses(p *Page, l replica.Losses) {
	const name, help = "gregor_replica_truncated_records_total", "Offsets that followers have removed because the leader does not have them. Every state but unacknowledged may mean lost records."
	p.put(name, help, prometheus.CounterValue, float64(l.Committed), []Label{{"state", "committed"}})
	p.put(name, help, prometheus.CounterValue, float64(l.Acknowledged), []Label{{"state", "maybe_acknowledged"}})
	p.put(name, help, prometheus.CounterValue, float64(l.Unacknowledged), []Label{{"state", "unacknowledged"}})
	p.put("gregor_replica_dropped_logs_total", "Logs that were emptied, replaced or set aside as strays.", prometheus.CounterValue, float64(l.Logs), nil)
}

// tally has the sums over all partitions.
type tally struct{ partitions, leaders, offline, under, underMin, atMin, reassigning, lag float64 }

func (n *tally) count(s *replica.Stats) {
	n.partitions++
	n.leaders += flag(s.Leads)
	n.offline += flag(s.Offline)
	n.under += flag(s.UnderReplicated())
	n.underMin += flag(s.UnderMinISR())
	n.atMin += flag(s.AtMinISR())
	n.reassigning += flag(s.Reassigning)
	n.lag = max(n.lag, float64(s.Lag))
}

func (n *tally) print(p *Page) {
	for _, g := range []struct {
		name  string
		value float64
	}{
		{"PartitionCount", n.partitions}, {"LeaderCount", n.leaders}, {"OfflineReplicaCount", n.offline},
		{"UnderReplicatedPartitions", n.under}, {"UnderMinIsrPartitionCount", n.underMin}, {"AtMinIsrPartitionCount", n.atMin},
		{"ReassigningPartitions", n.reassigning},
	} {
		p.Gauge("kafka.server", "ReplicaManager", g.name, g.value)
	}
	p.Gauge("kafka.server", "ReplicaFetcherManager", "MaxLag", n.lag)
}

func partitionLabels(tp ids.TopicPartition) []Label {
	return []Label{{"topic", tp.Topic}, {"partition", strconv.Itoa(int(tp.Partition))}}
}

func flag(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
