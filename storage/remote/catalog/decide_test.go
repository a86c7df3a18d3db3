package catalog

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
)

var orders = Partition{ids.TopicID{7}, ids.TopicPartition{Topic: "orders"}}

// segment returns a segment of one epoch with 100 bytes for each offset. The timestamp of a record is its offset.
func segment(start, next ids.Offset, epoch ids.LeaderEpoch) *Segment {
	s := &Segment{Partition: orders, Start: start, Last: next - 1, MaxTimestamp: int64(next - 1), Size: 100 * int64(next-start), Epochs: []epochs.Entry{{Epoch: epoch, Start: start}}}
	binary.BigEndian.PutUint64(s.ID[:], uint64(start))
	binary.BigEndian.PutUint64(s.ID[8:], uint64(next)<<8|uint64(epoch))
	return s
}

func apply(c *Catalog, r Record) bool { return c.Apply(&r, ids.NoOffset) }

func finish(c *Catalog, segments ...*Segment) *Log {
	for _, s := range segments {
		apply(c, Started(s))
		apply(c, Updated(s, CopyFinished, 1, 0))
	}
	return c.Log(orders.Key())
}

// replica returns a leader with local segments between the given offsets.
func replica(logStart ids.Offset, bounds ...ids.Offset) *Replica {
	end := bounds[len(bounds)-1]
	r := &Replica{Epoch: 9, LogStart: logStart, LocalStart: bounds[0], LastStable: end, End: end, Epochs: []epochs.Entry{{Start: logStart}}}
	for i, base := range bounds[:len(bounds)-1] {
		r.Segments = append(r.Segments, Local{Base: base, Next: bounds[i+1], Size: 100 * int64(bounds[i+1]-base), Timestamp: int64(bounds[i+1] - 1)})
	}
	return r
}

func garbage(l *Log, r *Replica, failed ...ids.UUID) (out string) {
	for _, e := range l.Garbage(l.View(r.Epochs, nil), r, func(id ids.UUID) bool { return slices.Contains(failed, id) }) {
		out += fmt.Sprintf("[%d,%d)", e.Start, e.Last+1)
	}
	return out
}

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func bySize(bytes int64) Policy { return Policy{RetentionMs: -1, RetentionBytes: bytes} }

func TestBytesInBothTiersCountOnce(t *testing.T) {
	r := replica(0, 10, 20, 30, 35)
	v := finish(New(), segment(0, 10, 0), segment(10, 20, 0), segment(20, 30, 0)).View(r.Epochs, nil)
	expect(t, "one byte too few", v.Retain(r, bySize(2501), 0), 0)
	expect(t, "enough", v.Retain(r, bySize(2500), 0), 10)
}

func TestFailedCopiesDoNotCountForRetention(t *testing.T) {
	c, r := New(), replica(0, 10, 15)
	for next := range ids.Offset(5) {
		apply(c, Started(segment(0, 11+next, 0)))
	}
	expect(t, "log start", finish(c, segment(0, 10, 0)).View(r.Epochs, nil).Retain(r, bySize(501), 0), 0)
}

func TestOverlappingSegmentsOfTwoLeadersExpire(t *testing.T) {
	r := replica(0, 25, 30)
	l := finish(New(), segment(0, 10, 0), segment(5, 15, 0), segment(6, 12, 0), segment(15, 25, 0))
	v := l.View(r.Epochs, nil)
	expect(t, "by size, one byte too few", v.Retain(r, bySize(1501), 0), 10)
	expect(t, "by size", v.Retain(r, bySize(1500), 0), 15)
	r.LogStart = v.Retain(r, Policy{RetentionMs: 100, RetentionBytes: -1}, 115)
	expect(t, "garbage", garbage(l, r), "[0,10)[5,15)[6,12)")
}

func TestRetentionKeepsWhatWaitsForItsCopy(t *testing.T) {
	r := replica(0, 0, 10, 20, 25)
	v := finish(New(), segment(0, 10, 0)).View(r.Epochs, nil)
	expect(t, "log start", v.Retain(r, Policy{}, 1000), 10)
	expect(t, "without copies", v.Retain(r, Policy{CopyDisabled: true}, 1000), 25)
	r.LastStable = 19
	expect(t, "with an open transaction", v.Retain(r, Policy{CopyDisabled: true}, 1000), 10)
}

