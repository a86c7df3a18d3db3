package consume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// newPartitionsInterval is the time after which --follow looks for new topics and partitions.
const newPartitionsInterval = 2 * time.Second

// findPartitions creates the cursors of the partitions that exist at the start.
func (r *reader) findPartitions(ctx context.Context) error {
	found, err := admin.FindTopics(ctx, r.cl, r.topics...)
	if err != nil {
		return err
	}
	r.refreshedAt = time.Now()
	for _, name := range r.topics {
		t := found[name]
		switch err := admin.TypedTopicError(ctx, r.cl, t); {
		case r.follow && t.ErrorCode == kerr.UnknownTopicOrPartition.Code:
			command.Notice("waiting for %v", err)
		case err != nil:
			r.errs = append(r.errs, err)
		default:
			r.addCursors(t, r.start)
			r.leaderless[name] = admin.Leaderless(t, r.partitions)
			for _, id := range r.partitions {
				if !r.seen[partition{name, id}] {
					r.errs = append(r.errs, fmt.Errorf("topic %s has no partition %d: write a number from 0 to %d", name, id, len(t.Partitions)-1))
				}
			}
		}
	}
	return nil
}

func (r *reader) addCursors(t kmsg.MetadataResponseTopic, from position) {
	for _, p := range t.Partitions {
		key := partition{*t.Topic, p.Partition}
		_, wasRead := r.ranges[key]
		if r.located != nil && r.offsets.committed(key) >= 0 || r.repeatsRanges && !wasRead {
			continue
		}
		if !r.seen[key] && (r.partitions == nil || slices.Contains(r.partitions, p.Partition)) {
			r.seen[key] = true
			r.cursors[key] = &cursor{partition: key, topicID: t.TopicID, leader: p.Leader, epoch: p.LeaderEpoch, from: from,
				nextEpoch: r.offsets.epoch(key)}
		}
	}
}

// Refresh asks for the leaders while a partition fails. With --follow it also adds new partitions, from their start.
func (r *reader) Refresh(ctx context.Context) {
	due := r.follow && time.Since(r.refreshedAt) >= newPartitionsInterval
	for _, c := range r.cursors {
		due = due || c.IsFailing()
	}
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, newPartitionsInterval)
	defer cancel()
	found, _ := admin.FindTopics(ctx, r.cl, r.topics...) // after an error the leaders stay, and report their own errors
	r.refreshedAt = time.Now()
	for name, t := range found {
		r.leaderless[name] = admin.Leaderless(t, r.partitions)
		if r.follow {
			r.addCursors(t, position{kind: atStart})
		}
		for _, p := range t.Partitions {
			switch c := r.cursors[partition{name, p.Partition}]; {
			case c == nil:
			case c.topicID != t.TopicID:
				r.fail(c, time.Now(), logread.Permanent(errors.New("the topic was deleted and created again")))
			case p.Leader < 0 && r.LacksQuorum():
				// A leader without a lease stops naming itself, so that clients look for its successor. None can be elected.
			default:
				c.leader, c.epoch = p.Leader, p.LeaderEpoch
			}
		}
	}
}
