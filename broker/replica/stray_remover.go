package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/segment"
)

const (
	strayInterval   = 10 * time.Second
	strayRetry      = time.Hour // the longest time until a comparison that has failed is repeated
	strayFetchBytes = 1 << 20
	strayFetchPause = 20 * time.Millisecond // limits a comparison to 50 MiB/s
)

var (
	errLeaderLacks = errors.New("the leader lacks a batch, or has compacted it")
	errLeaderEnds  = errors.New("the leader has no committed record")
)

// strayRemover deletes the replicas that were replaced while this broker was away. It compares every batch with the leader's,
// because neither the ISR nor leader epochs prove a copy after an unclean election, a recovery of the quorum, or old metadata.
type strayRemover struct{ m *Manager }

type strayCandidate struct {
	logdir.StrayReplica
	failures int
	due      int64 // ms
}

func (r strayRemover) run() {
	var waiting []*strayCandidate
	for r.m.workers.pause(strayInterval) {
		for _, d := range r.m.disks.all {
			for _, s := range d.TakeStrayReplicas() {
				waiting = append(waiting, &strayCandidate{StrayReplica: s})
			}
		}
		if !r.m.replays() {
			waiting = slices.DeleteFunc(waiting, r.settle)
		}
	}
}

// inSync returns the stray's partition if all its replicas are in sync, and otherwise nil.
func (r strayRemover) inSync(s *strayCandidate) (*image.Topic, *image.Partition) {
	if t := r.m.Image().Topics.ByID(s.Topic); t != nil {
		if p := t.Partition(s.Partition); p != nil && p.HasLeader() && !p.Recovering && len(p.ISR) == len(p.Replicas) {
			return t, p
		}
	}
	return nil, nil
}

// settle reports whether the stray is gone, or must stay for good.
func (r strayRemover) settle(s *strayCandidate) bool {
	t, p := r.inSync(s)
	if p == nil || r.m.opts.Monotonic() < s.due || s.Dir.Err() != nil || r.m.workers.stopping() {
		return false
	}
	c := comparison{m: r.m, topic: t, stray: s.StrayReplica}
	err := c.run(p.Leader)
	if _, now := r.inSync(s); now == nil || now.LeaderEpoch != p.LeaderEpoch || r.m.workers.stopping() {
		return false
	}
	var kept string
	if err == nil && len(c.tails) > 0 {
		kept, err = s.SaveTails(c.tails)
	}
	if err == nil {
		err = s.Delete()
	}
	switch folder := zap.String("folder", s.Path); {
	case err == nil && kept != "":
		r.m.log.Warn("A stray replica is deleted, except for its last batches, which the leader lacks: unless the metadata went back, they were never committed or are compacted, and you may delete them", folder, zap.String("kept", kept))
	case err == nil:
		r.m.log.Info("A stray replica is deleted, because the replicas in sync have all its records", folder)
	case errors.Is(err, fs.ErrNotExist): // the operator has deleted it
	case errors.Is(err, errLeaderLacks), errors.Is(err, segment.ErrCorrupt), errors.Is(err, logdir.ErrLongTails):
		r.m.log.Warn("A stray replica stays, because it may have the last copy of records: 'gregor dump FOLDER --records' prints them", folder, zap.Error(err))
	default:
		s.failures++
		s.due = r.m.opts.Monotonic() + backoff.Delay(strayInterval, strayRetry, s.failures).Milliseconds()
		r.m.log.Info("A stray replica stays until it can be compared with the leader", folder, zap.Error(err))
		return false
	}
	return true
}

// comparison looks for the batches of one stray among the committed batches of a leader.
type comparison struct {
	m     *Manager
	topic *image.Topic
	stray logdir.StrayReplica

	peers         *peerReader
	leader        ids.NodeID
	start         ids.Offset // of the leader's log
	fetched, own  []byte
	decoder       segment.Decoder
	base          ids.Offset           // of the last batch that was read from the stray
	read, settled int64                // the bytes of the current segment that were read, and those that need not be kept
	tails         []logdir.SegmentTail // what must be kept
	compacted     bool
	matched       bool  // a batch is the same in both logs
	expired       int64 // the topic's retention keeps no earlier timestamp
	unexplained   bool  // a batch is before the leader's start, but has not expired
}

