package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// metadata is what this broker knows of __remote_log_metadata.
type metadata struct {
	topic   *image.Topic // nil while it does not exist
	shards  []*shard     // by partition; nil for those that this broker does not need
	readers map[ids.NodeID]*reader
	saved   snapshot
}

// shard is a partition of the metadata topic that this broker follows, from the first need until the broker ends.
type shard struct {
	topic   ids.TopicID
	tp      ids.TopicPartition
	catalog *catalog.Catalog
	leader  ids.LeaderAndEpoch
	tasks   map[*task]struct{}
	changed chan struct{} // closed and replaced when the catalog or `reached` changes
	dropped bool          // the topic was deleted

	// A barrier is passed when the catalog has reached an end that the leader has named after the barrier was asked for.
	// Barriers are numbered: reached ≤ answered ≤ asked.
	asked, answered, reached int64
	end                      ids.Offset // the answer to barrier `answered`
	asking                   bool

	failures     int // of fetches, in a row
	retryAt      time.Time
	failingSince time.Time // of fetches
	waitingSince time.Time // for a barrier
	lastErr      error
	outcome      outcome
}

const (
	requestTimeout = 30 * time.Second
	// Pauses after a request to a leader has failed. The first is short, because a broker names a leader before that one serves.
	firstPause, longestPause = 5 * time.Millisecond, time.Second
	// reportAfter is longer than an election.
	reportAfter = 15 * time.Second
)

var errDropped = fmt.Errorf("%w was deleted", errMetadata)

// followTopic takes the leaders of the metadata topic from an image.
func (m *Manager) followTopic(t *image.Topic) {
	md := &m.metadata
	if t == md.topic {
		return
	}
	if old := md.topic; old != nil && (t == nil || t.ID != old.ID || len(t.Partitions) != len(old.Partitions)) {
		m.o.Logger.Error("The topic " + ids.RemoteMetadataTopic + " was deleted or has got more partitions, so the segments in remote storage are " +
			"no longer known. Their objects are kept: recover them with gregor restore")
		m.dropShards()
	}
	if md.topic = t; t == nil {
		return
	}
	if md.shards == nil {
		md.shards = make([]*shard, len(t.Partitions))
	}
	for i, p := range t.Partitions {
		if md.shards[i] != nil {
			m.setLeader(md.shards[i], p)
		} else if p.Leader == m.o.Node { // this broker purges the deleted topics of the shard
			m.askBarrier(m.shardAt(int32(i)))
		}
	}
}

func (m *Manager) dropShards() {
	for _, s := range m.metadata.shards {
		if s == nil {
			continue
		}
		for t := range s.tasks {
			t.endRole()
			t.shard, t.readable = nil, false
		}
		s.dropped = true
		s.notify()
		m.report(&s.outcome, nil)
	}
	m.metadata.shards = nil
}

// shardOf returns the shard with the records of a partition, or nil while there is no metadata topic.
func (m *Manager) shardOf(p ids.TopicIDPartition) *shard {
	if m.metadata.topic == nil {
		return nil
	}
	return m.shardAt(catalog.MetadataPartition(p, len(m.metadata.shards)))
}

func (m *Manager) shardAt(i int32) *shard {
	md := &m.metadata
	if md.shards[i] == nil {
		tp := ids.TopicPartition{Topic: ids.RemoteMetadataTopic, Partition: i}
		md.shards[i] = &shard{topic: md.topic.ID, tp: tp, catalog: md.saved.catalog(md.topic.ID, i), leader: ids.LeaderAndEpoch{Leader: ids.NoNode},
			tasks: map[*task]struct{}{}, changed: make(chan struct{}), outcome: outcome{activity: &m.health.metadata, partition: tp}}
		m.setLeader(md.shards[i], md.topic.Partitions[i])
	}
	return md.shards[i]
}

func (m *Manager) setLeader(s *shard, p *image.Partition) {
	if now := (ids.LeaderAndEpoch{Leader: p.Leader, Epoch: p.LeaderEpoch}); now != s.leader {
		s.leader, s.failures, s.retryAt = now, 0, time.Time{}
		m.interruptReader(p.Leader)
	}
}

func (s *shard) notify() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// askBarrier returns the number of a new barrier. The caller holds mu.
func (m *Manager) askBarrier(s *shard) int64 {
	if s.asked == s.reached {
		s.waitingSince = time.Now()
	}
	if s.asked++; !s.asking {
		s.asking = true
		m.spawn(func() { m.answerBarriers(s) })
	}
	return s.asked
}

func (m *Manager) answerBarriers(s *shard) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for failures := 0; s.answered < s.asked && !s.dropped && m.ctx.Err() == nil; {
		barrier, leader := s.asked, s.leader
		m.mu.Unlock()
		end, err := m.listOffset(s.tp, leader, logread.End)
		if err != nil {
			failures++
			sleep(m.ctx, backoff.Delay(firstPause, longestPause, failures))
		}
		m.mu.Lock()
		if err != nil {
			s.lastErr = err
			continue
		}
		failures, s.answered, s.end = 0, barrier, end
		m.advanced(s, nil)
	}
	s.asking = false
}

// advanced starts what has waited for a shard. `changed` has the partitions with new records.
func (m *Manager) advanced(s *shard, changed map[ids.TopicIDPartition]bool) {
	before := s.reached
	if s.catalog.Next >= s.end {
		s.reached = s.answered
	}
	for t := range s.tasks {
		if changed[t.id.Key()] || before < t.barrier && t.barrier <= s.reached {
			m.schedule(&t.refresh)
		}
	}
	if before == 0 && s.reached > 0 {
		m.review = true
		m.requestScan()
	}
	s.notify()
}

