package integration

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// producerOf waits for the transaction coordinator and returns the producer of a transactional id.
func (b *broker) producerOf(id string, timeoutMs int32) *kmsg.InitProducerIDResponse {
	b.T.Helper()
	for {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = &id, timeoutMs
		resp := ask[*kmsg.InitProducerIDResponse](b, req)
		switch err := kerr.ErrorForCode(resp.ErrorCode); {
		case err == nil:
			return resp
		case !errors.Is(err, kerr.NotCoordinator) && !errors.Is(err, kerr.CoordinatorLoadInProgress) && !errors.Is(err, kerr.CoordinatorNotAvailable):
			b.T.Fatal(err)
		}
		find := kmsg.NewPtrFindCoordinatorRequest() // this request creates the topic __transaction_state
		find.CoordinatorType, find.CoordinatorKeys = 1, []string{id}
		ask[*kmsg.FindCoordinatorResponse](b, find)
		time.Sleep(10 * time.Millisecond)
	}
}

// begin starts a transaction with the given timeout, and adds partition 0 of topic t to it.
func (b *broker) begin(id string, timeoutMs int32) {
	b.T.Helper()
	p := b.producerOf(id, timeoutMs)
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	x := kmsg.NewAddPartitionsToTxnRequestTransaction()
	x.TransactionalID, x.ProducerID, x.ProducerEpoch = id, p.ProducerID, p.ProducerEpoch
	x.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}}
	req.Transactions = append(req.Transactions, x)
	if code := ask[*kmsg.AddPartitionsToTxnResponse](b, req).Transactions[0].Topics[0].Partitions[0].ErrorCode; code != 0 {
		b.T.Fatal(kerr.ErrorForCode(code))
	}
}

func (b *broker) transaction(id string) kmsg.DescribeTransactionsResponseTransactionState {
	b.T.Helper()
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	return ask[*kmsg.DescribeTransactionsResponse](b, req).TransactionStates[0]
}

// transactionalRequest returns a Produce request with one record for partition 0 of a topic.
func transactionalRequest(t *testing.T, p *kmsg.InitProducerIDResponse, id, topic string, version int16) *kmsg.ProduceRequest {
	t.Helper()
	build := batch.NewBuilder(batch.Options{Transactional: true, LeaderEpoch: ids.NoEpoch, Producer: &batch.Producer{ID: p.ProducerID, Epoch: p.ProducerEpoch}})
	build.Append(time.Now().UnixMilli(), nil, []byte("x"), nil)
	data, err := build.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.TransactionID, req.Acks, req.TimeoutMillis = version, &id, -1, 10_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: data}}}}
	return req
}

// produceUnadded writes a transactional batch to a partition that was not added to the transaction. It
// uses an old version of Produce: in newer versions, the broker adds the partition itself.
func (b *broker) produceUnadded(id string) error {
	b.T.Helper()
	resp, err := b.client("x").Do(context.Background(), transactionalRequest(b.T, b.producerOf(id, 60_000), id, "t", 11))
	if err != nil {
		b.T.Fatal(err)
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

func (b *broker) wants(wanted *kerr.Error, err error) {
	b.T.Helper()
	if err := expect(wanted, err); err != nil {
		b.T.Error(err)
	}
}

// A broker asks about several transactions in one request, and each gets its own answer (KIP-890).
func TestVerificationOfSeveralTransactions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1")
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		b.begin("added", 60_000)
		added, missing := b.transaction("added"), b.producerOf("missing", 60_000)
		req := kmsg.NewPtrAddPartitionsToTxnRequest()
		for _, x := range []struct {
			id    string
			pid   int64
			epoch int16
		}{{"added", added.ProducerID, added.ProducerEpoch}, {"missing", missing.ProducerID, missing.ProducerEpoch}, {"added", added.ProducerID, added.ProducerEpoch + 1}, {"unknown", 99, 0}} {
			one := kmsg.NewAddPartitionsToTxnRequestTransaction()
			one.TransactionalID, one.ProducerID, one.ProducerEpoch, one.VerifyOnly = x.id, x.pid, x.epoch, true
			one.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}}
			req.Transactions = append(req.Transactions, one)
		}
		answers := ask[*kmsg.AddPartitionsToTxnResponse](b, req).Transactions
		for i, want := range []error{nil, kerr.TransactionAbortable, kerr.ProducerFenced, kerr.InvalidProducerIDMapping} {
			if got := kerr.ErrorForCode(answers[i].Topics[0].Partitions[0].ErrorCode); got != want || answers[i].TransactionalID != req.Transactions[i].TransactionalID {
				t.Errorf("%s: %v, want %v", answers[i].TransactionalID, got, want)
			}
		}
	})
}

// A transactional id takes only a few bytes in a request, but the response describes all partitions of its
// transaction.
func TestRepeatedTransactionalIDs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1")
		b.producerOf("x", 60_000)
		req := kmsg.NewPtrDescribeTransactionsRequest()
		req.TransactionalIDs = slices.Repeat([]string{"x"}, frame.MaxRepeats+1)
		for i, s := range ask[*kmsg.DescribeTransactionsResponse](b, req).TransactionStates {
			want := int16(0)
			if i == frame.MaxRepeats {
				want = kerr.InvalidRequest.Code
			}
			if s.ErrorCode != want || s.TransactionalID != "x" {
				t.Errorf("%d: %+v", i, s)
			}
		}
	})
}

func TestTransactionKeysHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1", "transaction.state.log.segment.bytes=1048576",
			"transaction.abort.timed.out.transaction.cleanup.interval.ms=3600000")
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		adm := kadm.NewClient(b.Client)

		b.begin("first", 50)
		for b.transaction("first").State != "CompleteAbort" {
			time.Sleep(10 * time.Millisecond)
		}
		b.begin("second", 50)
		time.Sleep(300 * time.Millisecond)
		if s := b.transaction("second").State; s != "Ongoing" {
			t.Errorf("a second transaction that timed out within the interval is %s", s)
		}

		list, err := adm.DescribeTopicConfigs(t.Context(), "__transaction_state")
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]string{}
		for _, c := range list[0].Configs {
			got[c.Key] = c.MaybeValue()
		}
		if got["min.insync.replicas"] != "1" || got["segment.bytes"] != "1048576" {
			t.Errorf("__transaction_state has min.insync.replicas=%s, segment.bytes=%s", got["min.insync.replicas"], got["segment.bytes"])
		}

		b.wants(kerr.TransactionAbortable, b.produceUnadded("verified"))
		off := "false"
		if _, err := adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "transaction.partition.verification.enable", Value: &off}}); err != nil {
			t.Fatal(err)
		}
		if err := b.produceUnadded("not verified"); err != nil {
			t.Errorf("without verification: %v", err)
		}
	})
}

// TestTwoPhaseCommit: clients can use two-phase commit only if both configuration keys allow it
// (KIP-939).
func TestTwoPhaseCommit(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "transaction.two.phase.commit.enable=true", "unstable.api.versions.enable=true")
		b.producerOf("x", 60_000) // waits until the coordinator is ready
		cl, err := loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.MaxVersions(nil))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		id := "x"
		req := &frame.InitProducerIDRequest{Enable2PC: true}
		req.Default()
		req.TransactionalID = &id
		resp, err := cl.Broker(1).Request(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		if r := resp.(*frame.InitProducerIDResponse); r.ErrorCode != 0 || r.ProducerEpoch != 1 || r.OngoingProducerID != -1 {
			t.Errorf("%+v", r)
		}
		if ms := b.transaction("x").TimeoutMillis; ms != txnstate.NoTimeout {
			t.Errorf("the timeout is %d ms", ms)
		}
	})
}

func TestTransactionalIDsExpire(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "transactional.id.expiration.ms=100", "transaction.remove.expired.transaction.cleanup.interval.ms=100")
		b.producerOf("x", 60_000)
		for b.transaction("x").ErrorCode != kerr.TransactionalIDNotFound.Code {
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// A coordinator loads the log of its partition in pieces of the configured size. Here each piece has only
// one batch.
func TestCoordinatorsLoadInPieces(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := rig.Formatted(t, "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=1",
			"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1", "share.coordinator.state.topic.num.partitions=1",
			"transaction.state.log.load.buffer.size=1", "share.coordinator.load.buffer.size=1", "offsets.load.buffer.size=1", "offsets.topic.num.partitions=1")
		b := &broker{rig.StartFormatted(t, file)}
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"x", "y"} {
			b.producerOf(id, 60_000)
			b.initializeShareState(id)
			b.firstShareHeartbeat(id, id)
		}
		b.Send(syscall.SIGTERM)
		b.AwaitExit(0)
		p := rig.Launch(t, "server", file, "--log-level", "debug")
		for _, logger := range []string{"transactions", "shares", "groups"} {
			p.AwaitLine(logger + ` coordinator loaded .*"reads": ([2-9]|\d\d)`)
		}
	})
}

// newShareState returns a request that creates the state of a share group for partition 0 of topic t.
func (b *broker) newShareState(group string) *kmsg.InitializeShareGroupStateRequest {
	b.T.Helper()
	topics, err := kadm.NewClient(b.Client).ListTopics(b.T.Context(), "t")
	if err != nil {
		b.T.Fatal(err)
	}
	req := kmsg.NewPtrInitializeShareGroupStateRequest()
	req.GroupID = group
	req.Topics = []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: topics["t"].ID, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{}}}}
	return req
}

// initializeShareState waits for the share-state coordinator, and creates the state of a group for partition 0
// of topic t.
func (b *broker) initializeShareState(group string) {
	b.T.Helper()
	find := kmsg.NewPtrFindCoordinatorRequest() // this request creates the topic __share_group_state
	find.CoordinatorType, find.CoordinatorKeys = 2, []string{group + ":AAAAAAAAAAAAAAAAAAAAAQ:0"}
	req := b.newShareState(group)
	for code := int16(-1); code != 0; time.Sleep(10 * time.Millisecond) {
		ask[*kmsg.FindCoordinatorResponse](b, find)
		resp, err := b.client("x").Do(b.T.Context(), req)
		if err != nil {
			b.T.Fatal(err)
		}
		code = resp.(*kmsg.InitializeShareGroupStateResponse).Topics[0].Partitions[0].ErrorCode
		if err := kerr.ErrorForCode(code); err != nil && !kerr.IsRetriable(err) {
			b.T.Fatal(err)
		}
	}
}
