package consumer

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// searcher is a group with one member per regular expression. The test runs each search
// itself.
type searcher struct {
	*machine
	t *testing.T
}

func newSearcher(t *testing.T) *searcher {
	m := &machine{gs: New(testConfig()), clients: map[string]*client{}, testImage: &testImage{topics: map[string]modern.Topic{}}}
	m.at = modern.DecisionContext{Now: 1_000_000, Image: m.testImage}
	s := &searcher{m, t}
	s.made("t0")
	return s
}

func (s *searcher) made(name string) {
	s.change(func(w *testImage) {
		w.topics[name] = modern.Topic{Name: name, ID: ids.TopicID{0: byte(len(w.topics) + 1)}, Partitions: 1}
	})
}

// joins() adds a member that subscribes to an expression.
func (s *searcher) joins(id, regex string) {
	s.t.Helper()
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.RebalanceTimeoutMillis, r.SubscribedTopicRegex = 1, "g", id, 20_000, &regex
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	g := s.gs.Get("g")
	if g == nil {
		g = s.gs.Create("g")
	}
	_, d, bad := s.gs.Heartbeat(g, &HeartbeatRequest{Req: r, ClientID: "c", Host: "h"}, nil, s.at)
	if bad != nil {
		s.t.Fatal(bad)
	}
	s.write(d)
}

// continues() sends a heartbeat without changes.
func (s *searcher) continues(id string) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", id, s.gs.Get("g").Member(id).Epoch, -1
	_, d, bad := s.gs.Heartbeat(s.gs.Get("g"), &HeartbeatRequest{Req: r, ClientID: "c", Host: "h"}, nil, s.at)
	if bad != nil {
		s.t.Fatal(bad)
	}
	s.write(d)
}

func (s *searcher) leaves(id string) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", id, modern.EpochLeave
	_, d, bad := s.gs.Heartbeat(s.gs.Get("g"), &HeartbeatRequest{Req: r}, nil, s.at)
	if bad != nil {
		s.t.Fatal(bad)
	}
	s.write(d)
}

func (s *searcher) write(d Decision) {
	for _, r := range d.Records {
		s.log = append(s.log, r)
		replay(s.t, s.gs, r, false, s.at.Now)
	}
	if d.Match != nil {
		s.searches = append(s.searches, d.Match)
	}
}

// after(ms) advances the clock by the given number of milliseconds, and runs the timers that are due.
func (s *searcher) after(ms int64) {
	s.at.Now += ms
	for at, ok := s.gs.Deadline(); ok && at <= s.at.Now; at, ok = s.gs.Deadline() {
		s.write(s.gs.Expire(s.at))
	}
}

// found() runs the only search that was started, and applies its result.
func (s *searcher) found() {
	s.t.Helper()
	if len(s.searches) != 1 {
		s.t.Fatalf("%d searches are under way", len(s.searches))
	}
	x := s.searches[0]
	s.searches = nil
	x.Run(func() bool { return false })
	s.write(s.gs.MatchingDone(x, s.at))
	s.after(1_000)
}

