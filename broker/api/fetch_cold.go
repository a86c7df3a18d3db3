package api

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/oldrecords"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// loadRecheck is the time after which a request that waits for loads beyond its deadline reads its partitions again.
const loadRecheck = time.Second

// startLoads starts to load cold records into the page cache, after each read of the request's partitions. hasRecords is
// set if that read has found records. A reader has a limited number of places, each for the records of one partition.
//
// Rules:
//  1. The partitions that were served longest ago get the places, so that all advance evenly.
//  2. Loaded records keep their place until they are sent: those that did not fit into the response, and the rest of a
//     served block. Otherwise a reader could load more than the page cache keeps for it, and the disk would read it twice.
//  3. The served partitions are loaded ahead only if all of them get a place. Otherwise some would get more turns.
//  4. The first partition is loaded even if the page cache has no room, and rule 2 leaves at least one place. So a request
//     without records always has a load, whose end wakes it.
//  5. f.loads counts only loads that run. mustAwaitLoads would wait indefinitely for any other partition.
func (f *fetchCall) startLoads(hasRecords bool) {
	next := f.inTurn(func(r *replica.ReadResult) bool {
		lacksRoom := hasRecords && isLeftOut(r) && !r.Pending && r.Wait == 0
		return r.Cold || lacksRoom
	})
	// If only some of the served partitions were loaded ahead, these would get more turns than the others.
	served := f.inTurn(func(r *replica.ReadResult) bool { return r.WasCold && r.Slice.Len > 0 })
	places := oldrecords.MinPerReader
	if len(next) > 0 {
		perResponse := f.max / max(int(f.session.Partitions[next[0]].MaxBytes), 1)
		places = f.reads[next[0]].part.LoadsPerReader(perResponse)
	}
	if len(next)+len(served) <= places {
		next = append(next, served...)
	} else {
		for _, i := range served {
			if f.reads[i].res.HasMoreLoaded && places > 1 { // the cold partitions advance in any case
				places--
			}
		}
	}
	f.loads = 0
	for n, i := range next[:min(len(next), places)] {
		r := &f.reads[i]
		if n == 0 || r.part.HasRoomForLoads() {
			r.res.Load(r.part, &r.options, min(int(f.session.Partitions[i].MaxBytes), f.max))
		}
		if r.res.Cold && r.res.Pending {
			f.loads++
		}
	}
}

// turns is the order in which the partitions of a connection have last returned records. A session has such an order
// itself. Without one, the order of the request would favour some partitions: librdkafka does not move the served ones
// to the end.
type turns struct {
	mu     sync.Mutex
	last   map[ids.TopicPartition]uint64
	count  uint64
	widest int // the most partitions in one request
}

func (h *fetch) turnsOf(c *conn.Conn) *turns {
	t, found := h.turns.LoadOrStore(c, &turns{})
	if !found {
		c.OnEnd(func() { h.turns.Delete(c) })
	}
	return t.(*turns)
}

// inTurn returns the indexes of the selected reads. The partition that was served longest ago is the first.
func (f *fetchCall) inTurn(selects func(*replica.ReadResult) bool) (indexes []int) {
	for i := range f.reads {
		if selects(&f.reads[i].res) {
			indexes = append(indexes, i)
		}
	}
	if f.session.Rotates() || len(indexes) < 2 {
		return indexes
	}
	t := f.h.turnsOf(f.c.Conn)
	last := make([]uint64, len(f.reads))
	t.mu.Lock()
	for _, i := range indexes {
		last[i] = t.last[f.reads[i].part.TP()]
	}
	t.mu.Unlock()
	slices.SortFunc(indexes, func(a, b int) int { return cmp.Or(cmp.Compare(last[a], last[b]), a-b) })
	return indexes
}

// recordTurns moves the partitions with records in the response to the end of the connection's order.
func (f *fetchCall) recordTurns() {
	if !f.metCold || f.session.Rotates() {
		return
	}
	served := f.inTurn(func(r *replica.ReadResult) bool { return r.Slice.Len > 0 })
	t := f.h.turnsOf(f.c.Conn)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.widest = max(t.widest, len(f.reads))
	if t.last == nil || len(t.last) > 4*t.widest { // the client no longer reads most of these partitions
		t.last = map[ids.TopicPartition]uint64{}
	}
	for _, i := range served {
		t.count++
		t.last[f.reads[i].part.TP()] = t.count
	}
}

// mustAwaitLoads reports whether a request without records must wait, whatever its deadline and MinBytes are. Kafka waits for
// the disk, so a consumer may conclude from an empty response that there are no records. Only a long poll ends early, if
// another request waits behind it.
func (f *fetchCall) mustAwaitLoads() bool {
	isLongPoll := f.req.MaxWaitMillis > 0 && f.min > 0
	endsEarly := f.closed.Load() || isLongPoll && f.interrupted.Load()
	return f.loads > 0 && f.follower == nil && !endsEarly
}
