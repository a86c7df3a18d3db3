package operations

import (
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/txn"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func TestAStuckTransactionIsRed(t *testing.T) {
	future, hourAgo := time.Now().Add(time.Hour).UnixMilli(), time.Now().Add(-time.Hour).UnixMilli()
	for name, c := range map[string]struct {
		lastWriteMs, held int64
		markersCause      string
		want              web.Tone
	}{
		"writes":         {future, 2, "", web.Plain},
		"writes nothing": {hourAgo, 2, "", web.Bad},
		"holds nothing":  {hourAgo, 0, "", web.Plain},
		"is not known":   {0, -1, "", web.Plain},
		"markers wait":   {0, -1, "no leader", web.Bad},
	} {
		tone, text := stateBadge(txn.Transaction{State: "Ongoing", StartedMs: hourAgo, TimeoutMs: 24 * 3600_000, LastWriteMs: c.lastWriteMs,
			Partitions: []txn.Partition{{Held: c.held}}, MarkersSinceMs: hourAgo, MarkersCause: c.markersCause})
		if tone != c.want {
			t.Errorf("%s: %s, %s", name, tone, text)
		}
	}
}