// listOffset asks for an end of a partition. A new leader refuses to name the latest offset while that may be below its predecessor's.
func (m *Manager) listOffset(tp ids.TopicPartition, leader ids.LeaderAndEpoch, which int64) (ids.Offset, error) {
	if leader.Leader == ids.NoNode {
		return 0, kerr.LeaderNotAvailable
	}
	r := logread.Reader{Send: func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		return m.requests.DoWhileLeader(ctx, leader.Leader, tp, requestTimeout, req)
	}}
	found := r.List(m.ctx, []logread.Position{{Topic: tp.Topic, Partition: tp.Partition, LeaderEpoch: int32(leader.Epoch)}}, which)[0]
	return ids.Offset(found.Offsets[0]), found.Err
}

// await waits until a condition holds, which it checks with mu.
func (m *Manager) await(ctx context.Context, s *shard, holds func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		m.mu.Lock()
		dropped, done, changed, cause := s.dropped, holds(), s.changed, s.lastErr
		m.mu.Unlock()
		switch {
		case dropped:
			return errDropped
		case done:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("%w-%d is not read to its end: %w", errMetadata, s.tp.Partition, errors.Join(ctx.Err(), cause))
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// catchUp waits until the shard has all records that were committed before the call.
func (m *Manager) catchUp(ctx context.Context, s *shard) error {
	m.mu.Lock()
	barrier := m.askBarrier(s)
	m.mu.Unlock()
	return m.await(ctx, s, func() bool { return s.reached >= barrier })
}

// write appends records, and waits until the shard has them. After an error they may still take effect. A repeated request
// may append them twice, which has no effect.
func (m *Manager) write(ctx context.Context, s *shard, records ...catalog.Record) error {
	data, err := catalog.Batch(records, m.nowMs(), &catalog.Witness{Cluster: m.o.ClusterID, Offset: m.o.Image().Provenance.Last.Offset})
	if err != nil {
		return err
	}
	sending, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for failures := 1; ctx.Err() == nil; failures++ {
		base, err := m.produce(sending, s, data)
		if err == nil {
			return m.await(ctx, s, func() bool { return s.catalog.Next >= base+ids.Offset(len(records)) })
		}
		var code *kerr.Error
		if errors.As(err, &code) && !code.Retriable || err == errDropped || !sleep(sending, backoff.Delay(firstPause, longestPause, failures)) {
			return fmt.Errorf("write to %w-%d: %w", errMetadata, s.tp.Partition, err)
		}
	}
	return ctx.Err()
}

func (m *Manager) produce(ctx context.Context, s *shard, data []byte) (ids.Offset, error) {
	m.mu.Lock()
	node, dropped := s.leader.Leader, s.dropped
	m.mu.Unlock()
	if dropped {
		return 0, errDropped
	}
	if node == ids.NoNode {
		return 0, kerr.LeaderNotAvailable
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, int32(requestTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: s.tp.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: s.tp.Partition, Records: data}}}}
	resp, err := m.requests.DoWhileLeader(ctx, node, s.tp, requestTimeout, req)
	if err != nil {
		return 0, err
	}
	r, ok := resp.(*kmsg.ProduceResponse)
	if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return 0, logread.ErrNoAnswer
	}
	p := &r.Topics[0].Partitions[0]
	return ids.Offset(p.BaseOffset), kerr.ErrorForCode(p.ErrorCode)
}

// currentImage returns an image that the replicas have applied, with all changes that were committed before the call.
func (m *Manager) currentImage(ctx context.Context) (*image.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	end, err := replica.MetadataEnd(ctx, m.o.Controller)
	if err == nil && end == 0 && !m.o.Replicas.HasLease() { // a broker that may not ask for the end relies on its heartbeats
		err = errors.New("no heartbeat was answered")
	}
	for attempt := 1; err == nil; attempt++ {
		if img := m.o.Applied(); img.Provenance.Last.Offset+1 >= end {
			return img, nil
		}
		sleep(ctx, backoff.Delay(time.Millisecond, longestPause, attempt))
		err = ctx.Err()
	}
	return nil, fmt.Errorf("%w: %w", errController, err)
}

// checkMetadata reports the shards that have not been read for a long time.
func (m *Manager) checkMetadata() {
	for _, s := range m.metadata.shards {
		if s == nil {
			continue
		}
		if s.leader.Leader == ids.NoNode {
			s.fail(kerr.LeaderNotAvailable)
		}
		var err error
		if s.failures > 0 && time.Since(s.failingSince) > reportAfter || s.reached < s.asked && time.Since(s.waitingSince) > reportAfter && s.lastErr != nil {
			err = fmt.Errorf("%w-%d: %w", errMetadata, s.tp.Partition, s.lastErr)
		}
		m.report(&s.outcome, err)
	}
}

func (s *shard) fail(err error) {
	if s.failures++; s.failures == 1 {
		s.failingSince = time.Now()
	}
	s.lastErr, s.retryAt = err, time.Now().Add(backoff.Delay(firstPause, longestPause, s.failures))
}

func (m *Manager) logLoss(s *shard, what string, more ...zap.Field) {
	m.o.Logger.Error(what+", so some segments in remote storage may be unknown. Their objects are kept: find them with gregor check",
		append(more, zap.Stringer("partition", s.tp))...)
}
