package consumer

import (
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/pattern"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// TopicMatcher matches a group's regular expressions against the names of all topics. The time grows
// with the number of expressions and the number of topics, so it must not run on the shard's
// goroutine. A Decision returns the matcher. The caller runs it on another goroutine and passes it to
// MatchingDone.
//
// A group has at most one running matcher. The patterns and the image of a matcher do not change.
type TopicMatcher struct {
	group    *Group
	patterns []string
	image    modern.Image
	// describes reports whether the group may know a topic; nil = all topics.
	describes func(topic string) bool
	at        int64 // ms
	matches   [][]string
}

// Group returns the id of the group.
func (s *TopicMatcher) Group() string { return s.group.ID }

// Run matches the patterns against the names of all topics. Before each name it calls stopped(). If
// this call returns true, Run ends and returns false.
func (s *TopicMatcher) Run(stopped func() bool) bool {
	s.matches = make([][]string, len(s.patterns))
	for i, expr := range s.patterns {
		names, whole := matches(expr, s.image, s.describes, stopped)
		if !whole {
			return false
		}
		s.matches[i] = names
	}
	return true
}

// matches returns the topics whose whole name matches the expression, in order. It omits topics for which
// describes() returns false. The second result is false if the search was stopped before it had examined
// all topics.
func matches(expr string, img modern.Image, describes func(topic string) bool, stopped func() bool) (out []string, whole bool) {
	re, err := pattern.Compile(expr)
	if err != nil {
		return nil, true // the expression was accepted earlier, perhaps by another version of this software
	}
	// Prefer the longest match. By default the first alternative that matches is used, even if a later
	// alternative would match the whole name.
	re.Longest()
	// .*orders.* must not deliver failed orders a second time. Clients put groups and anchors around an expression.
	wantsLetters := strings.HasPrefix(strings.TrimLeft(expr, "^(?:"), "dlq")
	whole = true
	img.Names(func(name string) bool {
		if whole = !stopped(); !whole {
			return false
		}
		if !wantsLetters && extensions.IsQueueLetterTopic(name) {
			return true
		}
		if at := re.FindStringIndex(name); at != nil && at[0] == 0 && at[1] == len(name) && (describes == nil || describes(name)) {
			out = append(out, name)
		}
		return true
	})
	slices.Sort(out)
	return out, whole
}

// setDescribes records which topics the client of a heartbeat may describe, if its member subscribes to a
// regular expression.
func (g *Group) setDescribes(regex string, b *HeartbeatRequest, now int64) {
	if regex == "" {
		return
	}
	g.describes = b.Describes
	if !g.describesKnown {
		g.describesKnown = true
		g.updateMatchTimer(now)
	}
}

// startMatching returns a matcher for all of the group's regular expressions. If another matcher is
// running, startMatching does nothing. When the running matcher has finished, MatchingDone checks
// whether a new matcher is needed.
//
// After the group was loaded, it keeps the topics that matched before until a heartbeat arrives. Only the
// heartbeat says which topics the group may know.
func (gs *Groups) startMatching(g *Group, ctx modern.DecisionContext) Decision {
	if len(g.regexes) == 0 || g.matcher != nil || !g.describesKnown {
		return Decision{}
	}
	g.matchedAt = ctx.Now
	g.matcher = &TopicMatcher{group: g, patterns: sortedKeys(g.regexes), image: ctx.Image, describes: g.describes, at: ctx.Now}
	return Decision{Match: g.matcher}
}

// MatchingDone applies the result of a matcher. It ignores expressions without
// subscribers, and groups that were deleted or loaded again meanwhile.
func (gs *Groups) MatchingDone(s *TopicMatcher, ctx modern.DecisionContext) Decision {
	g := s.group
	if gs.Get(g.ID) != g || g.matcher != s {
		return Decision{}
	}
	g.matcher = nil
	c := &change{gs: gs, g: g, ctx: ctx}
	after := map[string]*modern.Set{}
	bump := false
	for i, re := range s.patterns {
		if g.regexes[re] == 0 {
			continue
		}
		r := ResolvedRegex{topics: gs.Subscriptions.SetOf(s.matches[i]), imageVersion: s.image.Version(), matchedAt: s.at}
		// A new expression counts even if it matches nothing, because its member may have had topics before.
		if was, isKnown := g.resolved[re]; !isKnown || !was.topics.Equal(r.topics) {
			bump = true
			c.addReason("regular expression %s matches other topics", re)
		}
		after[re] = r.topics
		c.put(regexRecord(g.ID, re, r))
	}
	if len(after) == 0 {
		g.updateMatchTimer(ctx.Now) // there may be new expressions
		return Decision{}
	}
	c.advanceMatched(after, bump)
	return c.decision() // when the records of this decision are replayed, the timer is set again
}
