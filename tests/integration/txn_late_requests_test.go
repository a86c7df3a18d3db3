package integration

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// oldProducer writes with transaction version 1, as librdkafka does. Broker 1 is its coordinator. Broker 2 leads the topic t
// and coordinates the group g, and gets its markers through a proxy.
type oldProducer struct {
	*rig.Ward
	proxy    *faultproxy.Proxy
	id       int64
	epoch    int16
	sequence int32
}

func newOldProducer(t *testing.T) *oldProducer {
	p := &oldProducer{Ward: rig.NewWard(t, map[string]string{"offsets.topic.num.partitions": "1", "auto.leader.rebalance.enable": "false"}, nil)}
	second := rig.NewNode(t, node.Place{ID: 2, Roles: "broker", Controller: p.Controller}, map[string]string{"offsets.topic.num.partitions": "1"})
	p.Brokers[2], p.proxy = second, faultproxy.Start(t, second.Addr())
	rig.Must(p.T, second.Start("advertised.listeners=PLAINTEXT://"+p.proxy.Addr(1)))
	p.Create(ids.TransactionsTopic, 1, "1", 1, 2)
	p.Create(ids.OffsetsTopic, 1, "1", 2, 1)
	p.Create("t", 1, "1", 2, 1)
	p.init()
	return p
}

var initRequest = kmsg.InitProducerIDRequest{Version: 1, TransactionalID: new("x"), TransactionTimeoutMillis: 600_000}

func (p *oldProducer) init() {
	r := askUntilAccepted(p.Ward, 1, new(initRequest)).(*kmsg.InitProducerIDResponse)
	p.id, p.epoch, p.sequence = r.ProducerID, r.ProducerEpoch, 0
}

// firstCode returns the error code of a response, or of its first partition.
func firstCode(resp kmsg.Response) int16 {
	switch r := resp.(type) {
	case *kmsg.InitProducerIDResponse:
		return r.ErrorCode
	case *kmsg.AddPartitionsToTxnResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.AddOffsetsToTxnResponse:
		return r.ErrorCode
	case *kmsg.ProduceResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.TxnOffsetCommitResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.OffsetFetchResponse:
		return max(r.ErrorCode, r.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.WriteTxnMarkersResponse:
		return r.Markers[0].Topics[0].Partitions[0].ErrorCode
	case *kmsg.InitializeShareGroupStateResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.WriteShareGroupStateResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.DeleteShareGroupStateResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	}
	return resp.(*kmsg.EndTxnResponse).ErrorCode
}

// askUntilAccepted repeats a request, each time on a new connection, until it succeeds.
func askUntilAccepted(w *rig.Ward, broker int32, req kmsg.Request) (resp kmsg.Response) {
	w.Helper()
	rig.Until(w.T, kmsg.NameForKey(req.Key()), func() bool {
		resp = w.Ask(broker, req)
		err := kerr.ErrorForCode(firstCode(resp))
		if !kerr.IsRetriable(err) && err != kerr.ConcurrentTransactions {
			rig.Must(w.T, err)
		}
		return err == nil
	})
	return resp
}

// delayRequests opens a connection now. The result sends a request on it, which the broker cannot tell from one that was delayed.
func delayRequests(w *rig.Ward, broker int32) func(kmsg.Request) error {
	s := rig.OpenSession(w.T, w.Brokers[broker].Addr())
	_, err := s.Do(w.Context(), &kmsg.ApiVersionsRequest{})
	rig.Must(w.T, err)
	return func(req kmsg.Request) error {
		resp, err := s.Do(w.Context(), req)
		rig.Must(w.T, err)
		return kerr.ErrorForCode(firstCode(resp))
	}
}

// electLeader makes one of the brokers 1 and 2 the leader of the topics.
func electLeader(w *rig.Ward, leader int32, topics ...string) {
	admin := kadm.NewClient(rig.Client(w.T, w.Brokers[1]))
	for _, topic := range topics {
		rig.Until(w.T, "the election for "+topic, func() bool {
			_, _ = admin.AlterPartitionAssignments(w.Context(), kadm.AlterPartitionAssignmentsReq{topic: {0: {leader, 3 - leader}}})
			_, _ = admin.ElectLeaders(w.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
			_, err := w.Latest(leader, topic, 0)
			return err == nil && w.State(1, topic, 0).Leader == leader
		})
	}
}

func (p *oldProducer) offsetRequest(offset int64) kmsg.Request {
	return &kmsg.TxnOffsetCommitRequest{Version: 2, TransactionalID: "x", Group: "g", ProducerID: p.id, ProducerEpoch: p.epoch,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}}}
}

