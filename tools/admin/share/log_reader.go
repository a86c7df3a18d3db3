package share

import (
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"sort"
	"time"
)

const (
	fetchBytes = 256 << 10
	// maxKeptFetches limits the partitions whose last fetch is kept for logReader.at.
	maxKeptFetches = 64
	// retryTimeout is the time for which a broker may be unavailable, or a fetch may make no progress.
	retryTimeout = txnTimeout + 15*time.Second
)

// logReader reads partitions with single Fetch requests. Unlike a consumer, it knows when it has reached an offset
// whose record was aborted or removed by compaction.
type logReader struct {
	cl     *kgo.Client
	topics map[string]*admin.Leaders
	kept   map[topicPartition]fetched
}

// fetched has all records in [from, next) that the reader may see.
type fetched struct {
	from, next int64
	records    []*kgo.Record
}

func newLogReader(cl *kgo.Client) *logReader {
	return &logReader{cl: cl, topics: map[string]*admin.Leaders{}, kept: map[topicPartition]fetched{}}
}

// topic returns the cache of a topic's leaders.
func (l *logReader) topic(name string) *admin.Leaders {
	if l.topics[name] == nil {
		l.topics[name] = &admin.Leaders{Client: l.cl, Topic: name}
	}
	return l.topics[name]
}

// each calls f for the records of a range, except for those that are deleted meanwhile.
func (l *logReader) each(ctx context.Context, r logRange, committed bool, f func(*kgo.Record) error) error {
	for at := r.start; at < r.end; {
		got, err := l.fetch(ctx, r.topicPartition, at, committed)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if start, _, failed := l.topic(r.topic).Range(ctx, r.partition, retryTimeout); failed == nil && start > at {
				got.next, err = start, nil
			}
		}
		if err != nil {
			return err
		}
		for _, record := range got.records {
			if record.Offset >= r.end {
				break
			}
			if err := f(record); err != nil {
				return err
			}
		}
		at = got.next
	}
	return nil
}

// at returns the record with an offset. The error is kerr.OffsetOutOfRange if there is none.
func (l *logReader) at(ctx context.Context, tp topicPartition, offset int64) (*kgo.Record, error) {
	got := l.kept[tp]
	if offset < got.from || offset >= got.next {
		var err error
		if got, err = l.fetch(ctx, tp, offset, false); err != nil {
			return nil, err
		}
		if len(l.kept) >= maxKeptFetches {
			clear(l.kept)
		}
		l.kept[tp] = got
	}
	i := sort.Search(len(got.records), func(i int) bool { return got.records[i].Offset >= offset })
	if i == len(got.records) || got.records[i].Offset != offset {
		return nil, kerr.OffsetOutOfRange
	}
	return got.records[i], nil
}

var errOpenTransaction = errors.New("a transaction is still open; 'gregor txn list' shows it")

// fetch reads at least one batch. The error wraps kerr.OffsetOutOfRange if the log has no such offset.
func (l *logReader) fetch(ctx context.Context, tp topicPartition, from int64, committed bool) (got fetched, err error) {
	err = logread.Retry(ctx, retryTimeout, func() (err error) {
		if got, err = l.fetchOnce(ctx, tp, from, committed); err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
			l.topic(tp.topic).Forget() // the leader may have changed
		}
		return err
	})
	if err != nil {
		return got, fmt.Errorf("read offset %d of %v: %w", from, tp, err)
	}
	return got, nil
}

func (l *logReader) fetchOnce(ctx context.Context, tp topicPartition, from int64, committed bool) (fetched, error) {
	leader, at, err := l.topic(tp.topic).Find(ctx, tp.partition)
	if err != nil {
		return fetched{}, err
	}
	at.Offset, at.MaxBytes = from, fetchBytes
	r := logread.Reader{Send: l.cl.Broker(int(leader)).Request, Committed: committed, MaxBytes: fetchBytes, Wait: 500 * time.Millisecond}
	answers, _ := r.Fetch(ctx, at)
	part := &answers[0]
	switch records, next, err := admin.Records(part); {
	case err != nil || next > from:
		return fetched{from, next, records}, err
	case from < part.LastStableOffset || !committed && from < part.HighWatermark:
		return fetched{}, kerr.OffsetNotAvailable // the broker is still downloading the records from remote storage
	case committed:
		return fetched{}, errOpenTransaction
	}
	return fetched{}, kerr.OffsetOutOfRange
}
