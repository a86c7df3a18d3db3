package promises

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/rig"
)

// patience limits each wait. It is long because the machine may be busy.
const patience = 2 * time.Minute

// client talks to a cluster with one broker. Its methods end the test at the first error.
type client struct {
	t    *testing.T
	ctx  context.Context
	addr string
	kgo  *kgo.Client
	adm  *kadm.Client
	// registry is the address of the broker's schema registry, if it has one.
	registry string
}

func connect(t *testing.T, addr string, more ...kgo.Opt) *client {
	t.Helper()
	// Later versions of these requests name topics by their ids.
	versions := kversion.Stable()
	for key, version := range map[kmsg.Key]int16{kmsg.Produce: 12, kmsg.Fetch: 12, kmsg.OffsetCommit: 9, kmsg.OffsetFetch: 9, kmsg.TxnOffsetCommit: 5} {
		versions.SetMaxKeyVersion(key.Int16(), version)
	}
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addr), kgo.MaxVersions(versions), kgo.ClientID("promises"),
		kgo.ConnIdleTimeout(10 * time.Minute), // a share session ends with its connection, and its metrics with it
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(10 * time.Millisecond), kgo.DisableClientMetrics(),
		kgo.RequestTimeoutOverhead(patience), kgo.RequestRetries(1000), kgo.UnknownTopicRetries(-1), kgo.RetryTimeout(patience),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })}, more...)...)
	check(t, err)
	t.Cleanup(cl.Close)
	ctx, cancel := context.WithTimeout(context.Background(), 3*patience)
	t.Cleanup(cancel)
	return &client{t: t, ctx: ctx, addr: addr, kgo: cl, adm: kadm.NewClient(cl)}
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// ask sends a request to the broker. It sends it again while `code` returns an error that clients retry.
func ask[R kmsg.Response](c *client, req kmsg.Request, code func(R) int16) (resp R) {
	c.t.Helper()
	var err error
	rig.Await(c.t, func() error {
		r, failed := c.kgo.SeedBrokers()[0].Request(c.ctx, req)
		if err = failed; err != nil {
			return nil
		}
		resp = r.(R)
		if err = kerr.ErrorForCode(code(resp)); kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions) {
			return err
		}
		return nil
	})
	if err != nil {
		c.t.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	return resp
}

// serves reports whether the broker has a request.
func (c *client) serves(key kmsg.Key) bool {
	for _, k := range c.apiVersionsResponse().ApiKeys {
		if k.ApiKey == key.Int16() {
			return true
		}
	}
	return false
}

func (c *client) apiVersionsResponse() *kmsg.ApiVersionsResponse {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "promises", "1"
	return ask(c, req, func(r *kmsg.ApiVersionsResponse) int16 { return r.ErrorCode })
}

func (c *client) topicID(topic string) [16]byte {
	topics, err := c.adm.ListTopics(c.ctx, topic)
	check(c.t, err, topics.Error())
	return topics[topic].ID
}

// findCoordinator makes the broker create the coordinator's topic.
func (c *client) findCoordinator(kind int8, key string) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType, req.CoordinatorKeys = kind, []string{key}
	ask(c, req, func(r *kmsg.FindCoordinatorResponse) int16 { return r.Coordinators[0].ErrorCode })
}

// producer sends batches with sequence numbers that the test chooses.
type producer struct {
	TransactionalID *string `json:",omitempty"`
	ID              int64
	Epoch           int16
}

func (c *client) newProducer(transactionalID *string) producer {
	if transactionalID != nil {
		c.findCoordinator(1, *transactionalID)
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = transactionalID, 900_000
	resp := ask(c, req, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	return producer{transactionalID, resp.ProducerID, resp.ProducerEpoch}
}

// send writes one record to partition 0 and returns its offset.
func (c *client) send(p producer, topic string, sequence int32, at time.Time, value string) int64 {
	c.t.Helper()
	record := kmsg.Record{Value: []byte(value)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	b := kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: at.UnixMilli(), MaxTimestamp: at.UnixMilli(),
		ProducerID: p.ID, ProducerEpoch: p.Epoch, FirstSequence: sequence, NumRecords: 1, Records: record.AppendTo(nil)}
	if p.TransactionalID != nil {
		b.Attributes = 1 << 4
	}
	raw := b.AppendTo(nil)
	b.Length, b.CRC = int32(len(raw)-12), int32(crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks = p.TransactionalID, -1
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.AppendTo(nil)}}}}
	return ask(c, req, func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }).Topics[0].Partitions[0].BaseOffset
}

// endTransaction returns when the transaction's markers are written.
func (c *client) endTransaction(p *producer, commit bool) {
	c.t.Helper()
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = *p.TransactionalID, p.ID, p.Epoch, commit
	resp := ask(c, req, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
	p.ID, p.Epoch = resp.ProducerID, resp.ProducerEpoch
	rig.Await(c.t, func() error {
		all, err := c.adm.DescribeTransactions(c.ctx, *p.TransactionalID)
		if state := all[*p.TransactionalID].State; state != "CompleteCommit" && state != "CompleteAbort" {
			return fmt.Errorf("transaction %s is %s: %v", *p.TransactionalID, state, err)
		}
		return nil
	})
}

// fetch returns the batches of a partition from an offset on, and the end that the isolation level allows.
func (c *client) fetch(topic string, partition int32, offset int64, isolation int8) kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.Topics = isolation, []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return ask(c, req, func(r *kmsg.FetchResponse) int16 {
		got := r.Topics[0].Partitions[0]
		if got.ErrorCode == 0 && len(got.RecordBatches) == 0 && offset < got.LastStableOffset {
			return kerr.OffsetNotAvailable.Code // the broker still reads from remote storage
		}
		return got.ErrorCode
	}).Topics[0].Partitions[0]
}

// read returns the records of a partition that a consumer with the isolation level (1 = read_committed) gets.
func (c *client) read(topic string, partition int32, offset int64, isolation int8) (all []*kgo.Record) {
	level := kgo.ReadUncommitted()
	if isolation == 1 {
		level = kgo.ReadCommitted()
	}
	for {
		resp := c.fetch(topic, partition, offset, isolation)
		got, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: level, Topic: topic, Partition: partition},
			&resp, kgo.DefaultDecompressor(), nil)
		check(c.t, got.Err)
		if all = append(all, got.Records...); next == offset {
			return all
		}
		offset = next
	}
}

// setConfig changes one key of a resource.
func (c *client) setConfig(kind kmsg.ConfigResourceType, name, key, value string) {
	c.t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}
	ask(c, req, func(r *kmsg.IncrementalAlterConfigsResponse) int16 { return r.Resources[0].ErrorCode })
}