func (p *oldProducer) endRequest(commit bool) kmsg.Request {
	return &kmsg.EndTxnRequest{Version: 1, TransactionalID: "x", ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
}

func (p *oldProducer) addRequest() kmsg.Request {
	return &kmsg.AddPartitionsToTxnRequest{Version: 1, TransactionalID: "x", ProducerID: p.id, ProducerEpoch: p.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}, {Topic: ids.OffsetsTopic, Partitions: []int32{0}}}}
}

// write begins a transaction, which has n as a record and as the group's offset. It returns the Produce request.
func (p *oldProducer) write(n int64) kmsg.Request {
	askUntilAccepted(p.Ward, 1, p.addRequest())
	b := batch.NewBuilder(batch.Options{Transactional: true, Producer: &batch.Producer{ID: p.id, Epoch: p.epoch, Sequence: p.sequence}})
	b.Append(time.Now().UnixMilli(), nil, fmt.Append(nil, n), nil)
	records, err := b.Bytes()
	rig.Must(p.T, err)
	req := p.ProduceRequest("t", 0, -1, 0)
	req.TransactionID, req.Topics[0].Partitions[0].Records = new("x"), records
	askUntilAccepted(p.Ward, 2, req)
	p.sequence++
	askUntilAccepted(p.Ward, 2, p.offsetRequest(n))
	return req
}

// wantOffset waits until no transaction is open for the group, and checks its offset.
func (p *oldProducer) wantOffset(want int64) {
	p.Helper()
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	if got := askUntilAccepted(p.Ward, 2, req).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset; got != want {
		p.Errorf("the committed offset is %d, want %d", got, want)
	}
}

// abortSecond aborts the second transaction, commits a third, and checks that only the first and the third count.
func (p *oldProducer) abortSecond() {
	p.Helper()
	askUntilAccepted(p.Ward, 1, p.endRequest(false))
	p.wantOffset(1)
	p.write(3)
	askUntilAccepted(p.Ward, 1, p.endRequest(true))
	if got := readValues(p.T, rig.Context(p.T), p.Brokers[1], "t", kgo.ReadCommitted(), 2); !slices.Equal(got, []string{"1", "3"}) {
		p.Errorf("read_committed shows %v", got)
	}
}

