package replica

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
)

// Stats are the metrics of one partition.
type Stats struct {
	TP    ids.TopicPartition
	Leads bool
	// Replicas is the replication factor. It leaves out the replicas that a reassignment is adding (KIP-352).
	Replicas, ISR, Min int // Min is the ISR size that acks=all requires
	Offline            bool
	// Lag is the number of committed records that this follower lacked after its last fetch.
	Lag int64
	// Reassigning is true if this broker leads the partition and its replicas are being changed.
	Reassigning bool
	LogStats
}

// LogStats describe the log of a partition. Nothing is known while its disk stalls.
type LogStats struct {
	HasSize, HasHighWatermark, Opened bool

	partlog.Extent            // needs HasSize
	HighWatermark  ids.Offset // needs HasHighWatermark
	// End and LastStable need Opened.
	End, LastStable ids.Offset
	// Open is the open transaction that prevents the last stable offset from advancing, nil if there is
	// none.
	Open *producers.OpenTransaction
}

// ReplicationCounts counts events of replication since the start of the broker. The fields
// are safe for concurrent use.
type ReplicationCounts struct {
	ISRShrinks, ISRExpands atomic.Int64 // ISR changes of partitions that this broker leads
	ISRFailures            atomic.Int64 // changes that the controller refused
	FailingFetchers        atomic.Int64 // fetchers that cannot reach their leader at present
}

// Replication returns the counts of this broker.
func (m *Manager) Replication() *ReplicationCounts { return &m.counts }

// UnderReplicated reports whether this broker leads the partition and its ISR is smaller than the replication factor.
func (s *Stats) UnderReplicated() bool { return s.Leads && s.ISR < s.Replicas }

// UnderMinISR reports whether the ISR is too small for acks=all.
func (s *Stats) UnderMinISR() bool { return s.Leads && s.ISR < s.Min }

// AtMinISR reports whether acks=all would fail if one more replica left the ISR.
func (s *Stats) AtMinISR() bool { return s.Leads && s.ISR == s.Min }

// Stats returns the metrics of every partition of this broker. It opens no log. It stops waiting for the logs of a
// disk when the disk stalls or ctx ends.
func (m *Manager) Stats(ctx context.Context) []Stats {
	img := m.Image()
	var parts []*Partition
	for p := range m.Each {
		if img.Topics.ByID(p.TopicID()) != nil {
			parts = append(parts, p)
		}
	}
	all, open := make([]Stats, len(parts)), map[*disks.Disk][]int{}
	for i, p := range parts {
		d := p.disk()
		all[i] = p.stats(img.Topics.ByID(p.TopicID()).Partition(p.index))
		switch all[i].Offline = p.offline.Load() || d != nil && d.Err() != nil; {
		case all[i].Offline:
		case p.log.Load() == nil:
			all[i].LogStats = p.unopenedStats()
		default:
			open[d] = append(open[d], i)
		}
	}
	var collectors sync.WaitGroup
	for d, indexes := range open {
		collectors.Go(func() {
			giveUp := func() bool { return ctx.Err() != nil || d != nil && d.StalledRecently(m.opts.Monotonic()) }
			for k, s := range collectUnless(giveUp, len(indexes), func(k int) LogStats { return parts[indexes[k]].logStats() }) {
				all[indexes[k]].LogStats = s
			}
		})
	}
	collectors.Wait()
	return all
}

// collectUnless returns the results of read(0) to read(n-1). If giveUp returns true first, even while a call
// blocks, it returns the results so far.
func collectUnless[T any](giveUp func() bool, n int, read func(int) T) []T {
	results, done := make([]T, n), make(chan struct{})
	var finished atomic.Int64
	go func() {
		defer close(done)
		for i := 0; i < n && !giveUp(); i++ {
			results[i] = read(i)
			finished.Add(1)
		}
	}()
	logdir.Await(done, giveUp)
	return results[:finished.Load()]
}

func (p *Partition) stats(reg *image.Partition) Stats {
	s := Stats{TP: p.TP(), Leads: p.role.Load().leads, Min: p.topic.settings().MinISR, Lag: p.lag.Load()}
	if reg != nil {
		s.Replicas, s.ISR = len(reg.Replicas)-len(reg.Adding), len(reg.ISR)
		s.Min = min(s.Min, len(reg.Replicas))
		s.Reassigning = s.Leads && reg.Reassigning()
	}
	return s
}

// logStats describes the open log. It waits for the log's lock.
func (p *Partition) logStats() LogStats {
	log := p.log.Load()
	if log == nil {
		return LogStats{}
	}
	s := LogStats{HasSize: true, HasHighWatermark: true, Opened: true}
	s.Start, s.End = log.StartOffset(), log.EndOffset()
	s.LastStable = p.LastStable() // must be loaded before the high watermark, see Partition.role
	s.HighWatermark = p.HighWatermark()
	s.Bytes, s.Segments = log.Size(), log.Segments()
	if s.LastStable < s.HighWatermark {
		if t, ok := log.OldestTransaction(); ok {
			s.Open = &t
		}
	}
	return s
}

// unopenedStats describes a log that is not open, without I/O.
func (p *Partition) unopenedStats() LogStats {
	logs := p.m.opts.Logs
	if e := p.unopened.Load(); e != nil { // after a crash, the checkpoint of the high watermark may be too old
		return LogStats{HasSize: true, Extent: *e, HasHighWatermark: logs.CleanShutdown(), HighWatermark: max(logs.HighWatermark(p.TP()), e.Start)}
	}
	if logs.FoundDir(p.TP()) != nil || p.m.disks.OfflineDirs() > 0 {
		return LogStats{}
	}
	_, _, opened := logs.Partition(p.TP()) // if it was not opened just now, the partition has no files yet
	return LogStats{HasSize: !opened, HasHighWatermark: !opened}
}

func (c *ReplicationCounts) isrChanged(before, after int) {
	switch {
	case after < before:
		c.ISRShrinks.Add(1)
	case after > before:
		c.ISRExpands.Add(1)
	}
}
