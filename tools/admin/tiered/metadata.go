package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
)

const (
	fetchBytes = 8 << 20
	// retryTimeout is longer than an election.
	retryTimeout = 30 * time.Second
)

// Metadata is the content of a cluster's __remote_log_metadata.
type Metadata struct {
	cl       *kgo.Client
	cluster  string
	topic    ids.TopicID
	catalogs []*catalog.Catalog // by partition
}

// ReadMetadata reads __remote_log_metadata to its end.
func ReadMetadata(ctx context.Context, cl *kgo.Client) (*Metadata, error) {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return nil, err
	}
	m := &Metadata{cl: cl, cluster: cluster.ID}
	return m, m.CatchUp(ctx)
}

// CatchUp reads the records that were committed before the call.
func (m *Metadata) CatchUp(ctx context.Context) error {
	err := logread.Retry(ctx, retryTimeout, func() error { return m.read(ctx) })
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition) && m.catalogs == nil:
		return fmt.Errorf("the topic %s does not exist. Brokers create it when they have a store, and are as many as "+
			"rlmm.config.remote.log.metadata.topic.replication.factor", ids.RemoteMetadataTopic)
	case err != nil:
		return fmt.Errorf("read %s: %w", ids.RemoteMetadataTopic, err)
	}
	return nil
}

func (m *Metadata) read(ctx context.Context) error {
	found, err := admin.DescribeTopics(ctx, m.cl, []string{ids.RemoteMetadataTopic})
	if err = cmp.Or(err, found.Err(ids.RemoteMetadataTopic)); err != nil {
		return err
	}
	topic, partitions := found[ids.RemoteMetadataTopic], found.Partitions(ids.RemoteMetadataTopic)
	if m.topic != topic.TopicID || len(m.catalogs) != len(partitions) {
		m.topic, m.catalogs = topic.TopicID, nil
		for range partitions {
			m.catalogs = append(m.catalogs, catalog.New())
		}
	}
	starts, ends := found.ListOffsets(ctx, m.cl, partitions, admin.LogStart), found.ListOffsets(ctx, m.cl, partitions, admin.LogEnd)
	for i, tp := range partitions {
		c, err := m.catalogs[i], cmp.Or(starts[tp].Err, ends[tp].Err)
		if start := ids.Offset(starts[tp].Offset); err == nil && c.Next < start {
			c.Next, c.Incomplete = start, true
		}
		for err == nil && int64(c.Next) < ends[tp].Offset {
			err = m.fetch(ctx, &topic.Partitions[i], c)
		}
		if err != nil {
			return fmt.Errorf("partition %d: %w", tp.Partition, err)
		}
	}
	return nil
}

// fetch applies at least one batch. A consumer would not do, because the catalog takes whole batches.
func (m *Metadata) fetch(ctx context.Context, of *kmsg.MetadataResponseTopicPartition, c *catalog.Catalog) error {
	from, r := c.Next, logread.Reader{Send: m.cl.Broker(int(of.Leader)).Request, MaxBytes: fetchBytes, Wait: 500 * time.Millisecond}
	answers, _ := r.Fetch(ctx, logread.Position{Topic: ids.RemoteMetadataTopic, TopicID: m.topic, Partition: of.Partition, LeaderEpoch: of.LeaderEpoch, Offset: int64(from), MaxBytes: fetchBytes})
	for b, err := range answers[0].Batches(0) {
		if err != nil {
			return fmt.Errorf("offset %d: %w", c.Next, err)
		}
		_ = c.ApplyBatch(b.View, m.cluster, nil) // brokers also skip what they cannot decode; it sets Incomplete
	}
	if c.Next == from {
		return kerr.OffsetNotAvailable
	}
	return nil
}

// Owner returns the name of the cluster in its store.
func (m *Metadata) Owner() string { return remote.OwnerName(m.cluster, m.topic) }

// Log returns the segments of a partition, or nil.
func (m *Metadata) Log(p catalog.Partition) *catalog.Log {
	return m.catalogs[m.partitionOf(p)].Log(p.Key())
}

func (m *Metadata) partitionOf(p catalog.Partition) int32 {
	return catalog.MetadataPartition(p.Key(), len(m.catalogs))
}

// WriterOptions returns the options that a client needs for Metadata.Write. A repeated record has no effect, so the
// client needs no producer id.
func WriterOptions() []kgo.Opt {
	return []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(), kgo.RecordDeliveryTimeout(2 * retryTimeout)}
}

// Write appends records in their order, and returns the result of each.
func (m *Metadata) Write(ctx context.Context, records []catalog.Record) []error {
	out, index := make([]*kgo.Record, len(records)), make(map[*kgo.Record]int, len(records))
	for i := range records {
		out[i] = &kgo.Record{Topic: ids.RemoteMetadataTopic, Partition: m.partitionOf(records[i].Partition), Value: records[i].AppendTo(nil)}
		index[out[i]] = i
	}
	errs := make([]error, len(records))
	for _, result := range m.cl.ProduceSync(ctx, out...) {
		if result.Err != nil {
			errs[index[result.Record]] = fmt.Errorf("write to %s-%d: %w", ids.RemoteMetadataTopic, result.Record.Partition, result.Err)
		}
	}
	return errs
}
