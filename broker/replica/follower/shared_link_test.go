package follower

import (
	"testing"
	"time"
)

// Eight fetchers copy batches of one size, until the limit has settled.
func TestCatchUpFetchersShareTheirLink(t *testing.T) {
	for _, x := range []struct{ bytesPerSecond, batchBytes, wantParallel int }{
		{12 << 20, 1000, 1}, {12 << 20, 500_000, 1}, {120 << 20, 1 << 20, 1}, {120 << 20, 1000, 4}, {1 << 30, 1 << 20, 8},
	} {
		link, latest := newSharedLink(), 0
		link.addFetchers(8)
		for range 20 {
			part := link.nextPart(latest)
			latest = max(part.bytes/x.batchBytes, 1) * x.batchBytes
			link.transferred(part, latest, time.Duration(latest)*time.Second/time.Duration(x.bytesPerSecond))
		}
		if parallel := int(wholeLink / link.nextPart(latest).weight); parallel != x.wantParallel {
			t.Errorf("%+v: %d responses of %d bytes are in flight", x, parallel, latest)
		}
	}
}

func TestAQueueDoesNotMakeALinkFar(t *testing.T) {
	w := newWorld(t)
	usual := newFetchLoop(w.fetchers, 2)
	usual.observeShortest(time.Millisecond)
	w.fetchers.loops[fetcherID{leader: 2}] = usual
	near, far := w.fetchers.joinLinkLocked(2), w.fetchers.joinLinkLocked(3)
	near.observe(40 * time.Millisecond)
	far.observe(40 * time.Millisecond)
	if near.isFar() || !far.isFar() {
		t.Errorf("round trips of %v and %v", near.roundTrip, far.roundTrip)
	}
}

func TestStreamsShareTheirLimitsUntilTheLinkDeliversMore(t *testing.T) {
	var e linkEstimate
	for _, want := range [][2]int{{1 << 20, minAheadBytes / 8}, {5 << 20, 5 << 20}, {8 << 20, 10 << 20}} {
		if got := [2]int{int(e.responseBytes(8<<20, 8)), e.flow(0, 8).AheadBytes}; got != want {
			t.Errorf("limits of %v after %d bytes, want %v", got, e.recentBytes(), want)
		}
		e.count(0, 5<<20)
	}
}
