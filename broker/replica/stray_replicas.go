package replica

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/segment"
)

const (
	strayInterval   = 10 * time.Second
	strayRetry      = time.Hour // the longest time until a comparison that has failed is repeated
	strayFetchBytes = 1 << 20
	strayFetchPause = 20 * time.Millisecond // limits a comparison to 50 MiB/s
)

var (
	errLeaderLacks = errors.New("the leader is missing a batch, or has compacted it")
	errLeaderEnds  = errors.New("the leader has no committed record")
)

// MarkStrays retires the folders of partitions that the metadata does not assign to this broker. It must be called
// once, when a starting broker has caught up with the metadata. It compares topic names only: a folder of an older
// topic with the same name is retired when the log is opened.
func (m *Manager) MarkStrays() {
	defer close(m.caughtUp)
	m.straysSought.Store(true)
	img := m.Image()
	m.removed.deleteStaleCompactedLogs(img)
	m.noteVanished()
	isOwn := func(tp ids.TopicPartition) bool { return img.Topics.Partition(tp).Has(m.opts.Node) }
	strays := slices.DeleteFunc(append(m.opts.Logs.Unopened(), m.opts.Logs.Futures()...), isOwn)
	defer m.incidents.write(strayLog)
	if err := m.opts.Logs.RemoveNow(strays...); err != nil {
		m.log.Error("Cannot rename the directory of a stray partition", zap.Error(err))
	}
	m.Deleted.findShadowed(img)
	m.openSimilarNames(img)
}

// strayRemover deletes the stray replicas whose records the leader has. It waits until all replicas are in sync, and
// reads both logs. retired.Comparison decides.
type strayRemover struct{ m *Manager }

type strayCandidate struct {
	logdir.StrayReplica
	failures int
	due      int64 // ms
}

