package integration

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A new replica knows nothing of a transaction whose records were deleted, and copies segments that the old replica holds back.
func TestCopiesOfANewReplicaAbortNoTransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 3)
		c.create("t", []int32{1})
		w := *c
		w.Client = c.NewClient(kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute))
		w.begin(1)
		c.produce("t", 12)
		w.produce("t", 1)
		var o kadm.Offsets
		o.AddOffset("t", 0, 4, -1)
		res, err := c.Admin.DeleteRecords(c.Ctx, o)
		c.Must(errors.Join(err, res.Error()))
		c.moveTo("t", 2, 1)
		c.awaitSegments("t", 2)
		c.moveTo("t", 1, 2)
		time.Sleep(10 * time.Second)
		if end := c.offset("t", -1); end != 14 {
			t.Fatalf("the log ends at %d: a marker has ended the transaction", end)
		}
		c.Must(w.Client.EndTransaction(c.Ctx, kgo.TryCommit))
		c.expectRecords("t", 4)
	})
}
