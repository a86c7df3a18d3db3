package system

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestFailoverOfACombinedNode kills a node that is broker and controller in one. If this node was the
// active controller, the other nodes elect a new one. They fence the dead broker and lead its
// partitions. All this must happen before the session timeout and the fetch timeout, which are longer
// than this test.
func TestFailoverOfACombinedNode(t *testing.T) {
	t.Parallel()
	for _, active := range []bool{true, false} {
		t.Run(fmt.Sprint("active controller=", active), func(t *testing.T) {
			ctx := rig.Context(t)
			all := rig.ThreeCombined(t, ctx, map[string]string{"broker.session.timeout.ms": "600000", "controller.quorum.fetch.timeout.ms": "600000"})
			lead, _ := rig.ActiveController(t, all...)
			dies := all[slices.IndexFunc(all, func(s *node.Server) bool { return (s == lead) == active })]
			var rest []int32
			var admins []*kadm.Client
			for _, s := range all {
				if s != dies {
					rest, admins = append(rest, int32(s.ID())), append(admins, rig.AdminOf(t, s))
				}
			}
			began := time.Now()
			if err := dies.Kill(); err != nil {
				t.Fatal(err)
			}
			for _, adm := range admins {
				rig.AwaitLeaders(t, ctx, adm, "spread", rest...)
			}
			t.Logf("new leaders after %v", time.Since(began))
		})
	}
}
