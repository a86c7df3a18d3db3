package topiccopy

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin/keyhash"
)

const (
	probedPartitions, probedRecords = 8, 100
	// keylessRun is the number of consecutive records without a key that get the same partition.
	keylessRun = 16
)

var errKeyChanges = restartError{errors.New("its key gets another schema id, and therefore belongs in another partition: " +
	"add --partitioner with " + keyhash.Help)}

// placement is what the plan has learned about the keys.
type placement struct {
	// followsNoRule means that no known partitioner has placed the keys, so a changed key may stay in its partition.
	followsNoRule bool
}

// findPartitioner sets Partitioner to that of the source's producers.
func (j *job) findPartitioner(ctx context.Context, isNeeded bool) error {
	fitting, err := keyhash.Sample(ctx, j.Source.Client, j.Source.Topic)
	switch {
	case err != nil:
		return fmt.Errorf("find the partitioner of %s: %w", j.Source.Topic, err)
	case len(fitting) == 0 && isNeeded:
		return fmt.Errorf("no known partitioner has placed all keys of %s: add --partitioner with the one that the copy's producers will use: %s",
			j.Source.Topic, keyhash.Help)
	case len(fitting) == 0:
		j.placement.followsNoRule = true
		j.note("The keys get other schema ids, but keep their partitions, because no known partitioner has placed them.")
		return nil
	case len(fitting) > 1:
		j.note("The source does not show its partitioner, so keys are placed with %s. If your producers use another, copy with --partitioner.", fitting[0])
	}
	j.Partitioner = fitting[0]
	return nil
}

// planPlacement rewrites the first records of some partitions. Partitioners hash the schema id too, so a key with
// a new id must move to the partition in which its next value will arrive.
func (j *job) planPlacement(ctx context.Context) error {
	if j.schemas == nil {
		return nil
	}
	rewriter, keysChange := j.schemas.Rewriter(), false
	if err := j.probe(ctx, func(r *batch.Record) error { return rewriter.Survey(ctx, r) }); err != nil {
		return err
	}
	err := j.probe(ctx, func(r *batch.Record) error {
		effect, err := rewriter.Rewrite(ctx, r)
		keysChange = keysChange || effect.IsKeyChanged
		return err
	})
	if err == nil && keysChange && j.keysMustStay() {
		return j.findPartitioner(ctx, false)
	}
	return err
}

// probe visits the first records of some partitions.
func (j *job) probe(ctx context.Context, visit func(*batch.Record) error) error {
	var partitions []int32
	for p, r := range j.selection.ranges {
		if r.Start < r.End && len(partitions) < probedPartitions {
			partitions = append(partitions, int32(p))
		}
	}
	streams := newStreams(j.newReader(j.Source), j.selection.cursors(j.source, partitions))
	defer streams.close()
	for _, s := range streams.all {
		for range probedRecords {
			if ok, err := streams.next(ctx, s); err != nil {
				return err
			} else if !ok {
				break
			}
			if !j.selection.has(s.cursor.Partition, &s.record) {
				continue
			}
			if err := visit(&s.record); err != nil {
				return j.recordError(s.cursor.Partition, &s.record, err)
			}
		}
	}
	return nil
}

// keysMustStay reports whether a changed key would be in a wrong partition.
func (j *job) keysMustStay() bool {
	return j.Partitioner == "" && j.target.partitions > 1 && !j.placement.followsNoRule
}

// partitionOf depends only on its arguments, so that a repeated copy gets the same result.
func (j *job) partitionOf(source int32, r *batch.Record) int32 {
	switch n := j.target.partitions; {
	case j.Partitioner != "" && r.Key != nil:
		return j.Partitioner.Partition(r.Key, n)
	case int(n) == len(j.selection.ranges):
		return source
	default:
		return int32((int64(source) + int64(r.Offset)/keylessRun) % int64(n))
	}
}

func (j *job) recordError(partition int32, r *batch.Record, err error) error {
	return fmt.Errorf("the record at offset %d of %s-%d: %w", r.Offset, j.Source.Topic, partition, withSchemaHint(err))
}
