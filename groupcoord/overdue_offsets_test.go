package groupcoord

import (
	"fmt"
	"maps"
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

// absences is a coordinator with the default retention, whose groups keep offsets for up to 60 days.
type absences struct {
	*testCoordinator
	t     *testing.T
	epoch ids.LeaderEpoch
	table *fair.Table
}

func newAbsences(t *testing.T) *absences {
	h := newTestCoordinator(func(c *Config) { c.OffsetsRetentionCheck = 6 * hourMs })
	t.Cleanup(h.close)
	a := &absences{testCoordinator: h, t: t, epoch: 1}
	h.policy.MaxRetentionMs, h.svc.tables = 60*dayMs, fair.NewTables()
	a.table = h.svc.tables.Groups
	h.lead(1)
	return a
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

func TestUnreadOffsetHasALongestLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAbsences(t)
		a.commit("g", 5)
		a.pass(30)
		a.changeCoordinator()
		a.pass(29)
		a.want("g", 5)
		a.pass(2)
		a.want("g", -1)
		if left := a.svc.Stats(); left.Offsets > 0 || len(left.Classic) > 0 || a.svc.count.overdueBytes.Load() != 0 {
			t.Errorf("%d offsets, %d overdue bytes and the groups %v remain", left.Offsets, a.svc.count.overdueBytes.Load(), left.Classic)
		}
	})
}

func TestOffsetExpiresAfterTheRetentionTime(t *testing.T) {
	for name, policy := range map[string]Policy{
		"a lower longest life": {MaxRetentionMs: dayMs},
		"Kafka's policy":       {MaxRetentionMs: 60 * dayMs, StartsLikeKafka: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newAbsences(t)
				a.policy = policy
				a.commit("g", 5)
				a.pass(6)
				a.want("g", 5)
				a.pass(2)
				a.want("g", -1)
			})
		})
	}
}

func TestRunningGroupLosesTheOffsetsOfATopicThatItHasLeft(t *testing.T) {
	withSubscriber(t, []string{classicNames, consumerNames}, func(_ *testing.T, s *subscriber) {
		s.h.policy.MaxRetentionMs = 60 * dayMs
		s.commit("t", 0, 7)
		s.commit("u", 0, 7)
		s.h.addPartition("u")
		s.join()
		s.idle(6 * dayMs)
		s.wantAll("t-0:7 u-0:7 u-1:0")
		s.idle(2 * dayMs)
		s.wantAll("t-0:7")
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
