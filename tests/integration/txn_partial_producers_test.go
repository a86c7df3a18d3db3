package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

// plainProducer sends single batches to the leader of t, with the requests of transaction version 1. Broker 2 is its coordinator.
type plainProducer struct {
	*backedUp
	name    *string // the transactional id, or nil
	id      int64
	epoch   int16
	version int16 // of Produce
}

func startPlainProducer(t *testing.T, name *string, topic map[string]string) *plainProducer {
	c := startBackedUp(t, "", rig.Options{Nodes: 2, Controllers: 1,
		Properties: map[string]string{"log.cleaner.backoff.ms": "100", "auto.leader.rebalance.enable": "false"}})
	c.CreateTopic(ids.TransactionsTopic, map[string]string{"min.insync.replicas": "1"}, []int32{2, 1})
	c.CreateTopic("t", rig.WithDefaults(topic, "min.insync.replicas", "1", "retention.ms", "-1"), []int32{2, 1})
	p := &plainProducer{backedUp: c, name: name, version: 11}
	resp := p.coordinator(&kmsg.InitProducerIDRequest{TransactionalID: name, TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1})
	p.id, p.epoch = resp.(*kmsg.InitProducerIDResponse).ProducerID, resp.(*kmsg.InitProducerIDResponse).ProducerEpoch
	return p
}

// ask sends a request in a version to the leader of a topic, until the answer is no retriable error.
func (p *plainProducer) ask(topic string, version int16, req kmsg.Request) (resp kmsg.Response, refusal error) {
	p.T.Helper()
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(req.Key(), version)
	cl := p.NewClient(kgo.MaxVersions(versions))
	defer cl.Close()
	p.Await(func() (err error) {
		if resp, err = cl.Broker(p.LeaderOf(topic, 0)).Request(p.Ctx, req); err != nil {
			return err
		}
		refusal = kerr.ErrorForCode(firstCode(resp))
		return unless(!kerr.IsRetriable(refusal) && refusal != kerr.ConcurrentTransactions, "%v", refusal)
	})
	return resp, refusal
}

func (p *plainProducer) coordinator(req kmsg.Request) kmsg.Response {
	p.T.Helper()
	resp, err := p.ask(ids.TransactionsTopic, 1, req)
	p.Must(err)
	return resp
}

func (p *plainProducer) begin() {
	p.T.Helper()
	p.coordinator(&kmsg.AddPartitionsToTxnRequest{TransactionalID: *p.name, ProducerID: p.id, ProducerEpoch: p.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}})
}

// end ends the transaction, and waits until the log ends at an offset.
func (p *plainProducer) end(commit bool, logEnd int64) {
	p.T.Helper()
	p.coordinator(&kmsg.EndTxnRequest{TransactionalID: *p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit})
	p.Until("the marker", func() bool {
		ends, err := p.Admin.ListCommittedOffsets(p.Ctx, "t")
		return err == nil && ends["t"][0].Offset == logEnd
	})
}

// send returns the error for a record, whose key is the first letter of its value.
func (p *plainProducer) send(sequence int32, value string) error {
	p.T.Helper()
	b := batch.NewBuilder(batch.Options{Transactional: p.name != nil, Producer: &batch.Producer{ID: p.id, Epoch: p.epoch, Sequence: sequence}})
	b.Append(time.Now().UnixMilli(), []byte(value[:1]), []byte(value), nil)
	records, err := b.Bytes()
	p.Must(err)
	_, err = p.ask("t", p.version, &kmsg.ProduceRequest{TransactionID: p.name, Acks: -1, TimeoutMillis: 10_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}})
	return err
}

func (p *plainProducer) wantGap(sequence int32) {
	p.T.Helper()
	if err := p.send(sequence, "gap"); err != kerr.OutOfOrderSequenceNumber {
		p.T.Errorf("sequence number %d gets %v, want OUT_OF_ORDER_SEQUENCE_NUMBER", sequence, err)
	}
}

// leadFromNewDisk lets broker 1 copy all that is left of t, and makes it the leader.
func (p *plainProducer) leadFromNewDisk() {
	p.T.Helper()
	p.Stop(1)
	p.Must(p.WipeDisk(rig.Disk{Node: 1}))
	p.Restart(1)
	p.handBack()
}

func TestProducerContinuesOnAReplicaThatHasOnlyItsMarker(t *testing.T) {
	for _, name := range []string{"commit", "abort", "commit, from a snapshot"} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				p := startPlainProducer(t, new("x"), nil)
				p.begin()
				p.Must(p.send(0, "a"))
				p.end(name != "abort", 2)
				p.deleteBefore(1)
				p.leadFromNewDisk()
				if strings.HasSuffix(name, "snapshot") {
					p.Restart(1)
					p.handBack()
				}
				p.begin()
				p.version = 12 // with transaction version 2, each transaction begins with 0
				p.wantGap(1)
				p.version = 11
				p.Must(p.send(1, "b"))
				p.Must(p.send(1, "b"))
				p.wantGap(3)
				p.end(true, 4)
				p.want("t", "1 2:b 4")
			})
		})
	}
}

func TestMarkerThatRaisesTheEpochDemandsSequenceZero(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startPlainProducer(t, new("x"), nil)
		p.begin()
		p.Must(p.send(0, "a"))
		resp, err := p.ask(ids.TransactionsTopic, 5, &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: p.id, ProducerEpoch: p.epoch, Commit: true})
		p.Must(err)
		p.epoch = resp.(*kmsg.EndTxnResponse).ProducerEpoch
		p.begin()
		p.wantGap(1)
		p.Restart(1)
		p.handBack()
		p.wantGap(1)
		p.Must(p.send(0, "b"))
	})
}

// expire waits until the leader has forgotten the producer.
func (p *plainProducer) expire() {
	p.T.Helper()
	p.Must(p.AdvanceClock(48 * time.Hour))
	p.Until("the producer expires", func() bool {
		active, err := p.Admin.DescribeProducers(p.Ctx, kadm.TopicsSet{"t": {0: {}}})
		return err == nil && active["t"].Partitions[0].Err == nil && len(active.SortedProducers()) == 0
	})
}

func TestExpiredProducerContinuesAfterAnEmptyTransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startPlainProducer(t, new("x"), nil)
		p.begin()
		p.Must(p.send(0, "a"))
		p.end(true, 2)
		p.expire()
		p.begin()
		p.end(false, 3)
		p.begin()
		p.Must(p.send(1, "b"))
	})
}

func TestProducerContinuesOnAReplicaThatHasOnlyItsEarlierBatch(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startPlainProducer(t, nil, map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
		p.Must(p.send(0, "a"))
		p.Must(p.send(1, "b"))
		p.expire()
		other := p.NewClient(kgo.DisableIdempotentWrite())
		p.Until("compaction removes the producer's last batch", func() bool {
			p.write(other, "b2")
			return !strings.Contains(p.content("t"), " 1:b ")
		})
		p.leadFromNewDisk()
		p.Must(p.send(2, "c"))
		p.wantGap(4)
	})
}
