package system

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/flinksink"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// The job's 240,000 states of producers need both the small entries and more than a tenth of the memory.
func TestSmallNodeServesADayOfFlink(t *testing.T) {
	const partitions, subtasks, checkpoints, describedFinished = 50, 4, 1200, 200_000
	t.Parallel()
	ctx := rig.Context(t)
	srv, err := node.Run(inCgroup(t, rig.Gregor(t), 128<<20), nil)
	rig.Must(t, err)
	t.Cleanup(func() { rig.End(t, srv) })
	cl := rig.Client(t, srv, kgo.TransactionalID("open"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionTimeout(15*time.Minute)) // it must outlast a slow restart
	adm := kadm.NewClient(cl)
	rig.Must(t, rig.TopicCreated(adm.CreateTopic(ctx, partitions, 1, nil, "out")))
	rig.Must(t, cl.BeginTransaction()) // the client waits for the coordinator
	rig.Until(t, "the leaders", func() bool {
		ends, err := adm.ListEndOffsets(ctx, "out")
		return err == nil && ends.Error() == nil
	})
	rig.Must(t, flinksink.Job{Topic: "out", Subtasks: subtasks, Checkpoints: checkpoints}.Run(ctx, srv.Addr()))

	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "out", Partition: p})
	}
	rig.Must(t, cl.ProduceSync(ctx, records...).FirstErr())
	rig.Must(t, errors.Join(srv.Kill(), srv.Start()))
	rig.Until(t, "a reply has all open transactions, and a limited number of other producers", func() bool {
		described, err := adm.DescribeProducers(ctx, kadm.TopicsSet{"out": nil})
		open, all := 0, 0
		described.EachProducer(func(p kadm.DescribedProducer) {
			all++
			if p.CurrentTxnStartOffset >= 0 {
				open++
			}
		})
		return err == nil && open == partitions && all == open+describedFinished
	})
}
