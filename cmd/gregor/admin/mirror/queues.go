package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// A queue's copy begins at its first unfinished job. Only the source knows which jobs were finished after that, and shows it only
// by its lag. The lag of Apache Kafka counts markers. That of gregor leaves out markers, and jobs that wait for their time.

// isApacheKafka reports whether no broker is a gregor that knows waiting jobs.
func isApacheKafka(ctx context.Context, cl *kgo.Client) (bool, error) {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return false, err
	}
	for _, b := range cluster.Brokers {
		versions, err := admin.Versions(ctx, cl.Broker(int(b.NodeID)), extensions.RestoredBatches)
		if err != nil || extensions.Supports(extensions.PeerOf(versions), extensions.RestoredBatches) {
			return false, err
		}
	}
	return true, nil
}

// skipFinishedJobs moves a queue without lag to the end of a source that stands still. The start that Apache Kafka shows
// can stay behind finished jobs.
func (p *promotion) skipFinishedJobs(source groups, ends map[string][]int64) {
	for g, list := range source {
		for tp, o := range list {
			if p.isFromKafka && g.isQueue && o.unfinished == 0 && int(tp.Partition) < len(ends[tp.Topic]) {
				o.at = ends[tp.Topic][tp.Partition]
				list[tp] = o
			}
		}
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
			hasSameJobs := isCopied && o.unfinished >= 0 && o.unfinished == copy.unfinished
			if max(o.unfinished, 0) < ends[tp.Topic][tp.Partition]-o.at && !hasSameJobs {
				return stopf("the queue %s may have finished jobs after an unfinished or waiting one in %v, which would run again; "+
					"let its workers finish the rest, or accept that with --failover", g.name, tp)
			}
		}
	}
	return nil
}
