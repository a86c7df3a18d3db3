//go:build synctests

package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// An open transaction hides one part of a committed transaction from the mirror, and then the source is lost. Consumers of the
// standby may have read the other part, so the failover keeps it, and says so. The group repeats the work.
func TestFailoverKeepsThePartOfATransactionThatItHas(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT(), "debit", "credit"), rig.Options{})
		old.write(old.Client, "order")
		old.commit("app", 0)
		_, stop := standby.follow("")
		standby.awaitCommitted("app", 0)
		standby.awaitStatus(0, `credit +copying +0`)
		old.hang("credit")
		cl := old.transactional("x", nil)
		old.Must(cl.BeginTransaction())
		old.writeTo(cl, "payment", "debit", "credit")
		old.Must(cl.EndTransaction(old.Ctx, kgo.TryCommit))
		old.commit("app", 1)
		standby.awaitContent("debit", "0 0:payment 2")
		old.Kill(1)
		stop()

		standby.mirror("promote --failover --execute", 0, `a transaction may be here in part`)
		standby.want("debit", "0 0:payment 2")
		standby.want("credit", "0 0")
		standby.wantCommitted("app", 0)
	})
}
