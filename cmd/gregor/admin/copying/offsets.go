package copying

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/share"
	"github.com/gregorbroker/gregor/storage/backup"
)

// GroupOffsets has the offsets of one group or queue, and the errors of single topics.
type GroupOffsets struct {
	ByTopic map[string][]backup.Offset
	Errs    map[string]error
}

// ReadOffsets returns all offsets of a group or a queue. One that does not exist has none.
func ReadOffsets(ctx context.Context, cl *kgo.Client, group string, isQueue bool) (GroupOffsets, error) {
	g := GroupOffsets{map[string][]backup.Offset{}, map[string]error{}}
	read := g.readCommitted
	if isQueue {
		read = g.readStarts
	}
	if err := read(ctx, cl, group); !errors.Is(err, kerr.GroupIDNotFound) {
		return g, err
	}
	return g, nil
}

func (g GroupOffsets) readCommitted(ctx context.Context, cl *kgo.Client, name string) error {
	fetched, ok := kadm.NewClient(cl).FetchManyOffsets(ctx, name)[name]
	if !ok {
		return admin.ErrNoAnswer
	}
	fetched.Fetched.Each(func(o kadm.OffsetResponse) {
		g.add(o.Topic, backup.Offset{Group: name, Partition: o.Partition, Offset: o.At, Metadata: o.Metadata, Epoch: o.LeaderEpoch}, o.Err)
	})
	return fetched.Err
}

func (g GroupOffsets) readStarts(ctx context.Context, cl *kgo.Client, name string) error {
	found := share.AskOffsets(ctx, cl, name)[name]
	for _, t := range found.Topics {
		for _, p := range t.Partitions {
			g.add(t.Topic, backup.Offset{Group: name, Queue: true, Partition: p.Partition, Offset: p.StartOffset}, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return admin.WithoutMessage(found.Err)
}

func (g GroupOffsets) add(topic string, o backup.Offset, err error) {
	if err != nil {
		g.Errs[topic] = err
	} else if o.Offset >= 0 {
		g.ByTopic[topic] = append(g.ByTopic[topic], o)
	}
}
