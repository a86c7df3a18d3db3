package main

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// endsTimeout limits the time that a request for metrics may wait for responses of other brokers.
const endsTimeout = 3 * time.Second

// logEnds finds the high watermarks of partitions, which are needed to compute the lag of groups. For
// partitions that other brokers lead, it sends requests to these brokers, as a client does.
type logEnds struct {
	replicas *replica.Manager
	seed     string // address of this broker's inter-broker listener
	dialer   conn.Dialer
	logger   *zap.Logger
}

// newLogEnds returns a logEnds that uses the inter-broker listener, like the broker itself.
func newLogEnds(b *brokerRole, log *zap.Logger) *logEnds {
	e := &logEnds{replicas: b.replicas, logger: log, dialer: conn.Dialer{Security: b.security[b.node.InterBroker], Timeout: endsTimeout}}
	for _, a := range b.node.Advertised {
		if a.Name == b.node.InterBroker {
			e.seed = net.JoinHostPort(orLocalhost(a), strconv.Itoa(a.Port))
		}
	}
	return e
}

// find implements monitor.Ends.
func (e *logEnds) find(list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	known := make(map[ids.TopicPartition]ids.Offset, len(list))
	far := map[string]bool{}
	for _, tp := range list {
		p, err := e.replicas.Get(tp)
		if err != nil || p.CheckLeader(ids.NoEpoch) != nil {
			if e.replicas.Image().Topics.Partition(tp) != nil {
				far[tp.Topic] = true
			}
			continue
		}
		if p.Stalled() {
			continue
		}
		if _, hw, _, err := e.replicas.Offsets(tp); err == nil {
			known[tp] = hw
		}
	}
	if len(far) > 0 {
		e.ask(far, known)
	}
	return known
}

// ask requests the high watermarks of partitions that other brokers lead, and stores them in the
// argument `known`.
func (e *logEnds) ask(topics map[string]bool, known map[ids.TopicPartition]ids.Offset) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(e.seed), kgo.ClientID("gregor-lag"), kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return e.dialer.Dial(ctx, address) }),
		kgo.RetryTimeout(endsTimeout))
	if err != nil {
		e.logger.Warn("Lag of partitions on other brokers is not measured", zap.Error(err))
		return
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), endsTimeout)
	defer cancel()
	names := make([]string, 0, len(topics))
	for t := range topics {
		names = append(names, t)
	}
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, names...)
	if err != nil {
		e.logger.Warn("Some brokers did not tell where their partitions end; their lag is missing in this scrape", zap.Error(err))
	}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Err == nil {
			known[ids.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = ids.Offset(o.Offset)
		}
	})
}

// recordAge returns the age, in ms, of the record batch that contains the given offset. The bool is
// false if this broker does not lead the partition or consumers cannot read the offset.
func (b *brokerRole) recordAge(tp ids.TopicPartition, offset ids.Offset) (int64, bool) {
	if p, err := b.replicas.Get(tp); err != nil || p.Stalled() {
		return 0, false
	}
	res, err := b.replicas.Read(tp, replica.ReadOptions{From: offset, MaxBytes: 1, Isolation: replica.Uncommitted, MinOneBatch: true,
		CurrentEpoch: ids.NoEpoch, LastFetchedEpoch: ids.NoEpoch})
	if err != nil {
		return 0, false
	}
	defer res.Slice.Release()
	header := make([]byte, batch.HeaderSize)
	if res.Slice.Len < len(header) {
		return 0, false
	}
	if _, err := res.Slice.ReadAt(header, 0); err != nil {
		return 0, false
	}
	return max(0, nowMs()-batch.View(header).BaseTimestamp()), true
}
