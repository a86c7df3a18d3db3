package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/node/config"
)

// gregor init would ask the operator to copy a file that a slow node is still reading.
func TestTheReportOfFilesWaitsForASlowDisk(t *testing.T) {
	for delay, want := range map[time.Duration]int{5 * time.Second: 1, time.Hour: 0} {
		synctest.Test(t, func(t *testing.T) {
			read := make(chan struct{}, 1)
			slowRead := func() {
				time.Sleep(delay)
				read <- struct{}{}
			}
			n := &Node{cfg: &config.Node{}, killed: t.Context(), certificates: &certificates{readLogins: slowRead}}
			if reports := (&reporter{n: n}).reportFiles(); len(reports) != want || len(read) != want {
				t.Errorf("a read of %v: %d reports after %d reads, want %d", delay, len(reports), len(read), want)
			}
			<-read
		})
	}
}
