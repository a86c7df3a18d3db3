package replica

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
)

// A topic with gregor.mirror.source is closed. Its logs grow only by copies from that source, and by the markers of
// transactions that were open before. The key is a fence: once DescribeConfigs shows a value, no append acts on an earlier one.

// ErrClosedTopic is the refusal of a producer's batch.
var ErrClosedTopic = errors.New("the topic is closed to producers")

// closedTopicError is ErrClosedTopic with a text for the producer's operator.
type closedTopicError struct{ topic, source string }

func (closedTopicError) Is(target error) bool { return target == ErrClosedTopic }

func (e closedTopicError) Error() string {
	if e.source == extensions.FromBackup {
		return fmt.Sprintf("The topic %s is closed while it is restored from a backup: "+
			"wait for 'gregor restore', or run it again if it has exited.", e.topic)
	}
	return fmt.Sprintf("The topic %s is closed, because it has gregor.mirror.source: "+
		"write to the cluster that it copies, or open it with 'gregor mirror promote'.", e.topic)
}

// mirrorSource is the gregor.mirror.source of a topic. It is not in TopicConfig, which changes only after the broker
// has shown the metadata to clients, and has begun to lead.
type mirrorSource struct {
	value atomic.Pointer[string] // read under Partition.mu; nil for a topic that was always open
	// draining counts the partitions in which an append may still act on the value `before`, which Manager.mu guards.
	draining atomic.Int32
	before   string
}

func (s *mirrorSource) get() string {
	if value := s.value.Load(); value != nil {
		return *value
	}
	return ""
}

func (s *mirrorSource) set(value string) {
	if value != s.get() {
		s.value.Store(&value)
	}
}

// checkTag returns an error unless the topic is closed with the value of a request's extensions.MirrorTag.
func (s *mirrorSource) checkTag(tag string) error {
	if tag == "" || tag != s.get() {
		return image.ErrOtherSource
	}
	return nil
}

// checkCopy returns an error unless the topic takes batches that keep their offsets. `tag` is nil for gregor restore.
func (s *mirrorSource) checkCopy(tag *string, c *partlog.Config) error {
	switch source := s.get(); {
	case tag != nil:
		return s.checkTag(*tag)
	case source != "":
		return s.checkTag(extensions.FromBackup)
	case c.MaxMessageBytes == 0: // gregor restore closes a topic in this way beside Apache Kafka
		return nil
	}
	return fmt.Errorf("%w: the topic is open to producers", partlog.ErrInvalidRecord)
}

// ApplyMirrorSources closes and opens topics. It must be called before Apply, and before clients see the image. It
// waits for the appends that have read a former value, unless their disk is stalled.
func (m *Manager) ApplyMirrorSources(d *image.Delta, img *image.Image) {
	var steps []disks.Step
	m.mu.Lock()
	m.sources = img.Configs
	if c := d.Configs(); c != nil {
		for _, change := range c.Changed {
			// A deleted topic keeps its value: its log may return.
			reg := img.Topics.ByName(change.Resource.Name)
			if change.Resource.Type == image.TopicResource && reg != nil && m.byID[reg.ID] != nil {
				steps = append(steps, m.byID[reg.ID].changeSource(img.Configs.MirrorSource(reg.Name))...)
			}
		}
	}
	m.mu.Unlock()
	m.steps.Run(steps)
}

// changeSource returns the steps that wait for the running appends. Callers hold Manager.mu.
func (t *topic) changeSource(value string) (steps []disks.Step) {
	s, was := &t.source, t.source.get()
	if value == was {
		return nil
	}
	if s.draining.Load() == 0 {
		s.before = was
	}
	s.set(value)
	for _, p := range t.parts {
		if p == nil || !p.role.Load().leads {
			continue
		}
		s.draining.Add(1)
		steps = append(steps, p.step(func(p *Partition) {
			p.mu.Lock()
			defer p.mu.Unlock()
			s.draining.Add(-1)
		}))
	}
	return steps
}

// FormerMirrorSource returns a topic's former gregor.mirror.source while an append may still act on it.
func (m *Manager) FormerMirrorSource(name string) (source string, inUse bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	t := m.byName[name]
	if t == nil || t.source.draining.Load() == 0 {
		return "", false
	}
	return t.source.before, true
}

// skipMarker reports whether a closed log does without a marker, because its producer has no open transaction there. The
// marker would shift the offsets of a copy. `epoch` is that of the leader.
func (g *transactionGuards) skipMarker(log *partlog.Log, data []byte, fence *MarkerFence, topic ids.TopicID, epoch ids.LeaderEpoch,
	expectsCopy bool) (bool, error) {
	marker, _, err := batch.Next(data)
	if err != nil {
		return false, fmt.Errorf("%w: %w", partlog.ErrInvalidRecord, err)
	}
	if _, _, open, err := log.OpenTransaction(marker.ProducerID()); open || err != nil {
		return false, err
	}
	if expectsCopy && log.Defects().Has(defects.Hole) || log.LacksRemoteTransactions() {
		return false, fmt.Errorf("%w: missing records may hide the transaction", ErrOffline)
	}
	if fence != nil {
		if err := g.checkMarker(fence, topic, epoch); err != nil {
			return false, err
		}
	}
	g.skippedMarkers++
	return true, nil
}

// skippedMarker waits for its answer until this broker has the metadata from the time of its arrival. The topic may have
// been open by then, and another leader may have the transaction. No follower reveals that, because nothing was appended.
type skippedMarker struct {
	p         *Partition
	epoch     ids.LeaderEpoch
	arrivedMs int64
	done      func(AppendResult)
}

// confirmationPoll is the time between two looks of a skippedMarker at the lease.
const confirmationPoll = 100 * time.Millisecond

// answer calls done on another goroutine.
func (s skippedMarker) answer(r AppendResult) {
	go func() {
		if r.Err == nil {
			r.Err = s.awaitMetadata()
		}
		s.done(r)
	}()
}

func (s skippedMarker) awaitMetadata() error {
	m := s.p.m
	for !m.heartbeats.view.Load().HasMetadataAfter(s.arrivedMs) {
		expired := m.opts.Monotonic()-s.arrivedMs > m.heartbeats.view.Load().Lease
		if expired || !sleep.For(m.workers.Context(), confirmationPoll) {
			return errCutOff
		}
	}
	if s.p.May(authority.Lead, s.epoch) != nil {
		return ErrNotLeader
	}
	return nil
}