func (r strayRemover) run() {
	var waiting []*strayCandidate
	for r.m.workers.Pause(strayInterval) {
		for _, d := range r.m.disks.All() {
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
	topics := r.m.Image().Topics
	t := topics.ByID(s.Topic)
	if s.Topic.IsZero() {
		t = topics.ByName(s.TopicName)
	}
	if t != nil {
		if p := t.Partition(s.Partition); p != nil && p.HasLeader() && !p.Recovering && len(p.ISR) == len(p.Replicas) {
			return t, p
		}
	}
	return nil, nil
}

// settle reports whether the stray is gone, or must stay for good.
func (r strayRemover) settle(s *strayCandidate) bool {
	t, p := r.inSync(s)
	if p == nil || r.m.opts.Monotonic() < s.due || s.Dir.Err() != nil || r.m.workers.Stopping() {
		return false
	}
	c := strayComparison{m: r.m, topic: t, stray: s.StrayReplica}
	err := c.run(p.Leader)
	topicNow, now := r.inSync(s)
	sameLeader := now != nil && topicNow.ID == t.ID && now.LeaderEpoch == p.LeaderEpoch
	if !sameLeader || r.m.workers.Stopping() {
		return false
	}
	var kept string
	if err == nil && len(c.tails) > 0 {
		kept, err = s.SaveTails(c.tails)
	}
	if err == nil {
		err = s.Delete()
	}
	switch folder := zap.String("directory", s.Path); {
	case err == nil && kept != "":
		r.m.log.Warn("Deleted a stray replica, but kept its last batches, which the leader "+
			"does not have: unless the metadata was rolled back, they were never "+
			"committed or were compacted away, and you may delete them",
			folder, zap.String("kept", kept))
	case err == nil:
		r.m.log.Info("Deleted a stray replica, because the in-sync replicas have all its records", folder)
	case errors.Is(err, fs.ErrNotExist): // the operator has deleted it
	case errors.Is(err, errLeaderLacks), errors.Is(err, segment.ErrCorrupt), errors.Is(err, logdir.ErrLongTails):
		r.m.log.Warn("Keeping a stray replica, because it may contain the only copy of "+
			"some records: 'gregor dump DIR --records' prints them", folder, zap.Error(err))
	default:
		s.failures++
		s.due = r.m.opts.Monotonic() + backoff.Delay(strayInterval, strayRetry, s.failures).Milliseconds()
		r.m.log.Info("Keeping a stray replica until it can be compared with the leader", folder, zap.Error(err))
		return false
	}
	return true
}

// strayComparison reads the batches of one stray and the committed batches of a leader.
type strayComparison struct {
	m     *Manager
	topic *image.Topic
	stray logdir.StrayReplica

	peers        *peerReader
	leader       ids.NodeID
	start        ids.Offset // of the leader's log
	fetched, own []byte
	decoder      segment.Decoder

	rules retired.Comparison
	tails []logdir.SegmentTail // what must be kept
}

// run returns nil if the stray has no record that the partition should have and lacks, except in its tails.
func (c *strayComparison) run(leader ids.NodeID) error {
	segments, err := c.stray.Segments()
	if err != nil {
		return err
	}
	ctx, cancel := conn.WithSilenceTimeout(c.m.workers.Context(), peerTimeout)
	defer cancel()
	c.leader = leader
	c.peers = c.m.newPeerReader(c.topic.ID, ids.TopicPartition{Topic: c.topic.Name, Partition: c.stray.Partition})
	defer c.peers.close()
	if _, err := c.peers.connect(ctx, leader); err != nil {
		return err
	}
	compareFile := c.compareRemains
	if !c.stray.Topic.IsZero() {
		compareFile = c.compareSegment
		config := c.m.topicConfig(c.topic.Name).Log
		c.rules = retired.Comparison{Committed: c.stray.Committed, Compacted: config.Compact}
		if config.Delete && config.RetentionMs >= 0 {
			c.rules.ExpiredMs = c.m.opts.Logs.ExpiryTime(c.m.opts.Clock()) - config.RetentionMs
		}
	}
	for _, name := range segments {
		if err := compareFile(name); err != nil {
			return err
		}
	}
	if !c.rules.StartIsExplained() {
		return fmt.Errorf("its records have not expired, and end before the leader's first offset %d", c.start)
	}
	return nil
}

func (c *strayComparison) compareSegment(name string) error {
	c.fetched = nil
	err := c.stray.EachBatch(name, c.compare)
	how := retired.Failed
	switch {
	case err == nil:
		how = retired.Complete
	case errors.Is(err, errLeaderLacks), errors.Is(err, errLeaderEnds):
		how = retired.LeaderLacks
	case errors.Is(err, segment.ErrCorrupt):
		how = retired.Torn
	}
	if from, hasTail := c.rules.EndSegment(how); hasTail {
		c.tails = append(c.tails, logdir.SegmentTail{Path: name, Position: from})
		return nil
	}
	return err
}

// compareRemains compares a file of a stray without a topic id, which a power cut has usually damaged. Invalid bytes before a
// batch that the leader has are from the leader's history too. Those after the last batch are compared with the leader's bytes.
func (c *strayComparison) compareRemains(name string) error {
	c.fetched = nil
	next := ids.NoOffset
	return c.stray.EachWholeBatch(name, func(h segment.Header, stored *io.SectionReader) error {
		next = h.Next()
		return c.compare(h, stored)
	}, func(rest *io.SectionReader) error {
		if next == ids.NoOffset {
			next = firstOffsetOf(name, rest)
		}
		return c.compareTorn(next, rest)
	})
}

// firstOffsetOf returns the base offset in the first bytes of a file, or that in its name if these bytes are lost. A wrong
// result only makes the comparison fail.
func firstOffsetOf(name string, contents io.ReaderAt) ids.Offset {
	var field [8]byte
	_, _ = contents.ReadAt(field[:], 0)
	digits, _, _ := strings.Cut(filepath.Base(name), ".")
	base, _ := strconv.ParseInt(digits, 10, 64)
	return ids.Offset(max(base, int64(binary.BigEndian.Uint64(field[:]))))
}

// compareTorn compares bytes that are no whole batch with the leader's batches from an offset on.
func (c *strayComparison) compareTorn(offset ids.Offset, torn *io.SectionReader) error {
	for left := torn.Size(); left > 0; {
		if offset < c.start {
			return fmt.Errorf("%w: offset %d", errLeaderLacks, offset)
		}
		theirs, _, err := c.decoder.Next(c.fetched)
		if err != nil {
			if err := c.fetch(offset); err != nil {
				return err
			}
			continue
		}
		n := int(min(left, int64(theirs.Size)))
		c.own = slices.Grow(c.own[:0], n)[:n]
		if _, err := io.ReadFull(torn, c.own); err != nil {
			return err
		}
		if !retired.IsRemnant(c.own, c.fetched) {
			return fmt.Errorf("%w: offset %d", errLeaderLacks, offset)
		}
		c.fetched, offset, left = c.fetched[theirs.Size:], theirs.Next(), left-int64(n)
	}
	return nil
}

func (c *strayComparison) compare(h segment.Header, stored *io.SectionReader) error {
	c.rules.Begin(h)
	for h.Last >= c.start {
		theirs, _, err := c.decoder.Next(c.fetched)
		if err != nil { // a response may end within a batch
			if err := c.fetch(h.Last); err != nil {
				return err
			}
			continue
		}
		step := c.rules.Against(theirs)
		if step == retired.SkipOwn {
			return nil
		}
		next := c.fetched[:theirs.Size]
		c.fetched = c.fetched[theirs.Size:]
		if step == retired.SkipTheirs {
			continue
		}
		c.own = slices.Grow(c.own[:0], len(next))[:min(len(next), h.Size)]
		if _, err := io.ReadFull(stored, c.own); err != nil {
			return err
		}
		if !bytes.Equal(c.own, next) { // the bytes include the length
			return fmt.Errorf("%w: offset %d", errLeaderLacks, h.Base)
		}
		c.rules.Equal()
		return nil
	}
	c.rules.BeforeStart()
	return nil
}

// fetch reads at least one batch from the offset on, or learns that the leader's log begins after it.
func (c *strayComparison) fetch(offset ids.Offset) error {
	ctx, cancel := conn.WithSilenceTimeout(c.m.workers.Context(), peerTimeout)
	defer cancel()
	for c.m.workers.Pause(strayFetchPause) && ctx.Err() == nil {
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
		c.fetched = got.RecordBatches
		if len(c.fetched) > 0 { // otherwise the leader is reading remote storage
			first, _, err := c.decoder.Next(c.fetched)
			if err == nil && first.Last < offset {
				err = fmt.Errorf("the leader returns no batch with offset %d", offset)
			}
			return err
		}
	}
	return fmt.Errorf("the leader returns no records at offset %d", offset)
}

func (c *strayComparison) readStart(ctx context.Context) error {
	start, err := c.peers.logStart(ctx, c.leader)
	if err == nil {
		c.start, c.fetched = start, nil
	}
	return err
}
