package nodes

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// growth is a topic that gets more partitions, with a share group and a consumer group that began at its end. Each new partition
// gets one record at once, which is newer than the subscriptions.
type growth struct {
	r     *run
	topic string
	added int32 // number of partitions

	mu        sync.Mutex
	delivered map[growthReader]bool
}

// growthReader is a partition from which one of the groups has got a record.
type growthReader struct {
	share     bool
	partition int32
}

// startGrowth adds a partition before each fault, and after the last one.
func startGrowth(r *run) (func() error, error) {
	g := &growth{r: r, topic: "growth", delivered: map[growthReader]bool{}}
	if err := r.createTopic(r.replicated(g.topic, 1)); err != nil {
		return nil, err
	}
	r.read(func(ctx context.Context) { g.member(ctx, true, kgo.ShareGroup(g.topic)) })
	r.read(func(ctx context.Context) {
		g.member(ctx, false, kgo.ConsumerGroup(g.topic+"-consumers"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	})
	r.calm = append(r.calm, g.grow)
	return g.judge, r.retry("the groups of "+g.topic+" to begin", func(ctx context.Context) error {
		if len(g.missing()) == 0 {
			return nil
		}
		return errors.Join(g.write(ctx), errors.New("a group has got no record"))
	})
}

func (g *growth) member(ctx context.Context, share bool, options ...kgo.Opt) {
	cl := g.r.newClient(append(options, kgo.ConsumeTopics(g.topic))...)
	defer cl.Close()
	for ; ctx.Err() == nil; g.r.pause(ctx, tick) {
		cl.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.delivered[growthReader{share, record.Partition}] = true
		})
	}
}

func (g *growth) grow() error {
	g.added++
	return g.r.retry(fmt.Sprint("a record in the new partition ", g.added, " of ", g.topic), func(ctx context.Context) error {
		resp, err := g.r.admin.UpdatePartitions(ctx, int(g.added)+1, g.topic)
		if err = errors.Join(err, resp.Error()); err != nil && !errors.Is(err, kerr.InvalidPartitions) { // an earlier attempt may have added it
			return err
		}
		return g.write(ctx)
	})
}

// write sends a record to the last partition, with a client that has no old metadata.
func (g *growth) write(ctx context.Context) error {
	cl := g.r.newClient(kgo.WithContext(ctx), kgo.DisableIdempotentWrite())
	defer cl.Close()
	return produceAndWait(ctx, cl, &kgo.Record{Topic: g.topic, Partition: g.added})
}

// missing returns the partitions from which a group has got no record.
func (g *growth) missing() (list []int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p := range g.added + 1 {
		if !g.delivered[growthReader{true, p}] || !g.delivered[growthReader{false, p}] {
			list = append(list, p)
		}
	}
	return list
}

func (g *growth) judge() error {
	return g.r.await("both groups to read each partition of "+g.topic, func(context.Context) (int, error) {
		if list := g.missing(); len(list) > 0 {
			return len(list), fmt.Errorf("undelivered: a group has no record of the added partitions %v", list)
		}
		return 0, nil
	})
}
