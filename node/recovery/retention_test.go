package recovery

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
)

// A copy that was restored in place looks like the controller's own log.
func TestRetentionIsSuspendedEvenWithARecentOwnLog(t *testing.T) {
	o := options(t)
	putNode(t, o.FS, "/own", "c", 1, logOf(t, o.Now.UnixMilli(), 1))
	var said strings.Builder
	must(t, Run(o, &said))
	stored := ownCopy(o).image.Configs.Of(image.Resource{Type: image.BrokerResource})["gregor.retention.suspended"]
	if stored != "true" || strings.Count(said.String(), "are suspended") != 2 {
		t.Errorf("suspended=%q, and the plan and the result say\n%s", stored, &said)
	}
}
