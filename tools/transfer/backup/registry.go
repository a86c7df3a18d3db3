package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// openRegistry leaves job.registry nil unless the user has named one.
func (j *job) openRegistry(ctx context.Context) error {
	if j.NoRegistry {
		return nil
	}
	c, err := j.Cluster.Connection()
	if err == nil && c.Registry.URLs != nil {
		j.registry, err = schema.Open(ctx, c, j.cl)
	}
	return err
}

// copyRegistry makes a topic _schemas of the schemas of a registry, unless the cluster has shown that topic. It is called after
// the records are copied, so that the run has the schema of each. It returns only errors of the store.
func (j *job) copyRegistry(ctx context.Context) error {
	if j.registry == nil || slices.ContainsFunc(j.topics, func(t *topicCopy) bool { return t.Name == ids.SchemasTopic }) {
		return nil
	}
	t, state, err := j.continueRegistry(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", j.store, err)
	}
	changes, err := schema.ChangesFrom(ctx, j.registry, state)
	if err != nil {
		j.run.Lacks = append(j.run.Lacks, fmt.Sprintf("some present schemas: %v", err))
	}
	if t.Span() == 0 && len(changes) == 0 {
		return ctx.Err()
	}
	result := &Result{Topic: t.Name, NewOffsets: int64(len(changes)), Result: possible}
	j.schemas, j.results[t.Name] = t, result
	if !j.Execute {
		return nil
	}
	result.Copied, err = j.saveChanges(ctx, t, changes)
	return err
}

// continueRegistry returns the topic with the records of the last run, and their state. So a run keeps the schemas that the
// registry has deleted permanently.
func (j *job) continueRegistry(ctx context.Context) (*archive.Topic, *subjects.State, error) {
	t := &archive.Topic{Name: ids.SchemasTopic, ID: archive.ID(schema.TopicID), Time: j.run.Time, Replicas: 1, Configs: schema.TopicSettings()}
	for _, other := range j.topics {
		t.Replicas = max(t.Replicas, min(other.Replicas, schema.TopicReplicas))
	}
	t.Logs = archive.Logs{Partitions: make([]archive.Partition, 1)}
	if last := j.last.Topic(t.Name); last != nil && last.ID == t.ID {
		t.Logs = last.Clone()
		state := subjects.NewState()
		err := j.store.Read(ctx, t, archive.Visitor{
			Batch:  func(_ int32, v batch.View) error { return state.ApplyBatch(v, func(ids.Offset, error) {}) },
			Damage: func(_ int32, _, _ int64, cause error) error { return cause },
		})
		if !archive.IsDamage(err) {
			return t, state, err
		}
		j.notice("%s is copied whole again: earlier runs are damaged: %v.", t.Name, err)
	}
	t.Restart(map[int32]int64{0: 0}, j.run.Time)
	t.Packs, t.CopiedWhole = nil, j.run.Time
	return t, subjects.NewState(), nil
}

// saveChanges returns the number of bytes that it has saved.
func (j *job) saveChanges(ctx context.Context, t *archive.Topic, changes []subjects.Record) (bytes int64, _ error) {
	at, pack := &t.Partitions[0], new(archive.Pack)
	batches, err := subjects.Batches(changes, ids.Offset(at.End), time.Now().UnixMilli())
	for i, v := range batches {
		pack.Add(0, at, v)
		at.LastCRC = v.CRC()
		if i < len(batches)-1 && pack.Len() < archive.PackBytes/2 {
			continue
		}
		ref, err := j.writer.Upload(ctx, t, pack)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", j.store, err)
		}
		t.Packs, bytes = append(t.Packs, ref), bytes+ref.Bytes
		pack.Reset()
	}
	return bytes, cmp.Or(err, ctx.Err())
}
