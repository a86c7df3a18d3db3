package replica

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// heartbeats guards an authority.Tracker, and publishes its view. Requests read only that view.
type heartbeats struct {
	view   atomic.Pointer[authority.View]
	warned atomic.Bool // the log says that requests are refused

	mu      sync.Mutex // guards the tracker; no other lock is acquired while mu is held
	tracker *authority.Tracker
}

func (h *heartbeats) init(self ids.NodeID, v *configs.Values) {
	t := v.Timeouts()
	times := authority.NewTimes(t.Heartbeat.Milliseconds(), t.Session.Milliseconds(), int64(v.Int(prop.BrokerSessionTimeoutMs)))
	h.tracker = authority.NewTracker(self, times)
	h.view.Store(h.tracker.View())
}

// track gives the tracker an event, and publishes the resulting view.
func (m *Manager) track(event func(t *authority.Tracker, now int64)) {
	h := &m.heartbeats
	h.mu.Lock()
	defer h.mu.Unlock()
	now := m.opts.Monotonic()
	event(h.tracker, now)
	view := h.tracker.View()
	h.view.Store(view)
	if view.HasLease(now) {
		h.warned.Store(false)
	}
}

// PrepareHeartbeat adds the delays and the topics with unsafe writes to a report. The heartbeat must be sent afterwards.
func (m *Manager) PrepareHeartbeat(r *extensions.HealthReport) {
	own := m.Impairments.Own()
	delays := m.Delays.Results()
	r.Probes, r.Slow, r.SlowFollowers = &delays.Probes, own.Slow, delays.SlowFollowers()
	keepUnsafeTopics := func() {
		if own.IsSlow() {
			r.KeptTopics = authority.Union(r.KeptTopics, m.unsafeTopics())
		}
	}
	keepUnsafeTopics()
	m.track(func(t *authority.Tracker, _ int64) { r.KeptTopics = t.HeartbeatSent(r.KeptTopics) })
	// A write marks its topic, and then reads the view. So it has either seen this offer, or its topic is found now.
	keepUnsafeTopics()
}

// HeartbeatAnswered must be called for each heartbeat that the controller has accepted.
func (m *Manager) HeartbeatAnswered(r authority.Response) {
	m.track(func(t *authority.Tracker, now int64) {
		if mustAsk := t.HeartbeatAnswered(r, now); mustAsk {
			m.opts.Tasks.Go(m.askForMetadataEnd)
		}
	})
	m.Delays.quickest[extensions.HeartbeatProbe].Add(r.RoundTripMs)
	m.Impairments.set(r.Impaired, r.Reported)
}

// HasLease reports whether this broker's metadata is known to be recent. For a partition, ask Partition.May instead.
func (m *Manager) HasLease() bool { return m.heartbeats.view.Load().HasLease(m.opts.Monotonic()) }

// Contact is like HasLease, and also says why the broker has no lease.
func (m *Manager) Contact() authority.Contact {
	m.fetches.mu.RLock()
	defer m.fetches.mu.RUnlock()
	return m.heartbeats.view.Load().Contact(m.Image().Cluster, m.fetches.followers, m.opts.Monotonic())
}

func (m *Manager) askForMetadataEnd() {
	lease := time.Duration(m.heartbeats.view.Load().Lease) * time.Millisecond
	ctx, cancel := m.opts.Tasks.WithTimeout(m.workers.Context(), lease)
	defer cancel()
	end, err := MetadataEnd(ctx, m.opts.Controller)
	m.track(func(t *authority.Tracker, now int64) {
		if err != nil {
			t.MetadataEndFailed()
			return
		}
		t.MetadataEndAnswered(end, now)
	})
}

// MetadataEnd asks the active controller for the high watermark of the metadata log. The result is 0 if this node is not
// allowed to describe the cluster.
func MetadataEnd(ctx context.Context, c Controller) (ids.Offset, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := c.Do(ctx, req)
	if err != nil {
		return 0, err
	}
	r, ok := resp.(*kmsg.DescribeQuorumResponse)
	switch {
	case ok && r.ErrorCode == kerr.ClusterAuthorizationFailed.Code:
		return 0, nil
	case ok && r.ErrorCode != 0:
		return 0, kerr.ErrorForCode(r.ErrorCode)
	case !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1:
		return 0, errors.New("describe quorum: the response is missing the metadata log")
	}
	p := &r.Topics[0].Partitions[0]
	if p.ErrorCode == 0 && p.HighWatermark < 0 {
		return 0, errors.New("describe quorum: the controller has not committed a record yet")
	}
	return ids.Offset(p.HighWatermark), kerr.ErrorForCode(p.ErrorCode)
}
