package tier

import (
	"testing"

	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

func TestWhenALeaderServesWithoutTheStore(t *testing.T) {
	// Each case changes one fact of a broker that has restarted on its own disks, and has waited long enough.
	for name, c := range map[string]struct {
		change func(*waitFacts)
		waits  bool
	}{
		"a restart":                       {func(*waitFacts) {}, false},
		"a restart without the catalog":   {func(f *waitFacts) { f.catalogComplete = false }, false},
		"the wait has just begun":         {func(f *waitFacts) { f.waited = restartWait - 1 }, true},
		"the store has later records":     {func(f *waitFacts) { f.short = true }, true},
		"the disks are a copy":            {func(f *waitFacts) { f.ownDisks = false }, true},
		"the log has lost all records":    {func(f *waitFacts) { f.doubt = integrity.Empty }, true},
		"an unclean election":             {func(f *waitFacts) { f.doubt = integrity.Unclean }, false},
		"the same without the catalog":    {func(f *waitFacts) { f.doubt, f.catalogComplete = integrity.Unclean, false }, true},
		"an unused partition":             {func(f *waitFacts) { f.doubt = integrity.Unwritten }, false},
		"an unused one without a catalog": {func(f *waitFacts) { f.doubt, f.catalogComplete = integrity.Unwritten, false }, true},
	} {
		f := waitFacts{doubt: integrity.Restarted, waited: restartWait, ownDisks: true, catalogComplete: true}
		c.change(&f)
		if got := f.mustWait(); got != c.waits {
			t.Errorf("%s: waits is %v", name, got)
		}
	}
}

var orders = catalog.Partition{TopicID: ids.TopicID{7}, TopicPartition: ids.TopicPartition{Topic: "orders"}}

func segmentOf(id byte, start, next ids.Offset, epoch ids.LeaderEpoch) *catalog.Segment {
	return &catalog.Segment{Partition: orders, ID: ids.UUID{id}, Start: start, Last: next - 1,
		Epochs: []epochs.Entry{{Epoch: epoch, Start: start}}}
}

func TestLostSegmentIsCopiedAgainWhileTheLogHasIt(t *testing.T) {
	c := catalog.New()
	finish := func(s *catalog.Segment) {
		c.Apply(new(catalog.Started(s)), ids.NoOffset)
		c.Apply(new(catalog.Updated(s, catalog.CopyFinished, 1, 0)), ids.NoOffset)
	}
	lost := segmentOf(2, 10, 20, 0)
	finish(segmentOf(1, 0, 10, 0))
	finish(lost)
	m := missingRecords{lost: lost}
	expect := func(what string, logStart, localStart, wantEnd ids.Offset, wantReplaced *catalog.Segment) {
		t.Helper()
		r := &catalog.Replica{LogStart: logStart, LocalStart: localStart, LastStable: 30, End: 30,
			Epochs: []epochs.Entry{{}}, Segments: []catalog.Local{{Base: localStart, Next: 30}}}
		l := c.Log(orders.Key())
		if end, replaced := m.copiedEnd(l, l.View(r.Epochs, nil), r); end != wantEnd || replaced != wantReplaced {
			t.Errorf("%s: copied up to %d, replaced %v", what, end, replaced)
		}
	}
	expect("the log has its records", 0, 10, 10, nil)
	expect("the log has only some of them", 0, 15, 20, nil)
	finish(segmentOf(3, 10, 25, 0))
	expect("another segment has them", 0, 10, 25, lost)
	expect("they have expired", 20, 20, 25, nil)
	if m.lost != nil {
		t.Error("an expired segment still counts as lost")
	}
}