func (s *searcher) matched(want ...string) {
	s.t.Helper()
	var got []string
	if g := s.gs.Get("g"); g != nil {
		for _, r := range g.resolved {
			got = append(got, r.topics.Names()...)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Fatalf("matched are %v, not %v", got, want)
	}
}

// Topics may be created while a group has no coordinator. The next coordinator matches all
// topics at once, without waiting for the refresh interval.
func TestTopicsCreatedWithoutACoordinatorAreMatched(t *testing.T) {
	s := newSearcher(t)
	s.joins("m", "t.*")
	s.after(0)
	s.found()
	s.matched("t0")
	before := s.gs.Get("g").Epoch

	s.made("t1")
	s.gs = s.loaded()
	s.gs.Loaded(s.at)
	s.after(0)
	if s.matched("t0"); len(s.searches) > 0 {
		t.Fatal("the topics are matched before a heartbeat says which of them the member may describe")
	}
	s.continues("m")
	s.after(matchPause) // far less than RegexRefresh
	s.found()
	s.matched("t0", "t1")
	if g := s.gs.Get("g"); g.Epoch != before+1 || g.AssignmentEpoch != g.Epoch || len(g.targets["m"].assignment) != 2 {
		t.Fatalf("epoch %d before, then\n%s", before, picture(s.gs))
	}

	s.change(func(w *testImage) { delete(w.topics, "t1") })
	s.gs = s.loaded()
	s.gs.Loaded(s.at)
	s.continues("m")
	s.after(matchPause)
	s.found()
	s.matched("t0")
}

func TestChangesWhileExpressionsAreMatched(t *testing.T) {
	t.Run("another is subscribed to", func(t *testing.T) {
		s := newSearcher(t)
		s.joins("m", "t.*")
		s.after(0)
		s.joins("n", "t[0-9]")
		s.after(2 * matchPause) // the first search takes long
		s.found()
		s.matched("t0")
		s.after(0)
		s.found()
		s.matched("t0", "t0")
	})
	t.Run("a topic is made", func(t *testing.T) {
		s := newSearcher(t)
		s.joins("m", "t.*")
		s.after(0)
		s.made("t1")
		s.gs.TopicsChanged([]string{"t1"}, true, s.at)
		s.after(2 * matchPause)
		s.found()
		s.matched("t0")
		s.after(0)
		s.found()
		s.matched("t0", "t1")
	})
	t.Run("nobody subscribes any more", func(t *testing.T) {
		s := newSearcher(t)
		s.joins("m", "t.*")
		s.joins("n", "nothing")
		s.after(0)
		s.leaves("m")
		s.found()
		s.matched()
		s.after(testConfig().RegexRefresh - 10_000)
		if len(s.searches) != 0 {
			t.Fatal("matched again before its time")
		}
	})
	t.Run("the coordinator moves", func(t *testing.T) {
		s := newSearcher(t)
		s.joins("m", "t.*")
		s.after(0)
		late := s.searches[0]
		s.searches = nil
		s.gs = s.loaded()
		s.gs.Loaded(s.at)
		s.continues("m")
		s.after(0)
		late.Run(func() bool { return false })
		if d := s.gs.MatchingDone(late, s.at); len(d.Records) > 0 {
			t.Fatal("a search for an earlier coordinator is believed")
		}
		s.found()
		s.matched("t0")
	})
	t.Run("the server stops", func(t *testing.T) {
		s := newSearcher(t)
		s.joins("m", "t.*")
		s.after(0)
		if s.searches[0].Run(func() bool { return true }) {
			t.Fatal("a search that was stopped says that it ended")
		}
	})
}

// An expression must match the whole name. This also works if an earlier alternative of the expression
// matches only the beginning of the name.
func TestMatchesWholeNames(t *testing.T) {
	w := &testImage{topics: map[string]modern.Topic{}}
	for _, name := range []string{"a", "ab", "abc", "b", "xab"} {
		w.topics[name] = modern.Topic{Name: name}
	}
	for expr, want := range map[string][]string{"a|ab": {"a", "ab"}, "a.*?": {"a", "ab", "abc"}, "": nil, "(": nil, "^b$": {"b"}, ".*b": {"ab", "b", "xab"}} {
		if got, _ := matches(expr, w, nil, func() bool { return false }); !slices.Equal(got, want) {
			t.Errorf("%q matches %v", expr, got)
		}
	}
}

func TestMatchIsNotStoredWithoutItsEpoch(t *testing.T) {
	for topics, wantTogether := range map[int]int{1: 2, 100: 0} { // large matches may still be split
		s := newSearcher(t)
		for i := range topics {
			s.made(fmt.Sprintf("t%0200d", i))
		}
		s.joins("m", "t.*")
		s.after(0)
		g := s.gs.Get("g")
		before := g.Epoch
		s.searches[0].Run(func() bool { return false })
		d := s.gs.MatchingDone(s.searches[0], s.at)
		d.Records = d.Records[:max(d.Together, 1)] // the smallest first batch
		s.write(d)
		if g.Epoch != before+1 || d.Together != wantTogether {
			t.Errorf("%d topics: epoch %d after %d, and %d records together", topics, g.Epoch, before, d.Together)
		}
	}
}
