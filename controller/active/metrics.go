package active

import (
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/workstate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Metrics holds Kafka's metrics of a controller, and of a broker that reads the metadata log:
// kafka.controller, kafka.server:type=broker-metadata-metrics and MetadataLoader. All counters are 0
// when the node starts.
type Metrics struct {
	Active    bool       // ActiveControllerCount
	Leader    ids.NodeID // CurrentControllerId; -1 if unknown
	Brokers   []BrokerMetrics
	Topics    int // GlobalTopicCount
	Features  []image.NamedLevel
	Snapshots SnapshotMetrics

	Partitions        int   // GlobalPartitionCount
	OfflinePartitions int64 // OfflinePartitionsCount
	WithoutPreferred  int64 // PreferredReplicaImbalanceCount
	UncleanElections  uint64
	ElectionsFromELR  uint64
	// ISRShrinks and LeadersLost count the partitions that lost an in-sync replica or their leader through
	// a failure, while this node was the active controller. AwaitingRecovery partitions wait for log ends.
	ISRShrinks, LeadersLost uint64
	AwaitingRecovery        int
	NewActive               uint64 // NewActiveControllersCount: number of changes of the active controller
	Errors                  uint64 // MetadataErrorCount: failed decisions
	HeartbeatsTimedOut      uint64 // TimedOutBrokerHeartbeatCount

	// Applied is the offset of the latest record in the image. AppliedTime is the append time of this
	// record, in ms since 1970. AppliedLag is the time that has passed since AppliedTime, in ms.
	Applied                 ids.Offset
	AppliedTime, AppliedLag int64
	Committed               ids.Offset // LastCommittedRecordOffset

	OperationsStarted, OperationsTimedOut uint64
	QueueTime, ProcessingTime             Histogram // EventQueueTimeMs, EventQueueProcessingTimeMs
	// IdleRatio is the share of time in which the loop was idle, averaged over about a minute.
	IdleRatio float64
}

// SnapshotMetrics holds the metrics of SnapshotEmitter and HandleLoadSnapshotCount.
type SnapshotMetrics struct {
	Loaded uint64
	// Written is the time of the latest snapshot in ms since 1970, and Bytes is its size. Both are 0 if no
	// snapshot was written yet.
	Written, Bytes int64
	AgeMs          int64 // time since Written, by the same clock
	Work           workstate.Status
}

// Values of Kafka's metric BrokerRegistrationState.
const (
	BrokerFenced             = 10
	BrokerControlledShutdown = 20
	BrokerActive             = 30
)

// BrokerMetrics holds the metrics of one registered broker.
type BrokerMetrics struct {
	ID    ids.NodeID
	State int // BrokerRegistrationState
	// SinceHeartbeat is the time since the last heartbeat in ms; -1 if there was none or this
	// node is not the active controller.
	SinceHeartbeat int64
	// Kafka's FencedBrokerCount is the number of brokers whose field Fenced is set. ActiveBrokerCount is
	// the number of all other brokers. ControlledShutdownBrokerCount is the number of brokers whose field
	// ShuttingDown is set.
	Fenced, ShuttingDown bool
}

// loopMetrics are accessed only by the loop.
type loopMetrics struct {
	started, timedOut, newActive, errors, heartbeats, loaded uint64
	isrShrinks, leadersLost                                  uint64
	queueTime, processing                                    Histogram
	idle                                                     idleness
}

// idleness is an exponential moving average with a time constant of one minute.
type idleness struct{ ratio, weight float64 }

func (i *idleness) add(waited, worked time.Duration) {
	total := float64(waited + worked)
	if total <= 0 {
		return
	}
	const memory = float64(time.Minute)
	keep := memory / (memory + total)
	i.weight = i.weight*keep + total
	i.ratio = i.ratio + (float64(waited)/total-i.ratio)*total/max(i.weight, total)
}

// partitionCounts counts the partitions of the published image.
type partitionCounts struct {
	offline, notPreferred, unclean, fromELR atomic.Int64
}

func (t *partitionCounts) follow(d *image.Delta) {
	topics := d.Topics()
	if topics == nil {
		return
	}
	for _, gone := range topics.Deleted {
		for _, p := range gone.Partitions {
			t.count(p, -1)
		}
	}
	for i := range topics.Changed {
		for _, c := range topics.Changed[i].Partitions {
			t.count(c.Old, -1)
			t.count(c.New, 1)
			t.election(c.Old, c.New)
		}
	}
}

func (t *partitionCounts) count(p *image.Partition, n int64) {
	switch {
	case p == nil:
		return
	case !p.HasLeader():
		t.offline.Add(n)
	}
	if p.Leader != p.Preferred() {
		t.notPreferred.Add(n)
	}
}

func (t *partitionCounts) election(was, is *image.Partition) {
	if was == nil || is == nil || was.Leader == is.Leader || !is.HasLeader() {
		return
	}
	if isUncleanElection(was, is) {
		t.unclean.Add(1)
	}
	for _, r := range was.ELR {
		if r == is.Leader {
			t.fromELR.Add(1)
		}
	}
}

// Metrics returns the current metrics. It waits for the loop, so publishers and replies must
// not call it.
func (c *Controller) Metrics() Metrics {
	m := Metrics{Leader: c.Leader().Leader}
	answered := make(chan struct{})
	if c.post(event{cancel: func() { close(answered) }, run: func(now int64) error {
		c.core.measure(&m, now)
		close(answered)
		return nil
	}}) {
		select {
		case <-answered:
		case <-c.done:
		}
	}
	c.fromImage(&m)
	m.OfflinePartitions, m.WithoutPreferred = c.partitions.offline.Load(), c.partitions.notPreferred.Load()
	m.UncleanElections, m.ElectionsFromELR = uint64(c.partitions.unclean.Load()), uint64(c.partitions.fromELR.Load())
	m.Snapshots.Written, m.Snapshots.Bytes = c.written.Load(), c.writtenBytes.Load()
	m.Snapshots.Work = c.snapshotWork.Status()
	m.Snapshots.AgeMs = max(0, c.o.Clock().UnixMilli()-m.Snapshots.Written)
	return m
}

// measure sets the metrics that the loop owns.
func (c *core) measure(m *Metrics, now int64) {
	m.Active = c.epoch != notLeading
	m.Committed = c.nextCommitted.Offset - 1
	m.NewActive, m.Errors, m.HeartbeatsTimedOut = c.metrics.newActive, c.metrics.errors, c.metrics.heartbeats
	m.OperationsStarted, m.OperationsTimedOut = c.metrics.started, c.metrics.timedOut
	m.QueueTime, m.ProcessingTime = c.metrics.queueTime.clone(), c.metrics.processing.clone()
	m.IdleRatio, m.Snapshots.Loaded = c.metrics.idle.ratio, c.metrics.loaded
	m.ISRShrinks, m.LeadersLost, m.AwaitingRecovery = c.metrics.isrShrinks, c.metrics.leadersLost, c.waiting.Partitions
	if c.sessions == nil {
		return
	}
	c.committed.Cluster.EachBroker(func(b *image.Broker) bool {
		m.Brokers = append(m.Brokers, BrokerMetrics{ID: b.ID, SinceHeartbeat: c.sessions.SinceContact(b.ID, now)})
		return true
	})
}

func (c *Controller) fromImage(m *Metrics) {
	img := c.Image()
	m.Topics, m.Partitions = img.Topics.Len(), img.Topics.PartitionCount()
	img.Features.Each(func(name string, level int16) bool {
		m.Features = append(m.Features, image.NamedLevel{Name: name, Level: level})
		return true
	})
	m.Applied, m.AppliedTime = img.Provenance.Last.Offset, img.Provenance.AppendTime
	m.AppliedLag = max(0, c.o.Clock().UnixMilli()-m.AppliedTime)
	silence := map[ids.NodeID]int64{}
	for _, b := range m.Brokers {
		silence[b.ID] = b.SinceHeartbeat
	}
	m.Brokers = nil
	img.Cluster.EachBroker(func(b *image.Broker) bool {
		x := BrokerMetrics{ID: b.ID, State: BrokerActive, SinceHeartbeat: -1, Fenced: b.Fenced, ShuttingDown: b.InControlledShutdown}
		switch {
		case b.Fenced:
			x.State = BrokerFenced
		case b.InControlledShutdown:
			x.State = BrokerControlledShutdown
		}
		if ms, ok := silence[b.ID]; ok {
			x.SinceHeartbeat = ms
		}
		m.Brokers = append(m.Brokers, x)
		return true
	})
}
