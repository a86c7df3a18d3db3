package compact

import (
	"math"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
)

// A log with max.compaction.lag.ms is cleaned again when its first tombstone has expired, because a key may be personal data
// too. Other logs keep their tombstones until new records cause a cleaning, as in Kafka, which gives slow consumers more time.
//
// The cleaner knows that time from its last cleaning. After a start it reads the cleaned part of such a log once.

// unknownDue is a value of Stats.TombstonesDue.
const unknownDue = -1

// tombstoneDeadline is Stats.TombstonesDue for the last cleaning of a log.
type tombstoneDeadline struct {
	log *partlog.Log
	at  int64
}

// noteTombstones records that the log keeps tombstones with this horizon, which is -1 if they have none.
func (c *cleaner) noteTombstones(horizon int64) {
	c.stats.TombstonesDue = min(c.stats.TombstonesDue, max(horizon, 0))
}

// findTombstones returns Stats.TombstonesDue without changing the log.
func findTombstones(l *partlog.Log, o Options) (int64, error) {
	sealed, err := l.Sealed()
	if err != nil {
		return unknownDue, err
	}
	c := newCleaner(l, o)
	c.stats.TombstonesDue = math.MaxInt64
	for _, s := range sealed.Segments {
		if s.Next > o.FirstDirty {
			break
		}
		if err := c.each(s.Base, c.findTombstone); err != nil {
			return unknownDue, err
		}
	}
	return c.stats.TombstonesDue, nil
}

func (c *cleaner) findTombstone(h *segment.Header, v batch.View) error {
	if h.Control() || h.Count == 0 {
		return nil
	}
	defer c.it.Release()
	if err := c.it.Reset(v); err != nil {
		return err
	}
	for c.it.Next(&c.record) {
		if c.record.Value == nil {
			c.noteTombstones(horizonOf(v))
			return nil
		}
	}
	return c.it.Err()
}

// tombstonesDue returns Stats.TombstonesDue for a log.
func (c *Cleaner) tombstonesDue(tp ids.TopicPartition, log *partlog.Log) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d := c.deadlines[tp]; d.log == log {
		return d.at
	}
	return unknownDue
}

func (c *Cleaner) setTombstonesDue(cand candidate, at int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deadlines == nil {
		c.deadlines = map[ids.TopicPartition]tombstoneDeadline{}
	}
	c.deadlines[cand.tp] = tombstoneDeadline{cand.log, at}
}

// forgetDeadlines keeps only the deadlines of the given partitions.
func (c *Cleaner) forgetDeadlines(except map[ids.TopicPartition]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tp := range c.deadlines {
		if !except[tp] {
			delete(c.deadlines, tp)
		}
	}
}

// tombstoneWork returns what the tombstones in the cleaned part of a log need now.
func (c *Cleaner) tombstoneWork(tp ids.TopicPartition, log *partlog.Log, now int64) work {
	switch due := c.tombstonesDue(tp, log); {
	case log.Config().DeleteRetentionMs > math.MaxInt64-now: // such tombstones get no horizon
		return noWork
	case due == unknownDue:
		return searchTombstones
	case due > c.Set.ExpiryTime(now), c.isReplicaBehind(tp):
		return noWork
	}
	return removeTombstones
}
