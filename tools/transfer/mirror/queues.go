package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// A queue's copy gets the finished jobs after its start offset, unless one end runs Apache Kafka or an older release. These jobs
// then show only in the lag. The lag of Apache Kafka counts markers. That of gregor leaves out markers, and jobs that wait for
// their time.

// isApacheKafka reports whether no broker runs gregor.
func isApacheKafka(ctx context.Context, cl *kgo.Client) (bool, error) {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return false, err
	}
	for _, b := range cluster.Brokers {
		versions, err := admin.Versions(ctx, cl.Broker(int(b.NodeID)), extensions.GregorPeer)
		if err != nil || extensions.Supports(extensions.PeerOf(versions), extensions.GregorPeer) {
			return false, err
		}
	}
	return true, nil
}

// finishedEnds returns the log end for each queue that has no lag, but an earlier start offset. The ends must have been read
// before the lag.
func finishedEnds(source groups, ends map[string][]int64) groups {
	found := groups{}
	for g, list := range source {
		for tp, o := range list {
			isFinished := g.isQueue && o.unfinished == 0
			if !isFinished || int(tp.Partition) >= len(ends[tp.Topic]) || o.at >= ends[tp.Topic][tp.Partition] {
				continue
			}
			o.at = ends[tp.Topic][tp.Partition]
			found.set(g, tp, o)
		}
	}
	return found
}

// skipFinishedJobs moves such queues to the log end. In Apache Kafka, the start offset of a queue stays before the jobs that were finished last.
func skipFinishedJobs(source groups, ends map[string][]int64) {
	for g, list := range finishedEnds(source, ends) {
		maps.Copy(source[g], list)
	}
}

// copiedEnds returns the ends of the copies that the queues read.
func (s *state) copiedEnds(known groups) map[string][]int64 {
	ends := map[string][]int64{}
	for g, list := range known {
		if !g.isQueue {
			continue
		}
		for tp := range list {
			if t := s.copies[tp.Topic]; t != nil && t.isActive && ends[tp.Topic] == nil {
				for _, p := range t.partitions {
					ends[tp.Topic] = append(ends[tp.Topic], p.read().copied)
				}
			}
		}
	}
	return ends
}

// readRoundWithQueues is readRound for a source that still runs. The queues of an earlier round skip their finished jobs.
func (m *Mirror) readRoundWithQueues(ctx context.Context, earlier groups) *round {
	ends := m.state.Load().copiedEnds(earlier)
	r := m.readRound(ctx)
	if len(finishedEnds(r.groups, ends)) == 0 {
		return r
	}
	ctx, cancel := context.WithTimeout(ctx, idleRoundInterval)
	defer cancel()
	if isKafka, _ := isApacheKafka(ctx, m.Source.Client); isKafka { // in doubt, a failover repeats these jobs
		skipFinishedJobs(r.groups, ends)
	}
	return r
}

func (g groups) removeWithStates() {
	for _, list := range g {
		maps.DeleteFunc(list, func(_ ids.TopicPartition, o offset) bool { return o.state != "" })
	}
}

// checkQueues refuses a switch that would repeat jobs.
func (p *promotion) checkQueues(ctx context.Context, source groups, ends map[string][]int64) error {
	queues := slices.DeleteFunc(source.sorted(), func(g reader) bool { return !g.isQueue })
	copies, err := readGroups(ctx, p.Destination.Client, queues, p.Topics)
	if err != nil {
		return fmt.Errorf("the destination: %w", err)
	}
	for _, g := range queues {
		for tp, o := range source[g] {
			if int(tp.Partition) >= len(ends[tp.Topic]) {
				continue
			}
			copy, isCopied := copies[g][tp]
			hasSameJobs := isCopied && (o.unfinished >= 0 && o.unfinished == copy.unfinished || o.state != "" && o.state == copy.state)
			if max(o.unfinished, 0) < ends[tp.Topic][tp.Partition]-o.at && !hasSameJobs {
				return stopf("the queue %s may have finished jobs after an unfinished or waiting one in %v, which would run again; "+
					"let its workers finish the rest, or accept that with --failover", g.name, tp)
			}
		}
	}
	return nil
}