func TestBacklog(t *testing.T) {
	r := replica(0, 0, 10, 20, 25)
	r.LastStable = 19
	for _, c := range []struct {
		copied      ids.Offset
		policy      Policy
		segments    int
		due, stable bool
	}{
		{0, Policy{CopyLagBytes: -1}, 2, true, true},
		{9, Policy{CopyLagBytes: -1}, 2, true, true},
		{10, Policy{CopyLagBytes: -1}, 1, true, false},
		{20, Policy{}, 0, false, false},
		{0, Policy{CopyDisabled: true}, 0, false, false},
		{0, Policy{CopyLagMs: -1, CopyLagBytes: -1}, 2, false, true},
		{0, Policy{CopyLagMs: 92, CopyLagBytes: 1501}, 2, false, true},
		{0, Policy{CopyLagMs: 91, CopyLagBytes: 1501}, 2, true, true},
		{0, Policy{CopyLagMs: 92, CopyLagBytes: 1500}, 2, true, true},
	} {
		if b := r.Backlog(c.copied, c.policy, 100); b.Segments != c.segments || b.Due != c.due || b.Stable != c.stable {
			t.Errorf("%+v: %+v", c, b)
		}
	}
}

// If a deposed leader finishes its copy just before the deletion begins, the replicas may have deleted their local segments.
func TestUnfinishedCopyOfAnotherLeaderIsKeptUntilItIsReplaced(t *testing.T) {
	c, r, slow := New(), replica(0, 0, 8, 16, 20), segment(0, 10, 0)
	apply(c, Started(slow))
	l := finish(c, segment(0, 8, 0))
	expect(t, "partly replaced", garbage(l, r), "")
	expect(t, "given up by this broker", garbage(l, r, slow.ID), "[0,10)")
	expect(t, "replaced", garbage(finish(c, segment(8, 16, 0)), r), "[0,10)")
}

func TestSegmentsOfOtherLineagesAreKeptUntilTheLogStartPassesThem(t *testing.T) {
	l := finish(New(), segment(0, 10, 1), segment(10, 20, 2), segment(0, 5, 10))
	r := replica(0, 30, 40)
	r.Epochs = []epochs.Entry{{Epoch: 1}, {Epoch: 3, Start: 10}}
	expect(t, "garbage", garbage(l, r), "")
	expect(t, "first offset", l.FirstKept(r), 0)
	r.Epochs = []epochs.Entry{{Epoch: 3, Start: 30}}
	expect(t, "after the loss of the history", garbage(l, r), "")
	expect(t, "readable after the loss of the history", len(l.View(r.Epochs, nil).Pieces), 2)
	r.LogStart = 30
	expect(t, "except that of a later leader", garbage(l, r), "[0,10)[10,20)")
}

func TestCompleteOrphansAreKeptInDoubt(t *testing.T) {
	c, known := New(), segment(0, 10, 0)
	finish(c, known)
	c.Next, c.Since = 2, 100
	r := replica(5, 10, 30)
	orphan := func(o Object) bool { return c.Orphan(orders.Key(), o, r, c.Log(orders.Key()).View(r.Epochs, nil)) }
	expect(t, "known", orphan(Object{ID: known.ID, Modified: 101}), false)
	expect(t, "incomplete and replaced", orphan(Object{Start: 7, Modified: 101}), true)
	expect(t, "incomplete and not replaced", orphan(Object{Start: 10, Modified: 101}), false)
	expect(t, "incomplete and older than the metadata topic", orphan(Object{Start: 7, Modified: 99}), false)
	expect(t, "expired", orphan(Object{Next: 5, Modified: 101, Uploaded: true}), true)
	expect(t, "partly expired", orphan(Object{Next: 6, Modified: 101, Uploaded: true}), false)
	expect(t, "with an unknown end", orphan(Object{Modified: 101, Uploaded: true}), false)
	expect(t, "older than the metadata topic", orphan(Object{Next: 5, Modified: 99, Uploaded: true}), false)
	r.LocalStart = 20
	expect(t, "incomplete before a gap", orphan(Object{Start: 7, Modified: 101}), false)
	c.Incomplete = true
	expect(t, "after the loss of records", orphan(Object{Next: 5, Modified: 101, Uploaded: true}), false)
}

func TestShortLeaderDeletesNoSegment(t *testing.T) {
	l, r := finish(New(), segment(0, 10, 1), segment(10, 20, 1)), replica(5, 5, 5)
	r.Epochs = []epochs.Entry{{Epoch: 9, Start: 5}}
	expect(t, "garbage", garbage(l, r), "")
	expect(t, "continues after the store", r.EndsBefore(l.Newest()), true)
	r.End = 6
	expect(t, "continues although it has later records", r.EndsBefore(l.Newest()), false)
	expect(t, "hides the segment", r.Hides(l.Newest()), true)
}

