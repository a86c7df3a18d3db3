package consumer

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
)

// hashKnown reports whether the group's hash matches the current topics. If the group epoch is less
// than hashEpoch, the record with the new epoch and hash was not appended. The hash must then be
// computed again.
func (g *Group) hashKnown() bool { return g.hashEpoch != 0 && g.Epoch >= g.hashEpoch }

// forgetHash makes the next decision compute the hash again.
func (g *Group) forgetHash() { g.hashEpoch = 0 }

// advance begins a new group epoch if bump is true, or if the metadata of the subscribed topics has
// changed. It returns the group epoch, which may be new.
func (c *change) advance(hashAfter func() int64, bump bool) int32 {
	g := c.g
	if !bump && g.hashKnown() {
		return g.Epoch
	}
	hash := hashAfter()
	if hash != g.Hash && !bump {
		c.addReason("the metadata of a subscribed topic changed")
	}
	epoch := g.Epoch
	if bump || hash != g.Hash {
		epoch++
		c.put(epochRecord(g.ID, epoch, hash))
		c.together = len(c.out)
		c.beginRebalance(epoch)
	}
	g.hashEpoch = epoch
	if g.legacy {
		c.put(legacyTombstone(g.ID))
	}
	return epoch
}

// beginRebalance records the reasons for a new group epoch.
func (c *change) beginRebalance(epoch int32) {
	c.gs.CountRebalance()
	for _, why := range c.reasons {
		c.g.History.Begin(c.g.AssignmentEpoch, epoch, why, c.ctx.Now)
	}
}

// hashWith returns the hash of the topics that the group will subscribe to after the decision. One member is
// being changed: d contains its new metadata, and `before` contains its old metadata.
func (c *change) hashWith(d *draft, before *MemberMetadata) int64 {
	gone := map[*modern.Set]int{}
	regexes := map[string]int{}
	if d.old != nil {
		gone[d.old.Topics]++
		if r := before.regex(); r != "" && r != d.regex() {
			regexes[r]++
		}
	}
	return c.hashWithout(gone, regexes, d.Topics)
}

// hashWithout returns the hash of the result of namesWithout. Most members come and go without changing the group's
// topics, and must not cost time for each of these.
func (c *change) hashWithout(gone map[*modern.Set]int, regexes map[string]int, more *modern.Set) int64 {
	g := c.g
	unchanged := g.hashKnown() && (g.sets[more] > 0 || more == modern.NoTopics)
	for s, n := range gone { // the order does not matter
		unchanged = unchanged && (s == more || s == modern.NoTopics || g.sets[s] > n)
	}
	for re, n := range regexes {
		unchanged = unchanged && g.regexes[re] > n
	}
	if unchanged {
		return g.Hash
	}
	return c.gs.Subscriptions.Hash(g.namesWithout(gone, regexes, more), c.ctx.Image)
}

// namesWithout returns the topics that the group's members subscribe to, and the topics in `more`.
// Some members are excluded: `gone` contains the number of excluded members for each set of topic
// names, and `regexes` contains their number for each regular expression.
func (g *Group) namesWithout(gone map[*modern.Set]int, regexes map[string]int, more *modern.Set) *modern.Set {
	var names []string
	for s, n := range g.sets { // the order does not matter, because SetOf sorts the names
		if n > gone[s] && s != more {
			names = append(names, s.Names()...)
		}
	}
	names = append(names, more.Names()...)
	for re, r := range g.resolved {
		if n := regexes[re]; n == 0 || n < g.regexes[re] {
			names = append(names, r.topics.Names()...)
		}
	}
	return g.groups.Subscriptions.SetOf(names)
}

// resolvedRegexes returns, in order, the regular expressions that were already compared with the topic
// names.
func (g *Group) resolvedRegexes() []string {
	out := make([]string, 0, len(g.resolved))
	for re := range g.resolved {
		out = append(out, re)
	}
	slices.SortFunc(out, cmp.Compare)
	return out
}
