package group

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// committedOffsets are the offsets of one group, or the reason why they are not known.
type committedOffsets struct {
	offsets map[ids.TopicPartition]admin.Offset
	err     error
}

// fetchCommitted returns an entry for each group, with one request to each coordinator.
func fetchCommitted(ctx context.Context, cl *kgo.Client, names ...string) map[string]committedOffsets {
	fetched := kadm.NewClient(cl).FetchManyOffsets(ctx, names...)
	out := make(map[string]committedOffsets, len(names))
	for _, name := range names {
		f, ok := fetched[name]
		c := committedOffsets{map[ids.TopicPartition]admin.Offset{}, f.Err}
		if !ok {
			c.err = admin.ErrNoAnswer
		}
		f.Fetched.Each(func(o kadm.OffsetResponse) {
			switch tp := (ids.TopicPartition{Topic: o.Topic, Partition: o.Partition}); {
			case isDeleted(o.Err):
			case o.Err != nil:
				c.offsets[tp] = admin.Offset{Offset: -1, Err: o.Err}
			case o.At >= 0:
				c.offsets[tp] = admin.Offset{Offset: o.At}
			}
		})
		out[name] = c
	}
	return out
}

// isDeleted reports whether an error means that a topic does not exist. A group keeps the offsets of a deleted topic
// until its coordinator learns of the deletion.
func isDeleted(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}

// Committed returns the partitions for which a group has an offset, or an error.
func Committed(ctx context.Context, cl *kgo.Client, name string) (map[ids.TopicPartition]kadm.OffsetResponse, error) {
	answer, ok := kadm.NewClient(cl).FetchManyOffsets(ctx, name)[name]
	if !ok {
		return nil, fmt.Errorf("committed offsets: %w", admin.ErrNoAnswer)
	}
	out := map[ids.TopicPartition]kadm.OffsetResponse{}
	answer.Fetched.Each(func(o kadm.OffsetResponse) {
		if o.At >= 0 || o.Err != nil {
			out[ids.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o
		}
	})
	return out, answer.Err
}
