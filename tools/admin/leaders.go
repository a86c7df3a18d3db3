package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/logread"
)

// ErrDeleted means that the topic of a Leaders no longer exists.
var ErrDeleted = errors.New("the topic was deleted during the run")

// UnknownFor is the time for which a topic's id must be unknown before the topic counts as deleted. A broker may have old metadata.
const UnknownFor = 5 * time.Second

// Leaders caches the leaders of one topic, and asks again after an error. It is safe for concurrent use.
type Leaders struct {
	Client *kgo.Client
	Topic  string
	ID     [16]byte // zero means whichever topic has the name

	known atomic.Pointer[kmsg.MetadataResponseTopic]
	gone  atomic.Bool
}

// Do calls f with a partition's leader until it succeeds, its error is permanent, or the time has passed. The position has no offset.
func (l *Leaders) Do(ctx context.Context, partition int32, wait time.Duration, f func(*kgo.Broker, logread.Position) error) error {
	return l.DoWithID(ctx, partition, wait, func(leader int32, at logread.Position) error { return f(l.Client.Broker(int(leader)), at) })
}

// DoWithID is like Do, for a caller that has its own connections.
func (l *Leaders) DoWithID(ctx context.Context, partition int32, wait time.Duration, f func(int32, logread.Position) error) error {
	seen := time.Now()
	return logread.Retry(ctx, wait, func() error {
		if l.gone.Load() {
			return logread.Permanent(ErrDeleted)
		}
		leader, at, err := l.Find(ctx, partition)
		if err == kerr.UnknownTopicID {
			l.gone.CompareAndSwap(false, time.Since(seen) > UnknownFor)
			return err
		}
		if err == nil {
			err = f(leader, at)
		}
		seen = time.Now()
		if err != nil {
			l.Forget()
		}
		return err
	})
}

// Describe returns the metadata of the topic, from memory if possible. The error is kerr.UnknownTopicID if no topic has ID.
func (l *Leaders) Describe(ctx context.Context) (*kmsg.MetadataResponseTopic, error) {
	if t := l.known.Load(); t != nil {
		return t, nil
	}
	found, err := FindTopics(ctx, l.Client, l.Topic)
	if err != nil {
		return nil, err
	}
	t := found[l.Topic]
	err = kerr.ErrorForCode(t.ErrorCode)
	isOther := l.ID != [16]byte{} && t.TopicID != l.ID
	if isOther && (err == nil || err == kerr.UnknownTopicOrPartition) {
		err = kerr.UnknownTopicID
	}
	if err != nil {
		return nil, err
	}
	l.Learn(t)
	return &t, nil
}

// Find returns the leader of a partition, from memory if possible. The position has no offset.
func (l *Leaders) Find(ctx context.Context, partition int32) (leader int32, at logread.Position, _ error) {
	t, err := l.Describe(ctx)
	if err != nil {
		return -1, at, err
	}
	i, found := slices.BinarySearchFunc(t.Partitions, partition, func(p kmsg.MetadataResponseTopicPartition, number int32) int {
		return cmp.Compare(p.Partition, number)
	})
	if !found || t.Partitions[i].Leader < 0 {
		return -1, at, kerr.LeaderNotAvailable
	}
	p := &t.Partitions[i]
	return p.Leader, logread.Position{Topic: l.Topic, TopicID: t.TopicID, Partition: partition, LeaderEpoch: p.LeaderEpoch}, nil
}

// Learn gives the cache a topic's metadata, with its partitions in any order.
func (l *Leaders) Learn(t kmsg.MetadataResponseTopic) {
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	l.known.Store(&t)
}

// Forget makes the next call ask the brokers.
func (l *Leaders) Forget() { l.known.Store(nil) }

// Range returns the log start and the high watermark of a partition.
func (l *Leaders) Range(ctx context.Context, partition int32, wait time.Duration) (start, end int64, err error) {
	err = l.Do(ctx, partition, wait, func(leader *kgo.Broker, at logread.Position) error {
		listed := logread.Reader{Send: leader.Request}.List(ctx, []logread.Position{at}, logread.Start, logread.End)[0]
		start, end = listed.Offsets[0], listed.Offsets[1]
		return listed.Err
	})
	return start, end, err
}

// EndOfEpoch returns the offset after the records of a leader epoch, or -1 if the leader does not report it.
func (l *Leaders) EndOfEpoch(ctx context.Context, partition int32, wait time.Duration, epoch int32) (end int64, err error) {
	err = l.Do(ctx, partition, wait, func(leader *kgo.Broker, at logread.Position) error {
		at.LastEpoch = &epoch
		found := logread.Reader{Send: leader.Request}.EpochEnds(ctx, []logread.Position{at})[0]
		end = found.Offset
		return found.Err
	})
	return end, err
}
