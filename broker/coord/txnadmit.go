package coord

import (
	"context"
	"time"

	"github.com/gregorbroker/gregor/groupcoord/txn"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Admit asks the coordinator of a transaction whether its producer may write to partitions, and waits
// for the response. With transaction version 2 the coordinator adds the partitions to the transaction.
// With earlier versions the producer must have added the partitions before. Admit returns the error
// code of each partition. It may block for request.timeout.ms.
func (t *Transactions) Admit(a txn.Addition) []int16 {
	codes := make([]int16, len(a.Partitions))
	all := func(code int16) []int16 {
		for i := range codes {
			codes[i] = code
		}
		return codes
	}
	p, ok := t.PartitionOf(a.TransactionalID)
	if !ok {
		return all(kerr.CoordinatorNotAvailable.Code)
	}
	state := ids.TopicPartition{Topic: ids.TransactionsTopic, Partition: p}
	reg := t.image().Topics.Partition(state)
	switch {
	case reg == nil || reg.Leader == ids.NoNode:
		return all(kerr.CoordinatorNotAvailable.Code)
	case reg.Leader == t.node:
		return t.admitHere(state, a, all)
	}
	return t.admitThere(reg.Leader, state, a, all)
}

func (t *Transactions) admitHere(state ids.TopicPartition, a txn.Addition, all func(int16) []int16) []int16 {
	answer := make(chan []int16, 1)
	watch := watchLocal(t.image, t.node, state, func() { answer <- all(kerr.NotCoordinator.Code) })
	if a.Version >= 2 {
		t.AddPartitions(a, func(code int16) {
			if watch.stop() {
				answer <- all(code)
			}
		})
		return <-answer
	}
	t.VerifyPartitions(a, func(code int16, has []bool) {
		if watch.stop() {
			answer <- VerifiedCodes(code, has, all(code))
		}
	})
	return <-answer
}

// VerifiedCodes converts the results of VerifyPartitions to one error code per partition. It stores
// the codes in the given slice `out`, and returns this slice.
func VerifiedCodes(code int16, has []bool, out []int16) []int16 {
	for i := range out {
		out[i] = code
		if code == 0 && !has[i] {
			out[i] = kerr.TransactionAbortable.Code
		}
	}
	return out
}

// admitThere sends the request to a coordinator on another broker. If the previous transaction does not
// complete within a few ms, or if other requests wait on the connection, the coordinator returns an error.
// Apache Kafka's coordinator returns this error at once. admitThere then repeats the request for up to
// add.partitions.to.txn.retry.backoff.max.ms. It gives up when the coordinator's partition `state` gets another leader,
// or when a partition of the producer may have one.
func (t *Transactions) admitThere(node ids.NodeID, state ids.TopicPartition, a txn.Addition, all func(int16) []int16) []int16 {
	ctx, watch := watchLeader(t.image, node, []ids.TopicPartition{state}, time.Duration(t.broker.Int(prop.RequestTimeoutMs))*time.Millisecond, nil)
	defer watch.stop()
	watch.endWhen(func() bool { return lacksLease(t.replicas, a.Partitions) })
	most := time.Duration(t.broker.Int(prop.AddPartitionsToTxnRetryBackoffMs)) * time.Millisecond
	until := time.Now().Add(time.Duration(t.broker.Int(prop.AddPartitionsToTxnRetryBackoffMaxMs)) * time.Millisecond)
	for attempt := 1; ; attempt++ {
		codes := t.askCoordinator(ctx, node, state, a, all)
		pause := backoff.Delay(time.Millisecond, most, attempt) // most transactions complete within a few ms
		if a.Version < 2 || codes[0] != kerr.ConcurrentTransactions.Code || time.Now().Add(pause).After(until) {
			return codes
		}
		time.Sleep(pause)
	}
}

func (t *Transactions) askCoordinator(ctx context.Context, node ids.NodeID, state ids.TopicPartition, a txn.Addition, all func(int16) []int16) []int16 {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = 5
	x := kmsg.NewAddPartitionsToTxnRequestTransaction()
	x.TransactionalID, x.ProducerID, x.ProducerEpoch, x.VerifyOnly = a.TransactionalID, a.Producer.ID, a.Producer.Epoch, a.Version < 2
	at := map[ids.TopicPartition]int{}
	for i, tp := range a.Partitions {
		at[tp] = i
		topic := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		topic.Topic, topic.Partitions = tp.Topic, []int32{tp.Partition}
		if n := len(x.Topics); n > 0 && x.Topics[n-1].Topic == tp.Topic {
			x.Topics[n-1].Partitions = append(x.Topics[n-1].Partitions, tp.Partition)
			continue
		}
		x.Topics = append(x.Topics, topic)
	}
	req.Transactions = append(req.Transactions, x)
	r, err := t.peers.do(ctx, node, req, state)
	resp, ok := r.(*kmsg.AddPartitionsToTxnResponse)
	if err != nil || !ok {
		return all(kerr.CoordinatorNotAvailable.Code)
	}
	if resp.ErrorCode != 0 {
		return all(resp.ErrorCode)
	}
	codes := all(kerr.CoordinatorNotAvailable.Code)
	for _, x := range resp.Transactions {
		for _, topic := range x.Topics {
			for _, p := range topic.Partitions {
				if i, ok := at[ids.TopicPartition{Topic: topic.Topic, Partition: p.Partition}]; ok {
					codes[i] = p.ErrorCode
				}
			}
		}
	}
	return codes
}
