package nodes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

const (
	tieredWorkload = "tiered"
	tieredTopic    = "tiered" // keeps all its records
)

// startTiered writes to four topics with remote storage, whose records soon leave the local disks. One keeps its records, one
// has transactions, one loses records to DeleteRecords, and one to retention.ms.
func startTiered(r *run) (func() error, error) {
	kept, err1 := r.newTieredStream(tieredTopic, r.size.part(partitions, 16, 4))
	txns, err2 := r.newTieredStream("tiered-transactions", 1)
	deleted, err3 := r.newTieredStream("tiered-deletions", 1)
	expiring, err4 := r.newTieredStream("tiered-retention", 1, "retention.ms", ms(r.session()))
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return nil, err
	}
	kept.newProducer("", load.Idempotent).produce(1)
	kept.watchLocalStart(kept.follow())
	kept.lookUp()
	kept.reread(false)

	writers, err := txns.transact(2)
	if err != nil {
		return nil, err
	}
	committed := txns.reread(true)

	deleted.newProducer("", load.AcksAll).produce(1)
	position := deleted.follow()
	deleted.deleteRecords(r.timeout/2, func() int64 { return position(0) / 2 }).store = true // a new follower needs the store
	deleted.newRereader(false).sample()

	expiring.newProducer("", load.AcksAll).produce(1)
	expiring.watchRetention(r.session())

	return func() error {
		all := []*stream{kept, txns, deleted, expiring}
		if err := r.awaitEmptyLogs(all); err != nil {
			return err
		}
		logs, err := writers.judge()
		if err != nil {
			return err
		}
		committed.compare(logs)
		starts := kadm.ListedOffsets{}
		for _, s := range all {
			listed, _, err := s.bounds(false)
			if err != nil {
				return err
			}
			starts[s.topic] = listed[s.topic]
		}
		return r.checkStore(starts)
	}, nil
}

// newTieredStream creates a topic whose replicas roll their segments often, and at different offsets.
func (r *run) newTieredStream(topic string, partitions int, configs ...string) (*stream, error) {
	s, err := r.newStream(topic, partitions, append(configs, "remote.storage.enable", "true", "local.retention.ms", ms(r.timeout/5),
		"segment.ms", ms(r.tierInterval()), "segment.jitter.ms", ms(r.tierInterval()*2/3))...)
	s.tiered = true
	return s, err
}

// isRemote reports whether an offset has left the leader's disk. Local retention passes a consumer that pauses for a few seconds.
func (s *stream) isRemote(partition int32, offset int64) bool {
	ctx, cancel := context.WithTimeout(context.Background(), s.r.timeout)
	defer cancel()
	listed, _ := s.r.admin.ListLocalLogStartOffsets(ctx, s.topic)
	start, ok := listed.Lookup(s.topic, partition)
	if !ok || start.Err != nil || start.Offset <= offset {
		return false
	}
	s.r.logs.note(fmt.Sprintf("the consumer of %s needs offset %d from the store", s.parts[partition].Name, offset))
	return true
}

// watchLocalStart adds the progress that the records of the first partition are copied, and then leave the leader's disk.
func (s *stream) watchLocalStart(position func(partition int32) int64) {
	moved := s.r.watch(&progress{name: "the local start of " + s.parts[0].Name, controller: true, store: true, copies: true})
	s.r.write(func(ctx context.Context) {
		begun, goal := s.r.now(), position(0)
		s.r.every(ctx, 100*time.Millisecond, func(ctx context.Context) {
			listed, _ := s.r.admin.ListLocalLogStartOffsets(ctx, s.topic)
			if start, ok := listed.Lookup(s.topic, 0); ok && start.Err == nil && start.Offset > goal {
				moved.mark(begun)
				begun, goal = s.r.now(), start.Offset
			}
		})
	})
}

// watchRetention checks that the log start of the first partition passes only records that are older than the retention, and
// at last all of them.
func (s *stream) watchRetention(retention time.Duration) {
	s.parts[0].Deletions = []history.Deletion{{Before: math.MaxInt64, Outcome: history.Unknown}} // the history knows no retention
	s.r.write(func(ctx context.Context) {
		s.r.every(ctx, 200*time.Millisecond, func(ctx context.Context) {
			listed, _ := s.r.admin.ListStartOffsets(ctx, s.topic)
			start, ok := listed.Lookup(s.topic, 0)
			if !ok || start.Err != nil {
				return
			}
			oldest := time.Now().Add(-retention).UnixMilli()
			s.edit(0, func(h *history.Partition) {
				for _, sent := range h.Sends {
					if sent.Outcome == history.OK && sent.Offset < start.Offset && sent.Timestamp > oldest {
						s.r.violate("early-expiry: %s starts at %d, and offset %d expires in %d ms", h.Name, start.Offset, sent.Offset, sent.Timestamp-oldest)
						return
					}
				}
			})
		})
	})
	s.r.settle = append(s.r.settle, func() error {
		return s.r.await("the retention of "+s.topic, func(context.Context) (int, error) {
			starts, ends, err := s.bounds(false)
			if left := ends[s.topic][0].Offset - starts[s.topic][0].Offset; err == nil && left > 0 {
				return int(left), fmt.Errorf("%d records remain", left)
			}
			return 0, err
		})
	})
}

// awaitEmptyLogs waits until no replica has a record on its disk. The replicas are then read from the store alone.
func (r *run) awaitEmptyLogs(streams []*stream) error {
	set, replicas := kadm.TopicsSet{}, 0
	for _, s := range streams {
		for p := range s.parts {
			set.Add(s.topic, int32(p))
			replicas += r.replicas()
		}
	}
	return r.await("the deletion of local segments", func(ctx context.Context) (left int, err error) {
		found := 0
		for id := range int32(r.size[brokers]) {
			dirs, failed := r.admin.DescribeBrokerLogDirs(ctx, id+1, set)
			if failed != nil {
				return 0, failed
			}
			dirs.EachPartition(func(p kadm.DescribedLogDirPartition) {
				if found++; p.Size > 0 {
					left, err = left+int(p.Size), fmt.Errorf("local-segments: broker %d keeps %d bytes of %s-%d in %s", p.Broker, p.Size, p.Topic, p.Partition, p.Dir)
				}
			})
		}
		if err == nil && found < replicas {
			err = fmt.Errorf("the brokers describe %d of %d replicas", found, replicas)
		}
		return left, err
	})
}
