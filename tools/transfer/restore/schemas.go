package restore

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// skipSchemaIDs adds a batch after the records of _schemas. Running clients may still use ids that the backup lacks, and
// no other schema must get one of these.
func (r *restorer) skipSchemaIDs(ctx context.Context, t *Copied, w *transfer.Writer) error {
	end := t.source.Partitions[w.Partition].End
	if t.Topic != ids.SchemasTopic || w.Partition != 0 || w.Next > end {
		return nil
	}
	state, skipped := subjects.NewState(), transfer.SkippedSchemaIDs(r.run.Time)
	err := r.readParts(ctx, t, archive.Visitor{
		Batch: func(partition int32, v batch.View) error {
			if partition != 0 {
				return nil
			}
			return state.ApplyBatch(v, func(ids.Offset, error) {})
		},
		Damage: func(partition int32, from, to int64, cause error) error {
			if !r.SkipDamaged {
				return cause
			}
			if partition == 0 {
				skipped += to - from
			}
			return nil
		},
	})
	if err != nil {
		return err
	}
	v, err := subjects.Batch(state.SkipIDs(skipped), ids.Offset(end), time.Now().UnixMilli())
	if err != nil {
		return err
	}
	r.note("The schema registry skips %d ids, because clients may still use those of schemas that are newer than the backup.", skipped)
	return w.Add(ctx, v)
}

// noteMissingSchemas warns if neither the cluster nor this restore includes the saved topic _schemas.
func (r *restorer) noteMissingSchemas(ctx context.Context) {
	if r.run.Topic(ids.SchemasTopic) == nil || slices.ContainsFunc(r.topics, func(t *Copied) bool { return t.Topic == ids.SchemasTopic }) {
		return
	}
	if found, err := admin.FindTopics(ctx, r.cl, ids.SchemasTopic); err == nil && found[ids.SchemasTopic].ErrorCode == kerr.UnknownTopicOrPartition.Code {
		r.note("The cluster is missing the schemas of the backup. Restore the topic %s too, before a producer registers a schema.", ids.SchemasTopic)
	}
}
