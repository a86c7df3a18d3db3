package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// Verified is a topic whose saved records were read. Its JSON names must not change, because scripts use them.
type Verified struct {
	Topic   string `json:"topic"`
	Run     string `json:"run"`
	Records int64  `json:"records"`
	Bytes   int64  `json:"bytes"`
	Result  string `json:"result"` // whole, incomplete, damaged, failed, or skipped if the run has only its settings
}

// Verify reads every batch of the named topics of a run, or of all. It removes the other topics from r.
func Verify(ctx context.Context, store *archive.Store, r *archive.Run, topics []string) ([]Verified, error) {
	keepTopics(r, topics)
	list, errs := make([]Verified, len(r.Topics)), make([]error, len(r.Topics))
	tiered.InParallel(len(list), func(i int) {
		list[i], errs[i] = verifyTopic(ctx, store, r.Topics[i])
		list[i].Run = r.Name
	})
	if slices.ContainsFunc(list, func(v Verified) bool { return v.Result == "damaged" }) {
		errs = append(errs, errors.New("'gregor backup --deep' copies damaged topics again, as far as the cluster still has their records"))
	}
	for _, gap := range r.Gaps() {
		errs = append(errs, errors.New(gap))
	}
	return list, errors.Join(errs...)
}

func verifyTopic(ctx context.Context, store *archive.Store, t *archive.Topic) (Verified, error) {
	v := Verified{Topic: t.Name, Result: "whole"}
	var mu sync.Mutex
	var damage []error
	records, bytes := make([]int64, len(t.Partitions)), make([]int64, len(t.Partitions))
	err := store.Read(ctx, t, archive.Visitor{
		Batch: func(partition int32, b batch.View) error {
			records[partition] += min(int64(b.Count()), int64(b.NextOffset())-t.Partitions[partition].Start)
			bytes[partition] += int64(b.Len())
			return nil
		},
		Damage: func(partition int32, from, to int64, cause error) error {
			mu.Lock()
			defer mu.Unlock()
			if len(damage) < maxErrors {
				damage = append(damage, fmt.Errorf("%s-%d: the offsets %d-%d cannot be read: %w", t.Name, partition, from, to-1, cause))
			}
			return nil
		},
	})
	for i := range records {
		v.Records += records[i]
		v.Bytes += bytes[i]
	}
	switch {
	case err != nil:
		v.Result, err = "failed", fmt.Errorf("topic %s: %w", t.Name, err)
	case len(damage) > 0:
		v.Result = "damaged"
	case t.Incomplete() != nil:
		v.Result = incomplete
	case t.Time.IsZero():
		v.Result = skipped
	}
	return v, errors.Join(append(damage, err)...)
}