func TestOnlyARestoreLeavesSegmentsOutOnPurpose(t *testing.T) {
	lost := finish(New(), segment(10, 20, 3)).Newest()
	for name, c := range map[string]struct {
		later []ids.LeaderEpoch
		hides bool
	}{
		"many elections":             {[]ids.LeaderEpoch{600, 1200}, true},
		"a restore":                  {[]ids.LeaderEpoch{1003}, false},
		"a recovery":                 {[]ids.LeaderEpoch{100_003}, true},
		"a restore, then a recovery": {[]ids.LeaderEpoch{1003, 200_000}, false},
		"a recovery, then a restore": {[]ids.LeaderEpoch{200_000, 201_000}, false},
	} {
		r := Replica{End: 30, Epochs: []epochs.Entry{{Epoch: 3}}}
		for i, e := range c.later {
			r.Epoch, r.Epochs = e, append(r.Epochs, epochs.Entry{Epoch: e, Start: ids.Offset(10 + i)})
		}
		expect(t, name, r.Hides(lost), c.hides)
	}
}

func TestLineageOfAnEmptyLeader(t *testing.T) {
	l := finish(New(), segment(0, 10, 0), segment(10, 40, 1), segment(10, 20, 2), segment(20, 30, 3))
	expect(t, "newest", l.Newest().Start, 20)
	for _, c := range []struct{ stored, want []epochs.Entry }{
		{[]epochs.Entry{{Start: 3}, {Epoch: 2, Start: 10}, {Epoch: 3, Start: 20}, {Epoch: 4, Start: 30}}, []epochs.Entry{{Start: 3}, {Epoch: 2, Start: 10}, {Epoch: 3, Start: 20}}},
		{[]epochs.Entry{{Epoch: 2, Start: 10}, {Epoch: 3, Start: 20}}, []epochs.Entry{{}, {Epoch: 2, Start: 10}, {Epoch: 3, Start: 20}}},
	} {
		start, history := l.Lineage(l.Newest(), c.stored)
		expect(t, "start", start, c.want[0].Start)
		expect(t, "history", history, c.want)
	}
}

func TestViewIsBuiltOnlyAfterAChange(t *testing.T) {
	c, history := New(), []epochs.Entry{{}}
	l := finish(c, segment(0, 10, 0))
	v := l.View(history, nil)
	apply(c, Started(segment(10, 20, 0)))
	expect(t, "the same view", l.View(slices.Clone(history), v) == v, true)
	expect(t, "pieces", len(finish(c, segment(10, 20, 0)).View(history, v).Pieces), 2)
}

// epochLog is a log as the epoch of each offset.
type epochLog []ids.LeaderEpoch

func (l epochLog) history() (out []epochs.Entry) {
	for i, e := range l {
		if i == 0 || e != l[i-1] {
			out = append(out, epochs.Entry{Epoch: e, Start: ids.Offset(i)})
		}
	}
	return out
}

// Leaders with diverging logs write records in any order, also twice. The model looks at each offset.
func TestAgainstNaiveModel(t *testing.T) {
	allowed := map[[2]State]bool{{CopyStarted, CopyFinished}: true, {CopyStarted, DeleteStarted}: true, {CopyFinished, DeleteStarted}: true, {DeleteStarted, DeleteFinished}: true}
	for seed := range uint64(300) {
		rnd, logs := rand.New(rand.NewPCG(seed, 0)), []epochLog{make(epochLog, 20)}
		for epoch := range ids.LeaderEpoch(5) {
			parent := logs[rnd.IntN(len(logs))]
			logs = append(logs, slices.Concat(parent[:1+rnd.IntN(len(parent))], slices.Repeat(epochLog{epoch + 1}, 1+rnd.IntN(15))))
		}
		c, states, origin := New(), map[*Segment]State{}, map[ids.UUID]epochLog{}
		var all []*Segment
		for step := range 120 {
			if step < 3 || rnd.IntN(4) == 0 {
				log := logs[rnd.IntN(len(logs))]
				start := rnd.IntN(len(log))
				s := segment(ids.Offset(start), ids.Offset(min(len(log), start+1+rnd.IntN(10))), 0)
				s.ID, s.Epochs = ids.UUID{byte(step)}, EpochsOf(log.history(), s.Start, s.Last+1)
				all, states[s], origin[s.ID] = append(all, s), CopyStarted, log
				apply(c, Started(s))
			}
			s, to := all[rnd.IntN(len(all))], []State{0, 1, 1, 1, 1, 1, 2, 3}[rnd.IntN(8)]
			want := allowed[[2]State{states[s], to}]
			if want {
				states[s] = to
			}
			if apply(c, Updated(s, to, 1, 0)) != want || c.Log(orders.Key()).State(s.ID) != states[s] {
				t.Fatalf("seed %d: the change from %v to %v", seed, states[s], to)
			}
			if step == 60 {
				_, loaded, err := DecodeSnapshot(EncodeSnapshot(ids.TopicID{}, map[int32]*Catalog{3: c}))
				if err != nil || !reflect.DeepEqual(loaded[3].Log(orders.Key()).Entries(), c.Log(orders.Key()).Entries()) {
					t.Fatalf("seed %d: the snapshot differs: %v", seed, err)
				}
				c = loaded[3]
			}
		}
		for _, log := range logs {
			checkView(t, seed, c.Log(orders.Key()), log, states, origin, ids.Offset(rnd.IntN(len(log))))
		}
	}
}