// run returns nil if the stray has no record that the partition should have and lacks, except in its tails.
func (c *comparison) run(leader ids.NodeID) error {
	segments, err := c.stray.Segments()
	if err != nil {
		return err
	}
	ctx, cancel := conn.WithSilenceTimeout(c.m.workers.ctx, peerTimeout)
	defer cancel()
	c.leader = leader
	c.peers = c.m.newPeerReader(c.topic.ID, ids.TopicPartition{Topic: c.topic.Name, Partition: c.stray.Partition})
	defer c.peers.close()
	if _, err := c.peers.connect(ctx, leader); err != nil {
		return err
	}
	config := c.m.topicConfig(c.topic.Name).Log
	if c.compacted = config.Compact; config.Delete && config.RetentionMs >= 0 {
		c.expired = c.m.opts.Clock() - config.RetentionMs
	}
	for _, name := range segments {
		if err := c.compareSegment(name); err != nil {
			return err
		}
	}
	// With a later batch in common, the leader's start is that of the same history, and a follower would adopt it too.
	if c.unexplained && !c.matched && !c.movedCleanly() {
		return fmt.Errorf("its records have not expired, and end before the leader's first offset %d", c.start)
	}
	return nil
}

// compareSegment adds a tail for what the leader may rightly lack. If the metadata went back, acknowledged records look the same: the stored
// high watermark lags, and a gap of the cleaner is known to be in the same history only if a later batch is in both logs.
func (c *comparison) compareSegment(name string) error {
	laterMatch := c.matched
	c.fetched, c.read, c.settled = nil, 0, 0
	err := c.stray.EachBatch(name, c.compare)
	uncommitted := c.base >= c.stray.Committed && (errors.Is(err, errLeaderLacks) || errors.Is(err, errLeaderEnds))
	if err == nil && c.settled < c.read && !laterMatch || c.movedCleanly() && (uncommitted || errors.Is(err, segment.ErrCorrupt)) {
		c.tails = append(c.tails, logdir.SegmentTail{Path: name, Position: c.settled})
		return nil
	}
	return err
}

// movedCleanly reports whether the metadata says that the leader has all committed records. The comparison then only guards
// against metadata that went back.
func (c *comparison) movedCleanly() bool { return c.stray.Committed > 0 }

// mayBeCompacted reports whether the cleaner explains that the leader has another batch in the place of the stray's.
func (c *comparison) mayBeCompacted(own, theirs segment.Header) bool {
	shrunk := theirs.Last == own.Last && theirs.Epoch == own.Epoch && theirs.ProducerID == own.ProducerID && (theirs.Count != own.Count || theirs.Attributes != own.Attributes)
	return c.compacted && c.movedCleanly() && (theirs.Base > own.Last || shrunk)
}

func (c *comparison) compare(h segment.Header, stored *io.SectionReader) error {
	c.base, c.read = h.Base, c.read+int64(h.Size)
	for h.Last >= c.start {
		theirs, _, err := c.decoder.Next(c.fetched)
		if err != nil { // a response may end within a batch
			if err := c.fetch(h.Last); err != nil {
				return err
			}
			continue
		}
		if c.mayBeCompacted(h, theirs) {
			return nil
		}
		next := c.fetched[:theirs.Size]
		if c.fetched = c.fetched[theirs.Size:]; theirs.Last < h.Base { // the stray has compacted it
			continue
		}
		c.own = slices.Grow(c.own[:0], len(next))[:min(len(next), h.Size)]
		if _, err := io.ReadFull(stored, c.own); err != nil {
			return err
		}
		if !bytes.Equal(c.own, next) { // the bytes include the length
			return fmt.Errorf("%w: offset %d", errLeaderLacks, h.Base)
		}
		c.matched, c.settled = true, c.read
		return nil
	}
	c.settled = c.read
	c.unexplained = c.unexplained || h.MaxTimestamp < 0 || h.MaxTimestamp >= c.expired
	return nil
}

// fetch reads at least one batch from the offset on, or learns that the leader's log begins after it.
func (c *comparison) fetch(offset ids.Offset) error {
	ctx, cancel := conn.WithSilenceTimeout(c.m.workers.ctx, peerTimeout)
	defer cancel()
	for c.m.workers.pause(strayFetchPause) && ctx.Err() == nil {
		got := c.peers.read(ctx, c.leader, offset, strayFetchBytes)
		err := got.Err
		if errors.Is(err, kerr.OffsetOutOfRange) || err == nil && got.HighWatermark <= int64(offset) {
			if err = c.readStart(ctx); err == nil && c.start <= offset {
				err = fmt.Errorf("%w at offset %d", errLeaderEnds, offset)
			}
			return err
		} else if err != nil {
			return err
		}
		if c.fetched = got.RecordBatches; len(c.fetched) > 0 { // otherwise the leader is reading remote storage
			first, _, err := c.decoder.Next(c.fetched)
			if err == nil && first.Last < offset {
				err = fmt.Errorf("the leader returns no batch with offset %d", offset)
			}
			return err
		}
	}
	return fmt.Errorf("the leader returns no records at offset %d", offset)
}

func (c *comparison) readStart(ctx context.Context) error {
	start, err := c.peers.logStart(ctx, c.leader)
	if err == nil {
		c.start, c.fetched = start, nil
	}
	return err
}
