package integration

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// endOf returns the end of a topic's only partition for read_committed consumers, or -1.
func (b *broker) endOf(topic string) int64 {
	ends, _ := kadm.NewClient(b.Client).ListCommittedOffsets(b.T.Context(), topic)
	if end, ok := ends.Lookup(topic, 0); ok && end.Err == nil {
		return end.Offset
	}
	return -1
}

// commitOne commits a transaction with one record. The first broker is the coordinator.
func (b *broker) commitOne(leader *conn.Client, id, topic string) {
	b.T.Helper()
	p := b.producerOf(id, 60_000)
	rig.Until(b.T, "the record is written", func() bool {
		resp, err := leader.Do(b.T.Context(), transactionalRequest(b.T, p, id, topic, 12))
		rig.Must(b.T, err)
		return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	end := kmsg.NewPtrEndTxnRequest()
	end.TransactionalID, end.ProducerID, end.ProducerEpoch, end.Commit = id, p.ProducerID, p.ProducerEpoch, true
	rig.Must(b.T, kerr.ErrorForCode(ask[*kmsg.EndTxnResponse](b, end).ErrorCode))
}

// The leader of a partition does not answer a request with a marker. Transactions in its other partitions must end
// meanwhile, and the first one must end when the partition gets another leader.
func TestMarkersDoNotWaitForASilentLeader(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		first, relay := startBroker(t, "transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1"), newRelay(t)
		first.producerOf("x", 60_000) // creates __transaction_state on the first broker
		second := &broker{first.StartSecond("advertised.listeners=PLAINTEXT://" + relay.Addr().String())}
		relay.forwardTo(second.Address)
		first.CreateOn("silent", 2, 1)
		first.CreateOn("healthy", 2)
		markers := make(chan string, 100)
		relay.intercept.Store(new(interceptor(func(_ string, req kmsg.Request) (kmsg.Response, bool) {
			m, ok := req.(*kmsg.WriteTxnMarkersRequest)
			if !ok {
				return nil, false
			}
			markers <- m.Markers[0].Topics[0].Topic
			return nil, m.Markers[0].Topics[0].Topic == "silent"
		})))
		timeLimit := time.After(30 * time.Second)
		first.commitOne(second.client("x"), "x", "silent")
		<-markers
		first.commitOne(second.client("y"), "y", "healthy")
		rig.Until(first.T, "the other transaction ends", func() bool { return first.transaction("y").State == "CompleteCommit" })
		first.reassign("silent", 1)
		rig.Until(first.T, "the first transaction ends", func() bool { return first.transaction("x").State == "CompleteCommit" })
		if len(markers) != 1 {
			t.Errorf("%d more requests with markers, want only that of the other transaction", len(markers))
		}
		select {
		case <-timeLimit:
			t.Error("the transaction has ended only because the request for its marker has timed out")
		default:
		}
	})
}

// A transactional batch waits for its coordinator. A later batch of the connection for another partition is appended
// meanwhile, and one for the same partition after it.
func TestBatchThatWaitsForItsCoordinatorDelaysOnlyItsPartition(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		relay := newRelay(t)
		first := startBroker(t, "advertised.listeners=PLAINTEXT://"+relay.Addr().String(), "transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1")
		relay.forwardTo(first.Address)
		p := first.producerOf("x", 60_000)
		second := &broker{first.StartSecond("request.timeout.ms=600000")}
		first.CreateOn("t", 2)
		first.CreateOn("other", 2)
		rig.Until(first.T, "the second broker leads", func() bool { return first.endOf("other") == 0 })
		answer, proceed := context.WithCancel(t.Context())
		relay.intercept.Store(new(interceptor(func(_ string, req kmsg.Request) (kmsg.Response, bool) {
			if _, ok := req.(*kmsg.AddPartitionsToTxnRequest); ok {
				<-answer.Done()
			}
			return nil, false
		})))
		defer proceed()
		nc, err := loopback.Dial(second.Address)
		rig.Must(first.T, err)
		defer nc.Close()
		requests := []*kmsg.ProduceRequest{transactionalRequest(t, p, "x", "t", 12), produceRequest(t, 1), produceRequest(t, 1)}
		requests[2].Topics[0].Topic = "other"
		for i, req := range requests {
			_, err := nc.Write(frame.AppendRequest(nil, req, int32(i), "x"))
			rig.Must(first.T, err)
		}
		rig.Until(first.T, "the other partition has its record", func() bool { return first.endOf("other") == 1 })
		proceed()
		for i, want := range []int64{0, 1, 0} {
			if got := readProduced(t, nc, requests[i]); got.ErrorCode != 0 || got.BaseOffset != want {
				t.Errorf("request %d: error %d and offset %d, want offset %d", i, got.ErrorCode, got.BaseOffset, want)
			}
		}
	})
}

func readProduced(t *testing.T, nc net.Conn, req *kmsg.ProduceRequest) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	var size int32
	err := errors.Join(nc.SetReadDeadline(time.Now().Add(time.Minute)), binary.Read(nc, binary.BigEndian, &size))
	if err != nil {
		t.Fatal(err)
	}
	raw := make([]byte, size)
	if _, err := io.ReadFull(nc, raw); err != nil {
		t.Fatal(err)
	}
	resp, err := frame.DecodeResponse(req, raw)
	if err != nil {
		t.Fatal(err)
	}
	return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}
