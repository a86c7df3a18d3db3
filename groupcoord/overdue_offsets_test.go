package groupcoord

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/groupcoord/runtime/runtimetest"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	hourMs = 3600_000
	dayMs  = 24 * hourMs
)

// absences is a coordinator with the default retention, and the log of the topic u.
type absences struct {
	*testCoordinator
	t     *testing.T
	epoch ids.LeaderEpoch
	table *fair.Table

	mu          sync.Mutex
	start       ids.Offset
	isReachable bool
	asked       int // partitions in all requests for log starts
}

func newAbsences(t *testing.T) *absences {
	h := newTestCoordinator(func(c *Config) { c.KeepsOverdueOffsets, c.OffsetsRetentionCheck = true, 6*hourMs })
	t.Cleanup(h.close)
	a := &absences{testCoordinator: h, t: t, epoch: 1, isReachable: true}
	h.svc.logStarts, h.svc.tables = a.logStarts, fair.NewTables()
	a.table = h.svc.tables.Groups
	h.lead(1)
	return a
}

func (a *absences) logStarts(list []ids.TopicPartition, done func(map[ids.TopicPartition]ids.Offset)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asked += len(list)
	if a.isReachable {
		go done(map[ids.TopicPartition]ids.Offset{{Topic: "u"}: a.start})
	}
}

func (a *absences) setLog(start ids.Offset, isReachable bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.start, a.isReachable = start, isReachable
}

func (a *absences) pass(days int) {
	for range days * 4 {
		a.clock.Advance(6 * hourMs)
		synctest.Wait()
	}
}

func (a *absences) changeCoordinator() {
	a.resign()
	for p := range int32(2) {
		a.log.Compact(p, func(runtimetest.Record) bool { return true })
	}
	a.epoch++
	a.lead(a.epoch)
}

func (a *absences) commit(group string, offset ids.Offset) {
	a.t.Helper()
	if code := ask(a.svc.OffsetCommit, commitOf(group, "u", 8, int64(offset))).Topics[0].Partitions[0].ErrorCode; code != 0 {
		a.t.Fatalf("the commit of %s has the error %d", group, code)
	}
}

func (a *absences) offset(group string) ids.Offset {
	return ids.Offset(ask(a.svc.OffsetFetch, fetchOf(group, 8, "u", 0)).Groups[0].Topics[0].Partitions[0].Offset)
}

func (a *absences) want(group string, want ids.Offset) {
	a.t.Helper()
	if got := a.offset(group); got != want {
		a.t.Fatalf("the offset of %s is %d, want %d", group, got, want)
	}
}

// Groups stay away for up to 60 days, while records arrive in some weeks and are deleted after 30 days. Coordinators change,
// and the leader is not always reachable. A group that returns must find its offset unless retention has deleted its next
// record. In the end, no abandoned group may remain.
func TestLongAbsencesSkipNoRecord(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { stayAway(newAbsences(t), rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func stayAway(a *absences, rng *rand.Rand) {
	var ends []ids.Offset // by day
	var start, end, perDay ids.Offset
	next, returnsOn := map[string]ids.Offset{}, make([]int, 8)
	for day := range 150 {
		if day%7 == 0 {
			perDay = ids.Offset(rng.IntN(2))
		}
		end += perDay
		if ends = append(ends, end); day >= 30 {
			start = ends[day-30]
		}
		a.setLog(start, rng.IntN(4) > 0)
		if rng.IntN(10) == 0 {
			a.changeCoordinator()
		}
		for i := range returnsOn {
			if group := fmt.Sprint("g", i); returnsOn[i] == day {
				if offset, hasRead := next[group]; hasRead && offset >= start {
					a.want(group, offset)
				}
				a.commit(group, end)
				next[group], returnsOn[i] = end, day+1+rng.IntN(60)
			}
		}
		a.pass(1)
	}
	a.setLog(end+1, true)
	a.pass(8)
	if left := a.svc.Stats(); left.Offsets > 0 || len(left.Classic) > 0 || a.svc.count.overdueBytes.Load() != 0 {
		a.t.Errorf("%d offsets, %d overdue bytes and the groups %v remain", left.Offsets, a.svc.count.overdueBytes.Load(), left.Classic)
	}
}

func TestOffsetIsKeptWhileItsLogStartIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAbsences(t)
		for i := range 100 {
			a.commit(fmt.Sprint("g", i), 5)
		}
		a.setLog(6, false)
		a.pass(6)
		if a.asked > 0 {
			t.Error("a leader is asked before an offset is overdue")
		}
		a.pass(2)
		a.want("g0", 5)
		if sweeps := 2 * 5; a.asked > sweeps {
			t.Errorf("%d sweeps have asked for the one partition %d times", sweeps, a.asked)
		}
		a.setLog(6, true)
		a.pass(1)
		a.want("g0", -1)
	})
}

func TestOverdueOffsetsMakeRoomForLiveGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAbsences(t)
		a.commit("oldest", 5)
		each := a.table.Stats().Bytes
		a.table.SetLimits(fair.Limits{Each: 100 * each})
		for i := range 60 {
			a.pass(1 - min(1, i%10))
			a.commit(fmt.Sprint("old-", i), 5)
		}
		a.pass(10)
		a.want("oldest", -1)
		a.want("old-59", 5)
		kept := a.svc.Stats().Offsets
		if kept < 23 || kept > 27 {
			t.Fatalf("%d overdue offsets remain, want a quarter of 100", kept)
		}
		a.changeCoordinator()
		if counted := a.table.Stats().Bytes; counted >= each {
			t.Errorf("the table counts %d bytes for overdue offsets", counted)
		}
		for i := range 101 {
			a.commit(fmt.Sprint("live", i), 5)
		}
		a.pass(1)
		a.want("old-59", -1)
		a.want("live0", 5)
	})
}

func TestMetricsOmitOverdueOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAbsences(t)
		for _, group := range []string{"abandoned", "caught-up", "moved"} {
			a.commit(group, 5)
		}
		a.pass(5)
		a.commit("caught-up", 5)
		ask(a.svc.OffsetCommit, commitOf("moved", "t", 8, 1, 2))
		a.pass(3)
		got := map[string]int{}
		a.svc.EachGroup(func(g GroupInfo) { got[g.Group] = len(g.Offsets) })
		if want := map[string]int{"caught-up": 1, "moved": 2}; !maps.Equal(got, want) {
			t.Errorf("offsets by group: %v, want %v", got, want)
		}
		a.want("abandoned", 5)

		a.svc.topics = mirroredCatalog{a.topics}
		clear(got)
		a.svc.EachGroup(func(g GroupInfo) { got[g.Group] = len(g.Offsets) })
		if want := map[string]int{"moved": 2}; !maps.Equal(got, want) {
			t.Errorf("offsets by group in a mirror's copy: %v, want %v", got, want)
		}
	})
}

type mirroredCatalog struct{ catalog }

func (mirroredCatalog) MirrorSource(string) string { return "source" }
