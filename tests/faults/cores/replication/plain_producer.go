package replication

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	clienthistory "github.com/gregorbroker/gregor/tests/history"
	"github.com/twmb/franz-go/pkg/kerr"
)

// plainProducer is a producer without idempotence for one partition. It sends each batch only once. Therefore a batch
// that a broker refused must never be in the log.
type plainProducer struct {
	target
	sent int32
}

// refusals are the errors after which a batch is certainly not in the log. After other errors, such as
// NOT_LEADER_OR_FOLLOWER, it may be: a leader also returns them for batches that it has appended.
var refusals = []int16{kerr.NotEnoughReplicas.Code, kerr.InvalidTimestamp.Code}

// tooLate is the time in ms by which some timestamps are ahead. Brokers refuse them, because it is more than
// message.timestamp.after.max.ms and the differences between the clocks.
const tooLate = 3 * 3_600_000

func (p *plainProducer) produce() {
	again := func() { p.s.after(p.s.between(20, 300), p.produce) }
	to, _ := p.leader()
	if to == nil || p.s.idle {
		again()
		return
	}
	at := p.s.wall()
	if p.s.chance(0.1) {
		at += tooLate
	}
	p.sent++ // brokers ignore the sequence number of a batch without a producer id; the checker identifies the batch by it
	b := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: batch.NoProducerID, Epoch: batch.NoProducerEpoch, Sequence: p.sent}})
	b.Append(at, nil, fmt.Appendf(nil, "plain-%d", p.sent), nil)
	data, err := b.Bytes()
	if err != nil {
		fail("plain producer of %v: %v", p.tp, err)
	}
	id := partitionID{p.topic, p.tp.Partition}
	answered := p.s.checker.sent(id, refOf(data), -1)
	p.s.append(to, id, data, replica.AppendOptions{Acks: -1, Origin: partlog.Client, Epoch: ids.NoEpoch}, func(r replica.AppendResult, err error) {
		switch {
		case err == nil && r.Err == nil:
			answered(clienthistory.OK, r.FirstOffset)
		case err == nil && slices.Contains(refusals, api.Code(r.Err)):
			p.s.hit(RefusedBatch)
			answered(clienthistory.Failed, ids.NoOffset)
		}
		again()
	})
}