func TestLateMarkerDoesNotEndTheNextTransaction(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"same leader", "leader returns", "leader returns, marker of Kafka", "only replica restarts", "coordinator restarts", "coordinator returns"} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				p := newOldProducer(t)
				var first atomic.Pointer[kmsg.WriteTxnMarkersRequest]
				p.proxy.Inject(faultproxy.Fault{Key: kmsg.WriteTxnMarkers, Times: 1, Change: func(r kmsg.Request, _ kmsg.Response) { first.Store(r.(*kmsg.WriteTxnMarkersRequest)) }})
				if name == "only replica restarts" {
					_, err := kadm.NewClient(rig.Client(t, p.Brokers[1])).AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {2}}, ids.OffsetsTopic: {0: {2}}})
					rig.Must(p.T, err)
					p.AwaitISR(2, "t", 0, 2)
					p.AwaitISR(2, ids.OffsetsTopic, 0, 2)
				}
				p.write(1)
				deliver := delayRequests(p.Ward, 2)
				askUntilAccepted(p.Ward, 1, p.endRequest(true))
				rig.Until(t, "the marker", func() bool { return first.Load() != nil })
				switch name {
				case "same leader":
				case "only replica restarts":
					_, err := p.Brokers[2].Term(time.Minute)
					rig.Must(p.T, errors.Join(err, p.Brokers[2].Start("advertised.listeners=PLAINTEXT://"+p.proxy.Addr(1))))
				case "coordinator restarts":
					rig.Must(p.T, errors.Join(p.Brokers[1].Kill(), p.Brokers[1].Start()))
					electLeader(p.Ward, 1, ids.TransactionsTopic)
				case "coordinator returns":
					electLeader(p.Ward, 2, ids.TransactionsTopic)
					electLeader(p.Ward, 1, ids.TransactionsTopic)
				default:
					electLeader(p.Ward, 1, "t", ids.OffsetsTopic)
					electLeader(p.Ward, 2, "t", ids.OffsetsTopic)
				}
				p.write(2)
				if topics := first.Load().Markers[0].Topics; name == "leader returns, marker of Kafka" {
					topics[0].UnknownTags, topics[1].UnknownTags = kmsg.Tags{}, kmsg.Tags{}
				} else {
					deliver = delayRequests(p.Ward, 2) // gregor's markers are refused on any connection
				}
				if err := deliver(first.Load()); err != kerr.NotLeaderForPartition {
					t.Errorf("the late marker got %v", err)
				}
				p.abortSecond()
			})
		})
	}
}

func TestLateEndTxnDoesNotEndTheNextTransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, retriedAt := range []int32{1, 2} {
			p := newOldProducer(t)
			p.write(1)
			deliver := delayRequests(p.Ward, 1)
			electLeader(p.Ward, retriedAt, ids.TransactionsTopic)
			askUntilAccepted(p.Ward, retriedAt, p.endRequest(true))
			electLeader(p.Ward, 1, ids.TransactionsTopic)
			p.write(2)
			if err := deliver(p.endRequest(true)); err != kerr.CoordinatorLoadInProgress {
				t.Fatalf("the late request got %v", err)
			}
			rig.Must(p.T, deliver(p.endRequest(false))) // a client that has read the refusal is served
			p.abortSecond()
		}
	})
}

// Copies of a producer's requests arrive after its first transaction. They neither fence it, nor begin or join a transaction.
func TestLateRequestsBeginNoTransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := newOldProducer(t)
		lateInit, lateAdd, lateOffsets := delayRequests(p.Ward, 1), delayRequests(p.Ward, 1), delayRequests(p.Ward, 1)
		p.init()
		produce := p.write(1)
		askUntilAccepted(p.Ward, 1, p.endRequest(true))
		p.wantOffset(1)
		for _, err := range []error{lateAdd(p.addRequest()), lateInit(new(initRequest)),
			lateOffsets(&kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", ProducerID: p.id, ProducerEpoch: p.epoch, Group: "g"})} {
			if err != kerr.CoordinatorLoadInProgress {
				t.Errorf("a late request got %v", err)
			}
		}
		p.Ask(2, produce)
		p.write(2)
		p.Ask(2, produce)
		p.abortSecond()
	})
}

// A commit arrives just after the transaction has timed out (KAFKA-20785).
func TestCommitAfterTheTimeoutIsFenced(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := newOldProducer(t)
		init := initRequest
		init.TransactionTimeoutMillis = 1
		p.epoch = askUntilAccepted(p.Ward, 1, &init).(*kmsg.InitProducerIDResponse).ProducerEpoch
		askUntilAccepted(p.Ward, 1, p.addRequest())
		rig.Until(t, "the abort", func() bool {
			return p.Ask(1, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}}).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State == "CompleteAbort"
		})
		commit := p.endRequest(true)
		commit.SetVersion(5)
		if err := kerr.ErrorForCode(firstCode(p.Ask(1, commit))); err != kerr.ProducerFenced {
			t.Errorf("the commit got %v", err)
		}
	})
}

