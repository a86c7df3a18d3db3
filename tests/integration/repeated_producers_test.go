package integration

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/tests/rig"
)

var withoutProducerID = txnstate.Producer{ID: -1, Epoch: -1}

var repeatsOfProducers = map[string]func(*repeater){
	"first InitProducerId": func(c *repeater) {
		c.commitWith(producerIn(c.repeat(c.init(withoutProducerID), "ProducerID")))
	},
	"raise of the epoch": func(c *repeater) {
		c.commitWith(c.repeatRaise(c.newProducer()))
	},
	"raise in a transaction": func(c *repeater) {
		p := c.newProducer()
		c.ask(c.addPartition(p))
		c.commitWith(c.repeatRaise(p))
	},
	"raise after a timeout": func(c *repeater) {
		p := c.timedOutProducer()
		c.reconnect()
		c.ask(c.end(p, 5, true), kerr.ProducerFenced)
		c.commitWith(c.repeatRaise(p))
	},
	"raise after the transactional id has expired": func(c *repeater) {
		c.commitWith(c.repeatRaise(txnstate.Producer{ID: 1 << 40, Epoch: 3}))
	},
	"raise by a zombie": func(c *repeater) {
		zombie := c.newProducer()
		raised := producerIn(c.ask(c.init(zombie)))
		p := c.newProducer()
		c.reconnect()
		c.ask(c.init(raised), kerr.ProducerFenced)
		c.ask(c.addPartition(p))
		c.ask(c.init(zombie), kerr.ProducerFenced)
		c.ask(c.end(p, 3, true))
	},
	"transaction of version 1": func(c *repeater) {
		p := c.newProducer()
		for _, commit := range []bool{true, false} {
			c.repeat(c.addPartition(p))
			c.repeat(&kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: c.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: c.name})
			c.repeat(c.commitOffset(p, 3))
			c.repeat(c.end(p, 3, commit))
		}
	},
	"transaction of version 2": func(c *repeater) {
		p := c.newProducer()
		for _, commit := range []bool{true, false} {
			c.repeat(c.commitOffset(p, 5))
			r := c.repeat(c.end(p, 5, commit), "ProducerID", "ProducerEpoch").(*kmsg.EndTxnResponse)
			p = txnstate.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}
		}
	},
}

func (c *repeater) init(p txnstate.Producer) *kmsg.InitProducerIDRequest {
	return &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: new(c.name), TransactionTimeoutMillis: 600_000, ProducerID: p.ID, ProducerEpoch: p.Epoch}
}

func producerIn(resp kmsg.Response) txnstate.Producer {
	r := resp.(*kmsg.InitProducerIDResponse)
	return txnstate.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}
}

func (c *repeater) newProducer() txnstate.Producer {
	return producerIn(c.ask(c.init(withoutProducerID)))
}

func (c *repeater) timedOutProducer() txnstate.Producer {
	init := c.init(withoutProducerID)
	init.TransactionTimeoutMillis = 1
	p := producerIn(c.ask(init))
	c.ask(c.addPartition(p))
	rig.Until(c.T, "the abort", func() bool {
		r := c.ask(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{c.name}}).(*kmsg.DescribeTransactionsResponse)
		return r.TransactionStates[0].State == "CompleteAbort"
	})
	return p
}

func (c *repeater) repeatRaise(p txnstate.Producer) txnstate.Producer {
	c.Helper()
	return producerIn(c.repeat(c.init(p), "ProducerID", "ProducerEpoch"))
}

func (c *repeater) addPartition(p txnstate.Producer) kmsg.Request {
	return &kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: c.name, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
}

func (c *repeater) commitOffset(p txnstate.Producer, version int16) kmsg.Request {
	return &kmsg.TxnOffsetCommitRequest{Version: version, TransactionalID: c.name, Group: c.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}}}
}

func (c *repeater) end(p txnstate.Producer, version int16, commit bool) kmsg.Request {
	return &kmsg.EndTxnRequest{Version: version, TransactionalID: c.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: commit}
}

// commitWith shows that a producer can go on.
func (c *repeater) commitWith(p txnstate.Producer) {
	c.Helper()
	c.ask(c.addPartition(p))
	c.ask(c.end(p, 3, true))
}