func checkView(t *testing.T, seed uint64, l *Log, log epochLog, states map[*Segment]State, origin map[ids.UUID]epochLog, localStart ids.Offset) {
	end := ids.Offset(len(log))
	has := func(s *Segment, o ids.Offset) bool {
		return s.Start <= o && o <= s.Last && o < end && origin[s.ID][o] == log[o]
	}
	v := l.View(append(log.history(), epochs.Entry{Epoch: 9, Start: end}), nil)
	copied, contiguous := v.Copied(&Replica{LocalStart: localStart, End: end}), true
	for o := range end + 20 {
		inAny, inWhole := false, false
		for s, state := range states {
			inAny = inAny || state == CopyFinished && has(s, o)
			inWhole = inWhole || state == CopyFinished && has(s, o) && has(s, s.Last)
		}
		pieces := slices.DeleteFunc(slices.Clone(v.Pieces), func(p Piece) bool { return o < p.From || o >= p.To })
		if len(pieces) > 1 || inAny != (len(pieces) == 1) || inAny && !has(pieces[0].Segment, o) {
			t.Fatalf("seed %d: offset %d has the pieces %v; stored: %v", seed, o, pieces, inAny)
		}
		if contiguous = contiguous && (inWhole || o < localStart); o >= localStart && contiguous != (o < copied) {
			t.Fatalf("seed %d: copied up to %d from the local start %d, but offset %d: %v", seed, copied, localStart, o, contiguous)
		}
		if o < end {
			if s := l.Find(o, log[o]); inAny != (s != nil) || inAny && !has(s, o) {
				t.Fatalf("seed %d: found %+v for offset %d", seed, s, o)
			}
		}
	}
}

// The disk was lost during the upload, and the next leader has used the offsets again.
func TestUnfinishedCopyOfOtherRecordsIsKept(t *testing.T) {
	c, r := New(), replica(0, 20, 30)
	r.Epochs = []epochs.Entry{{Epoch: 0, Start: 0}, {Epoch: 1, Start: 10}}
	apply(c, Started(segment(0, 5, 0)))
	apply(c, Started(segment(10, 15, 0)))
	expect(t, "garbage", garbage(finish(c, segment(0, 10, 0), segment(10, 20, 1)), r), "[0,5)")
}

func TestNeededTimestampsGiveTheSameDecisionsAsAll(t *testing.T) {
	const now = 90
	for seed := range uint64(5000) {
		random := rand.New(rand.NewPCG(seed, 0))
		limit := func(most int64) int64 { return max(-1, random.Int64N(2*most)-most/2) }
		all := replica(ids.Offset(random.IntN(21)), 20, 30, 40, 50, 60, 70, 80)
		all.LocalMs, all.LocalBytes = limit(50), limit(6000)
		policy := Policy{RetentionMs: limit(50), RetentionBytes: limit(8000), CopyLagMs: limit(50), CopyLagBytes: limit(6000),
			CopyDisabled: random.IntN(4) == 0}
		few, timestamps := *all, map[ids.Offset]int64{}
		few.Segments = nil
		for i := range all.Segments {
			s := &all.Segments[i]
			s.Timestamp, s.Incomplete = random.Int64N(100), random.IntN(20) == 0
			timestamps[s.Base] = s.Timestamp
			few.Segments = append(few.Segments, Local{Base: s.Base, Next: s.Next, Size: s.Size, Incomplete: s.Incomplete, Undated: true})
		}
		var copies []*Segment
		for i := range ids.Offset(2 + random.IntN(6)) {
			copies = append(copies, segment(10*i, 10*i+10, 0))
		}
		view := finish(New(), copies...).View(all.Epochs, nil)
		copied := view.Copied(all)
		for s := range view.NeededTimestamps(&few, copied, policy, now) {
			s.Timestamp, s.Undated = timestamps[s.Base], false
		}
		decide := func(r *Replica) string {
			return fmt.Sprint(r.LocallyExpired(now), view.Retain(r, policy, now), r.Backlog(copied, policy, now))
		}
		if got, want := decide(&few), decide(all); got != want {
			t.Fatalf("seed %d: got %s, want %s", seed, got, want)
		}
	}
}
