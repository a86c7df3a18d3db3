package monitor

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/controller/active"
)

// Metadata returns the metrics of the node's metadata. With the controller role, it also returns the
// metrics of the controller. ignoresVoters reports whether controller.quorum.voters is set but not
// used, because the voters are in the metadata log (KIP-853).
func Metadata(get func() active.Metrics, ignoresVoters func() bool, isController bool) Source {
	return func(p *Page) {
		m, ignores := get(), flag(ignoresVoters())
		metadata(p, &m, ignores)
		if isController {
			controller(p, &m, ignores)
		}
	}
}

func controller(p *Page, m *active.Metrics, ignoresVoters float64) {
	controllerBrokers(p, m.Brokers)
	gauge := func(name string, v float64) { p.Gauge("kafka.controller", "KafkaController", name, v) }
	gauge("ActiveControllerCount", flag(m.Active))
	gauge("GlobalTopicCount", float64(m.Topics))
	gauge("GlobalPartitionCount", float64(m.Partitions))
	gauge("OfflinePartitionsCount", float64(m.OfflinePartitions))
	gauge("PreferredReplicaImbalanceCount", float64(m.WithoutPreferred))
	gauge("MetadataErrorCount", float64(m.Errors))
	gauge("NewActiveControllersCount", float64(m.NewActive))
	gauge("TimedOutBrokerHeartbeatCount", float64(m.HeartbeatsTimedOut))
	gauge("EventQueueOperationsStartedCount", float64(m.OperationsStarted))
	gauge("EventQueueOperationsTimedOutCount", float64(m.OperationsTimedOut))
	gauge("IgnoredStaticVoters", ignoresVoters)
	gauge("LastAppliedRecordOffset", float64(m.Applied))
	gauge("LastAppliedRecordTimestamp", float64(m.AppliedTime))
	gauge("LastAppliedRecordLagMs", lag(m))
	gauge("LastCommittedRecordOffset", float64(m.Committed))
	p.Counter("kafka.controller", "ControllerStats", "UncleanLeaderElectionsPerSec", float64(m.UncleanElections))
	p.Counter("kafka.controller", "ControllerStats", "ElectionFromEligibleLeaderReplicasPerSec", float64(m.ElectionsFromELR))
	p.put("gregor_controller_isr_shrinks_total", "Partitions that lost an in-sync replica because its broker or log directory failed. Clean stops are not counted.", prometheus.CounterValue, float64(m.ISRShrinks), nil)
	p.put("gregor_controller_leaders_lost_total", "Partitions that a failure left without a leader.", prometheus.CounterValue, float64(m.LeadersLost), nil)
	p.Own("gregor_controller_partitions_awaiting_recovery", "Partitions that have no leader until the logs of their replicas are compared.", float64(m.AwaitingRecovery))
	p.Gauge("kafka.controller", "ControllerEventManager", "AvgIdleRatio", m.IdleRatio)
	p.histogram("kafka.controller", "ControllerEventManager", "EventQueueTimeMs", durations(&m.QueueTime))
	p.histogram("kafka.controller", "ControllerEventManager", "EventQueueProcessingTimeMs",
		durations(&m.ProcessingTime))
}

func controllerBrokers(p *Page, brokers []active.BrokerMetrics) {
	var alive, fenced, leaving float64
	for _, b := range brokers {
		fenced += flag(b.Fenced)
		alive += flag(!b.Fenced)
		leaving += flag(b.ShuttingDown)
		label := Label{"broker", strconv.Itoa(int(b.ID))}
		p.Gauge("kafka.controller", "KafkaController", "BrokerRegistrationState", float64(b.State), label)
		if b.SinceHeartbeat >= 0 {
			p.Gauge("kafka.controller", "KafkaController", "TimeSinceLastHeartbeatReceivedMs", float64(b.SinceHeartbeat), label)
		}
	}
	p.Gauge("kafka.controller", "KafkaController", "ActiveBrokerCount", alive)
	p.Gauge("kafka.controller", "KafkaController", "FencedBrokerCount", fenced)
	p.Gauge("kafka.controller", "KafkaController", "ControlledShutdownBrokerCount", leaving)
}

// lag returns the age of the metadata in ms. For the active controller it is always 0, as in Kafka.
func lag(m *active.Metrics) float64 {
	if m.Active {
		return 0
	}
	return float64(m.AppliedLag)
}

// metadata adds the metrics of the node's metadata. The two error counts of broker-metadata-metrics are always 0, because
// a record that cannot be applied ends the process.
func metadata(p *Page, m *active.Metrics, ignoresVoters float64) {
	gauge := func(name string, v float64) { p.Gauge("kafka.server", "broker-metadata-metrics", name, v) }
	gauge("last-applied-record-offset", float64(m.Applied))
	gauge("last-applied-record-timestamp", float64(m.AppliedTime))
	gauge("last-applied-record-lag-ms", lag(m))
	gauge("ignored-static-voters", ignoresVoters)
	gauge("metadata-load-error-count", 0)
	gauge("metadata-apply-error-count", 0)
	p.Gauge("kafka.server", "MetadataLoader", "CurrentControllerId", float64(m.Leader))
	p.Gauge("kafka.server", "MetadataLoader", "HandleLoadSnapshotCount", float64(m.Snapshots.Loaded))
	for _, f := range m.Features {
		p.Gauge("kafka.server", "MetadataLoader", "FinalizedLevel", float64(f.Level), Label{"feature_name", f.Name})
	}
	p.work("snapshot", m.Snapshots.Work)
	if m.Snapshots.Written > 0 {
		p.Gauge("kafka.server", "SnapshotEmitter", "LatestSnapshotGeneratedAgeMs", float64(m.Snapshots.AgeMs))
		p.Gauge("kafka.server", "SnapshotEmitter", "LatestSnapshotGeneratedBytes", float64(m.Snapshots.Bytes))
	}
}

func durations(h *active.Histogram) distribution {
	return distribution{count: float64(h.Count), sum: h.Sum, max: h.Max, quantile: h.Quantile}
}
