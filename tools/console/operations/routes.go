// Package operations has the console's pages for transactions and moves, and the actions on them.
//
// An abort is refused if the previewed transaction has ended. Its button always appears, because brokers report no
// permissions for transactional ids. The search for hanging transactions asks every readable partition, so it loads
// after the page.
//
// A balance, a drain or a change of the replication factor plans again at its confirmation, so its moves may differ
// from the preview. The estimated time is the bytes of the broker that receives most, divided by the throttle. A broker
// stays cordoned if its drain is cancelled.
package operations

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/console/web"
)

// detailTimeout limits the wait for one detail of a list, so that a broker that hangs leaves time for the others.
const detailTimeout = 3 * time.Second

// previewRows limits each table of a preview.
const previewRows = 25

// partitionsPerRow limits the partitions that one row names.
const partitionsPerRow = 3

// Add adds the routes of this package.
func Add(s *web.Site) {
	alter, alterConfigs := web.OnCluster(kmsg.ACLOperationAlter), web.OnCluster(kmsg.ACLOperationAlterConfigs)
	s.Page("/transactions", listTransactions)
	s.Fragment("/transactions/hanging", listHanging)
	s.Action("/transactions/abort", web.Action{Form: abortForm, Plan: planAbort})
	s.Action("/transactions/abort-hanging", web.Action{Form: abortHangingForm, Plan: planAbortHanging, Needs: alter})

	s.Page("/moves", listMoves)
	s.Action("/moves/balance", web.Action{Form: balanceForm, Plan: planBalance, Needs: alter})
	s.Action("/moves/drain", web.Action{Form: drainForm, Plan: planDrain, Needs: alter})
	s.Action("/moves/uncordon", web.Action{Form: uncordonForm, Plan: planUncordon, Needs: alterConfigs})
	s.Action("/moves/replicas", web.Action{Form: replicasForm, Plan: planReplicas, Needs: alter})
	s.Action("/moves/throttle", web.Action{Form: throttleForm, Plan: planThrottle, Needs: alterConfigs})
	s.Action("/moves/clear-throttles", web.Action{Form: clearThrottlesForm, Plan: planClearThrottles, Needs: alterConfigs})
	s.Action("/moves/cancel", web.Action{Form: cancelForm, Plan: planCancel, Needs: alter})
}

// head returns the first n elements of a list, or all of a shorter one.
func head[T any](list []T, n int) []T { return list[:min(n, len(list))] }