func TestLateOffsetsDoNotJoinTheNextTransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := newOldProducer(t)
		deliver := delayRequests(p.Ward, 2)
		p.write(9)
		askUntilAccepted(p.Ward, 1, p.endRequest(false))
		p.write(2)
		if err := deliver(p.offsetRequest(9)); err != kerr.CoordinatorLoadInProgress {
			t.Errorf("the late request got %v", err)
		}
		askUntilAccepted(p.Ward, 1, p.endRequest(true))
		p.wantOffset(2)
	})
}

// Kafka 4.1 knows only version 1 of WriteTxnMarkers, and would append a late marker. So its answer is awaited also after an election.
func TestMarkersForOlderKafka(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := newOldProducer(t)
		p.proxy.Inject(faultproxy.Fault{Key: kmsg.ApiVersions, Change: func(_ kmsg.Request, resp kmsg.Response) {
			r := resp.(*kmsg.ApiVersionsResponse)
			r.UnknownTags = kmsg.Tags{}
			for i, k := range r.ApiKeys {
				if k.ApiKey == kmsg.WriteTxnMarkers.Int16() {
					r.ApiKeys[i].MaxVersion = 1
				}
			}
		}})
		version, answer := make(chan int16, 1), make(chan struct{})
		release := sync.OnceFunc(func() { close(answer) })
		defer release()
		p.proxy.Inject(faultproxy.Fault{Key: kmsg.WriteTxnMarkers, Times: 1, Change: func(r kmsg.Request, _ kmsg.Response) {
			version <- r.GetVersion()
			<-answer
		}})
		p.write(1)
		askUntilAccepted(p.Ward, 1, p.endRequest(true))
		if v := <-version; v != 1 {
			t.Errorf("the marker has version %d", v)
		}
		electLeader(p.Ward, 1, "t")
		rig.Until(t, "a marker that waits", func() bool {
			return total(t, []*node.Server{p.Brokers[1]}, "gregor_transaction_marker_wait_max_seconds") > 1
		})
		p.WantMetric(1, "gregor_transaction_markers_waiting", "2")
		release()
		electLeader(p.Ward, 2, "t")
		p.write(2)
		p.WantMetric(1, "gregor_transaction_markers_waiting", "0")
		p.abortSecond()
	})
}

func TestLateRequestsKeepTheShareState(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		w := rig.NewWard(t, nil, nil)
		w.Create(ids.ShareStateTopic, 1, "1", 1)
		w.Create("t", 1, "1", 1)
		id := w.Ask(1, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}).(*kmsg.MetadataResponse).Topics[0].TopicID
		write := func(start int64) kmsg.Request {
			return &kmsg.WriteShareGroupStateRequest{GroupID: "q", Topics: []kmsg.WriteShareGroupStateRequestTopic{
				{TopicID: id, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{StartOffset: start}}}}}
		}
		requests := []kmsg.Request{
			&kmsg.DeleteShareGroupStateRequest{GroupID: "q", Topics: []kmsg.DeleteShareGroupStateRequestTopic{
				{TopicID: id, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{}}}}},
			&kmsg.InitializeShareGroupStateRequest{GroupID: "q", Topics: []kmsg.InitializeShareGroupStateRequestTopic{
				{TopicID: id, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{StartOffset: -1}}}}},
			write(5),
		}
		var deliver []func(kmsg.Request) error
		for _, req := range requests {
			deliver = append(deliver, delayRequests(w, 1))
			askUntilAccepted(w, 1, req)
		}
		askUntilAccepted(w, 1, write(10))
		summary := &kmsg.ReadShareGroupStateSummaryRequest{GroupID: "q", Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{
			{TopicID: id, Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{}}}}}
		for i, req := range requests {
			err := deliver[i](req)
			if start := w.Ask(1, summary).(*kmsg.ReadShareGroupStateSummaryResponse).Topics[0].Partitions[0].StartOffset; start != 10 {
				t.Fatalf("the start offset is %d after a late %T, which got %v", start, req, err)
			}
		}
	})
}
