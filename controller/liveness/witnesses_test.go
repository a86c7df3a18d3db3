package liveness

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// TestSeveralRefusalsAtOnce: the brokers 2, 3 and 4 are connected. Some of them lose their connections and
// refuse new ones, a millisecond apart.
func TestSeveralRefusalsAtOnce(t *testing.T) {
	for _, tt := range []struct {
		refusing       []ids.NodeID
		ended, refused int
	}{{[]ids.NodeID{2}, 1, 0}, {[]ids.NodeID{2, 3}, 2, 0}, {[]ids.NodeID{2, 3, 4}, 0, 3}} {
		synctest.Test(t, func(t *testing.T) {
			c, connections := newCluster(t, 7, 7, 7, 7), map[ids.NodeID]*connection{2: {}, 3: {}, 4: {}}
			c.setPort("broker:3", nil)
			for id, conn := range connections {
				c.RecordHeartbeat(conn, id, 7)
			}
			time.Sleep(2 * time.Second)
			for _, id := range tt.refusing {
				c.setPort(fmt.Sprint("broker:", id), refused)
				c.setPort(fmt.Sprint("controller:", id), refused)
				connections[id].close()
				time.Sleep(time.Millisecond)
			}
			time.Sleep(10 * time.Millisecond)
			synctest.Wait()
			if len(c.ended) != tt.ended || c.refusals != tt.refused {
				t.Errorf("%v refuse: ended %v, %d refusals", tt.refusing, c.ended, c.refusals)
			}
			c.setPort("broker:3", nil) // the proxy returns for one broker first
			c.RecordHeartbeat(&connection{}, 3, 7)
			time.Sleep(time.Minute)
			synctest.Wait()
			if len(c.ended) != tt.ended {
				t.Errorf("%v refuse: ended later %v", tt.refusing, c.ended)
			}
			c.Close()
		})
	}
}
