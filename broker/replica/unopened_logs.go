package replica

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"go.uber.org/zap"
)

const (
	// openInterval is the time between two rounds of openUnopenedLogs.
	openInterval = time.Second
	// maxOpenedAtOnce is the maximum number of logs opened per round. An open log uses a
	// file until it has been idle for 30 seconds. With 100,000 partitions, opening much
	// faster would exceed the limit of open files.
	maxOpenedAtOnce = 20
	// maxSummaryTime is the maximum time per round for log summaries. One summary takes about 30 µs, so
	// 100,000 logs need 60 rounds, which is about a minute. After a crash, a summary takes longer, because
	// the log is recovered first.
	maxSummaryTime = 50 * time.Millisecond
)

// unopenedLog is a log on disk that has not been opened since the start of the broker.
type unopenedLog struct {
	p *Partition
	// config is the configuration with which the log was last summarized, nil if the log has not been
	// summarized.
	config *partlog.Config
	newest int64 // newest timestamp in ms, see partlog.Summary
	rollAt int64 // see partlog.Summary
}

// isDue reports whether the log must be opened.
func (r *unopenedLog) isDue(now int64) bool {
	c := r.config
	hasExpired := c.Delete && c.RetentionMs >= 0 && r.newest < now-c.RetentionMs
	return r.newest == math.MinInt64 || hasExpired || r.rollAt < now
}

// openUnopenedLogs opens unused logs when retention or compaction has work to do in them, or when the
// metadata names another directory for them. It starts when the metadata has caught up and stray logs
// were renamed. It ends when all logs were opened.
//
// The files of an unopened log are read once, because the log does not grow. They are read again when
// the configuration of its topic changes. For retention by time, the newest timestamp is checked in
// each round, without disk access.
func (m *Manager) openUnopenedLogs() {
	select {
	case <-m.workers.Stopped():
		return
	case <-m.caughtUp:
	}
	interval := m.broker.Load().Time(prop.LogRetentionCheckIntervalMs, time.Millisecond)
	for rest := m.unopenedLogs(); len(rest) > 0; {
		wait := logdir.UrgentRetentionIntervalMs * time.Millisecond
		if at := m.openNextLogs(rest); at < len(rest) {
			rest, wait = slices.Concat(rest[at:], rest[:at]), openInterval // the next round continues where this one ended
		}
		rest = slices.DeleteFunc(rest, func(r unopenedLog) bool { return r.p == nil })
		if len(rest) > 0 && !m.workers.Pause(min(wait, interval)) {
			return
		}
	}
}

// unopenedLogs returns the logs of this broker's partitions that are on disk and not open.
func (m *Manager) unopenedLogs() (rest []unopenedLog) {
	for _, tp := range m.opts.Logs.Unopened() {
		if p, err := m.Get(tp); err == nil {
			rest = append(rest, unopenedLog{p: p})
		}
	}
	return rest
}

// openNextLogs opens the logs that need maintenance. It stops when a limit of the round is reached,
// and returns the index at which it stopped. Entries whose log is already open are set to their zero
// value.
func (m *Manager) openNextLogs(rest []unopenedLog) int {
	began, now, opened := time.Now(), m.opts.Clock(), 0
	for i := range rest {
		r := &rest[i]
		if m.workers.Stopping() || opened == maxOpenedAtOnce {
			return i
		}
		isUnopened := r.p != nil && r.p.log.Load() == nil
		if !isUnopened || r.p.offline.Load() || r.p.retired.Load() || m.lacksStoreFor(r.p.topic.name) {
			*r = unopenedLog{}
			continue
		}
		p := r.p
		if c := p.topic.settings().Log; c != r.config {
			if i > 0 && time.Since(began) >= maxSummaryTime {
				return i
			}
			summarized, ok := unlessOffline(p, func() unopenedLog { return m.summarize(p, c) })
			if !ok {
				continue
			}
			*r = summarized
		}
		if !r.isDue(now) {
			continue
		}
		err, ok := unlessOffline(p, func() error {
			_, err := p.opened()
			return err
		})
		if !ok || errors.Is(err, errAwaitsMetadata) {
			continue
		}
		if err != nil && !p.retired.Load() {
			m.log.Error("Cannot open a log; retention is not applied to it", zap.Stringer("partition", p.TP()), zap.Error(err))
		}
		*r = unopenedLog{}
		opened++
	}
	return len(rest)
}

func (m *Manager) summarize(p *Partition, c *partlog.Config) unopenedLog {
	r := unopenedLog{p: p, config: c}
	if m.mustOpen(&r) {
		r.newest = math.MinInt64
	}
	return r
}

// mustOpen reports whether the log must be opened now. It calls Logs.Summarize, which examines the log
// without opening it, and stores the newest timestamp in r.newest.
func (m *Manager) mustOpen(r *unopenedLog) bool {
	tp := r.p.TP()
	g, dir, ok := m.opts.Logs.Summarize(tp, r.config)
	if !ok {
		return true // the log is open now, or it could not be opened, and the next attempt returns the same error
	}
	r.newest, r.rollAt = g.NewestTimestamp, g.RollAt
	r.p.unopened.Store(new(g.Extent))
	reg := m.Image().Topics.Partition(tp)
	if reg == nil {
		return g.HasWork
	}
	noted, here := reg.DirectoryOf(m.opts.Node)
	return g.HasWork || here && noted != dir.ID()
}
