package doctor

import (
	"github.com/gregorbroker/gregor/gregortest"
	"github.com/twmb/franz-go/pkg/kgo"
	"time"
)

// markersWait cuts the link between two brokers that share no partition, so that no replica falls behind.
func markersWait(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 2, Controllers: 1, Topics: []gregortest.Topic{{Name: "t", Partitions: 2, Replicas: 1}},
		Properties: map[string]string{"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1", "gregor.fast.fencing.enable": "false"}})
	cl := p.client(kgo.TransactionalID("x"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	p.must(cl.BeginTransaction())
	p.must(cl.ProduceSync(p.ctx, &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t", Partition: 1}).FirstErr())
	p.must(p.c.Cut(1, 2))
	p.must(cl.EndTransaction(p.ctx, kgo.TryCommit))
	p.later = 20 * time.Second
	p.has(`transactional id x: the markers of its transaction have waited for .* in t-[01]`, TransactionStuck, NodeUnreachable)
	p.must(p.c.Heal())
	p.has("")
}
