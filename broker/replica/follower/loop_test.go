package follower

import (
	"context"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// While its leader cannot be reached, a fetcher builds no further requests. Partitions that leave it do not end its backoff.
func TestDeadLeaderCostsNoRequests(t *testing.T) {
	const partitions = 4 * maxColdPerRequest
	w := newWorld(t)
	w.create("t", 1, partitions, 2, 1)
	w.m.MarkStrays()
	id, l, dials := fetcherID{leader: 2}, newFetchLoop(w.fetchers, 2), 0
	w.fetchers.DialBroker = func(context.Context, ids.NodeID) (replica.Peer, error) {
		if dials++; dials == 1 {
			<-l.wake // the other logs are open
		} else if dials == 3 {
			l.cancel()
		}
		return nil, syscall.ECONNREFUSED
	}
	w.fetchers.loops[id] = l
	w.m.Each(func(p *replica.Partition) bool {
		w.fetchers.assignments[p] = id
		l.add(p, 0)
		return true
	})
	l.run()
	if len(l.inSession) != maxColdPerRequest { // a second request would have the other partitions
		t.Errorf("%d partitions were named during %d attempts to connect", len(l.inSession), dials)
	}
	w.lead("t", 1, 1, 1)
	if len(l.parts) != partitions-1 || len(l.wake) != 0 {
		t.Errorf("after a change of one leader: %d partitions, %d wake-ups", len(l.parts), len(l.wake))
	}
}
