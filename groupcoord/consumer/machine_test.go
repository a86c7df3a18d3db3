package consumer

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"
)

// testImage is an Image that tests write.
type testImage struct {
	topics  map[string]modern.Topic
	version int64
}

func (w *testImage) Topic(name string) (modern.Topic, bool) { t, ok := w.topics[name]; return t, ok }
func (w *testImage) TopicByID(id ids.TopicID) (modern.Topic, bool) {
	for _, t := range w.topics {
		if t.ID == id {
			return t, true
		}
	}
	return modern.Topic{}, false
}
func (w *testImage) Racks(string, int32) []string          { return nil }
func (w *testImage) PartitionsAt(string, ids.Offset) int32 { panic("not used") }
func (w *testImage) Version() int64                        { return w.version }
func (w *testImage) Names(f func(string) bool) {
	for _, name := range slices.Sorted(maps.Keys(w.topics)) {
		if !f(name) {
			return
		}
	}
}

func testConfig() Config {
	return Config{
		MaxSize: 6, ClassicMaxSize: 100, Assignors: []string{"uniform", "range"}, Upgrade: true, RegexRefresh: 60_000, RebalanceInterval: 500,
		Settings: func(string) modern.Settings {
			return modern.Settings{SessionTimeout: 45_000, HeartbeatInterval: 5_000, AssignmentInterval: 200}
		},
	}
}

// client is a member's own view of its state.
type client struct {
	id       string
	instance *string
	epoch    int32
	owns     map[ids.TopicIDPartition]bool // assigned by the last answer
	reads    map[ids.TopicIDPartition]bool // partitions assigned by the last answer, and earlier partitions that the client has not revoked yet
	giving   bool                          // the client must revoke partitions and report the revocation
	names    []string
	regex    *string
	tell     bool // the next heartbeat contains the subscription
	away     bool // the client has left temporarily
}

// machine is one group under random operations. Its log contains the records that were appended. If an
// append fails, none of its records is replayed.
type machine struct {
	t         *rapid.T
	gs        *Groups
	at        modern.DecisionContext
	testImage *testImage
	log       []runtime.Record
	clients   map[string]*client
	born      int
	fail      bool
	// searches are the running searches. Some may belong to a former coordinator.
	searches []*TopicMatcher
	jobs     []*modern.Job
}

// TestGroupWithRandomOperations: members join, leave, crash, return, change their subscriptions and
// delay revocations; topics grow and are deleted; appends fail; the coordinator moves and its log is
// compacted. At every point the state equals the replay of the log, and no two members read the same
// partition. No member epoch exceeds the assignment epoch, which never exceeds the group epoch.
// Without failures all members reach the same epoch and all partitions are read.
func TestGroupWithRandomOperations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &machine{t: t, gs: New(testConfig()), clients: map[string]*client{}, testImage: &testImage{topics: map[string]modern.Topic{}}}
		m.at = modern.DecisionContext{Now: 1_000_000, Image: m.testImage}
		m.gs.InlineSize = rapid.SampledFrom([]int{0, 8, 100}).Draw(t, "inline size")
		for i := range 3 {
			m.topic(i, int32(rapid.IntRange(1, 4).Draw(t, "partitions")))
		}
		for range rapid.IntRange(1, 120).Draw(t, "steps") {
			m.step(rapid.IntRange(0, 99).Draw(t, "op"))
			m.check()
		}
		m.settle()
	})
}

func (m *machine) topic(i int, n int32) {
	name := fmt.Sprintf("t%d", i)
	old := m.testImage.topics[name]
	id := ids.TopicID{0: byte(i + 1), 15: byte(m.testImage.version)}
	if old.Partitions > 0 {
		id = old.ID
	}
	m.change(func(w *testImage) { w.topics[name] = modern.Topic{Name: name, ID: id, Partitions: old.Partitions + n} })
	m.gs.TopicsChanged([]string{name}, old.Partitions == 0, m.at)
}

// change() replaces the metadata image by a copy, and lets the function f change the copy. The old
// image remains unchanged.
func (m *machine) change(f func(*testImage)) {
	m.testImage = &testImage{topics: maps.Clone(m.testImage.topics), version: m.testImage.version + 1}
	f(m.testImage)
	m.at.Image = m.testImage
}

func (m *machine) step(op int) {
	switch {
	case op < 5:
		m.join()
	case op < 7:
		m.leave()
	case op < 9: // a client dies; a static member may come back with a new member id
		if c := m.pick(); c != nil {
			delete(m.clients, c.id)
		}
	case op < 12:
		if c := m.pick(); c != nil {
			m.resubscribe(c)
		}
	case op < 14:
		m.topic(rapid.IntRange(0, 2).Draw(m.t, "topic"), int32(rapid.IntRange(1, 2).Draw(m.t, "more")))
	case op < 15:
		name := fmt.Sprintf("t%d", rapid.IntRange(0, 2).Draw(m.t, "topic"))
		m.change(func(w *testImage) { delete(w.topics, name) })
		m.gs.TopicsChanged([]string{name}, false, m.at)
	case op < 17:
		m.move()
	case op < 20:
		m.fail = !m.fail
	case op < 23:
		m.search()
	case op < 28:
		m.pass(int64(rapid.IntRange(1, 5_000).Draw(m.t, "ms")))
	case op < 36 && len(m.jobs) > 0:
		m.finishJob()
	default:
		if c := m.pick(); c != nil {
			m.beat(c)
		}
	}
	m.expire()
}

func (m *machine) pick() *client {
	names := slices.Sorted(maps.Keys(m.clients))
	if len(names) == 0 {
		return nil
	}
	return m.clients[names[rapid.IntRange(0, len(names)-1).Draw(m.t, "client")]]
}

func (m *machine) join() {
	m.born++
	c := &client{id: fmt.Sprint("m", m.born)}
	if rapid.IntRange(0, 2).Draw(m.t, "static") == 0 {
		i := fmt.Sprint("i", rapid.IntRange(0, 2).Draw(m.t, "instance"))
		c.instance = &i
		for _, o := range m.clients {
			if o.instance != nil && *o.instance == i && !o.away {
				return
			}
		}
	}
	m.draw(c)
	m.clients[c.id] = c
	m.beat(c)
}

// draw gives the client a random subscription.
func (m *machine) draw(c *client) {
	c.names, c.regex, c.tell = []string{}, new(""), true
	for i := range 5 { // some of these topics do not exist
		if rapid.Bool().Draw(m.t, "topic") {
			c.names = append(c.names, fmt.Sprintf("t%d", i))
		}
	}
	if rapid.IntRange(0, 3).Draw(m.t, "regex") == 0 {
		c.regex = new([]string{"t[01]", "t.*", "nothing"}[rapid.IntRange(0, 2).Draw(m.t, "which")])
	}
}

func (m *machine) resubscribe(c *client) {
	m.draw(c)
	m.beat(c)
}

func (m *machine) leave() {
	c := m.pick()
	if c == nil {
		return
	}
	epoch := int32(modern.EpochLeave)
	if c.instance != nil && rapid.Bool().Draw(m.t, "back soon") {
		epoch = modern.EpochLeaveStatic
	}
	delete(m.clients, c.id) // the client stops reading, whatever the answer is
	m.ask(c, epoch)
}

// ask sends a heartbeat and applies the decision.
func (m *machine) ask(c *client, epoch int32) (Reply, *modern.Refusal) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.InstanceID, r.RebalanceTimeoutMillis = 1, "g", c.id, epoch, c.instance, -1
	if epoch == 0 || c.tell {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.SubscribedTopicRegex = 20_000, c.names, c.regex
	}
	if epoch == 0 || c.tell || c.giving && len(c.reads) == len(c.owns) {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for tp := range c.reads {
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: tp.Topic, Partitions: []int32{tp.Partition}})
		}
	}
	if bad := m.gs.cfg.Check(r); bad != nil {
		m.t.Fatalf("request is refused: %s", bad.Message)
	}
	g := m.gs.Get("g")
	if g == nil {
		if epoch != 0 {
			return Reply{}, newRefusal(kerr.GroupIDNotFound, "")
		}
		g = m.gs.Create("g")
	}
	reply, d, bad := m.gs.Heartbeat(g, &HeartbeatRequest{Req: r, ClientID: "c", Host: "h"}, nil, m.at)
	if bad != nil {
		return reply, bad
	}
	if !m.append(d) {
		return reply, newRefusal(kerr.CoordinatorNotAvailable, "")
	}
	return reply, nil
}

// beat sends a client's next heartbeat. The client follows its assignment, but revokes partitions at a
// random time.
func (m *machine) beat(c *client) {
	if c.giving && rapid.IntRange(0, 3).Draw(m.t, "give up") == 0 {
		c.reads = maps.Clone(c.owns)
	}
	m.after(c, m.ask)
}

// after(c, ask) sends a heartbeat with the function `ask`, and then applies the answer to the client.
func (m *machine) after(c *client, ask func(*client, int32) (Reply, *modern.Refusal)) {
	gave := c.giving && len(c.reads) == len(c.owns)
	reply, bad := ask(c, c.epoch)
	if bad != nil {
		switch bad.Error {
		case kerr.FencedMemberEpoch, kerr.UnknownMemberID, kerr.GroupIDNotFound:
			c.epoch, c.owns, c.reads, c.giving = 0, nil, nil, false
		case kerr.UnreleasedInstanceID, kerr.FencedInstanceID, kerr.GroupMaxSizeReached:
			delete(m.clients, c.id)
		}
		return
	}
	c.tell, c.epoch = false, reply.Epoch
	if gave {
		c.giving = false
	}
	if !reply.Assignment {
		return
	}
	c.owns = map[ids.TopicIDPartition]bool{}
	reply.Assigned.each(func(tp ids.TopicIDPartition) { c.owns[tp] = true })
	had := c.reads
	c.reads = maps.Clone(c.owns)
	for tp := range had {
		c.reads[tp] = true
	}
	c.giving = len(c.reads) > len(c.owns)
}

// search() completes one of the running searches for topics that match a regular expression.
func (m *machine) search() {
	if len(m.searches) == 0 {
		return
	}
	i := rapid.IntRange(0, len(m.searches)-1).Draw(m.t, "search")
	x := m.searches[i]
	m.searches = slices.Delete(m.searches, i, i+1)
	if !x.Run(func() bool { return false }) {
		m.t.Fatal("a search that nobody stopped has not ended")
	}
	m.append(m.gs.MatchingDone(x, m.at))
}

// finishJob ends the oldest assignment that runs in the background.
func (m *machine) finishJob() {
	if len(m.jobs) == 0 {
		return
	}
	job := m.jobs[0]
	m.jobs = m.jobs[1:]
	job.Compute()
	m.append(Decision{Decision: job.Finish(m.at)})
}

// append writes the records of a decision to the log, unless the test makes appends fail. If a
// decision may be split, a failed append may still write a part of its records.
func (m *machine) append(d Decision) bool {
	if d.Job != nil {
		m.jobs = append(m.jobs, d.Job)
	}
	if d.Match != nil {
		m.searches = append(m.searches, d.Match)
	}
	if len(d.Records) == 0 {
		return true
	}
	ok := !m.fail
	n := len(d.Records)
	if !ok && d.Split {
		n = rapid.IntRange(0, n-1).Draw(m.t, "part")
	}
	if !ok && (!d.Split || n < d.Together) {
		n = 0
	}
	for _, r := range d.Records[:n] {
		m.log = append(m.log, r)
		replay(m.t, m.gs, r, false, m.at.Now)
	}
	if !ok {
		m.gs.Failed(d, m.at.Now)
	}
	m.gs.TakeEvents()
	return ok
}

func replay(t interface{ Fatal(...any) }, gs *Groups, r runtime.Record, loading bool, now int64) {
	key, err := records.ParseKey(r.Key)
	if err != nil {
		t.Fatal(err)
	}
	value, _, err := records.ParseValue(key, r.Value)
	if err != nil {
		t.Fatal(err)
	}
	gs.Replay(key, value, loading, now)
}

func (m *machine) pass(ms int64) {
	for end := m.at.Now + ms; m.at.Now < end; {
		next, ok := m.gs.Deadline()
		m.at.Now = end
		if ok && next < end {
			m.at.Now = max(next, m.at.Now-ms)
		}
		m.expire()
		for len(m.searches)+len(m.jobs) > 0 {
			m.search()
			m.finishJob()
			m.expire()
		}
	}
}

func (m *machine) expire() {
	for range 50 {
		if at, ok := m.gs.Deadline(); !ok || at > m.at.Now {
			return
		}
		m.append(m.gs.Expire(m.at))
	}
	m.t.Fatal("the group finds no rest")
}

// move() loads a new coordinator from the log, which may have been compacted.
func (m *machine) move() {
	if rapid.Bool().Draw(m.t, "compact") {
		last := map[string]int{}
		for i, r := range m.log {
			last[string(r.Key)] = i
		}
		var kept []runtime.Record
		drop := rapid.Bool().Draw(m.t, "drop tombstones")
		for i, r := range m.log {
			if last[string(r.Key)] == i && (r.Value != nil || !drop) {
				kept = append(kept, r)
			}
		}
		m.log = kept
	}
	if rapid.Bool().Draw(m.t, "topics") { // while the group has no coordinator
		m.topic(rapid.IntRange(0, 4).Draw(m.t, "topic"), 1)
	}
	inlineSize := m.gs.InlineSize
	m.gs, m.jobs = m.loaded(), nil
	m.gs.InlineSize = inlineSize
	m.gs.Loaded(m.at)
}

func (m *machine) loaded() *Groups {
	gs := New(testConfig())
	for _, r := range m.log {
		replay(m.t, gs, r, true, 0)
	}
	return gs
}

// check compares the state with the replay of the log, and checks the invariants.
func (m *machine) check() {
	if got, want := picture(m.gs), picture(m.loaded()); got != want {
		m.t.Fatalf("the state\n%s\nis not the replay of the log\n%s", got, want)
	}
	reads := map[ids.TopicIDPartition]string{}
	for _, id := range slices.Sorted(maps.Keys(m.clients)) {
		c := m.clients[id]
		for tp := range c.reads {
			if other, taken := reads[tp]; taken && m.lives(c) && m.lives(m.clients[other]) {
				m.t.Fatalf("%v is read by %s and %s", tp, other, id)
			}
			if m.lives(c) {
				reads[tp] = id
			}
		}
	}
	g := m.gs.Get("g")
	if g == nil {
		return
	}
	for id := range g.targets {
		if g.Member(id) == nil {
			m.t.Fatalf("%s has left, but has a target", id)
		}
	}
	n := 0
	for _, x := range g.List {
		if x.Epoch > g.AssignmentEpoch || g.AssignmentEpoch > g.Epoch {
			m.t.Fatalf("epochs %d of %s, %d, %d", x.Epoch, x.ID, g.AssignmentEpoch, g.Epoch)
		}
		if x.reconciledTo(g.AssignmentEpoch) {
			n++
		}
		for _, o := range []Ownership{x.Assigned, x.Revoking} {
			o.each(func(tp ids.TopicIDPartition) {
				if g.partitions[tp].owner != x {
					m.t.Fatalf("%v of %s belongs to another", tp, x.ID)
				}
			})
		}
	}
	if n != g.reconciled {
		m.t.Fatalf("%d are reconciled, counted %d", n, g.reconciled)
	}
}

// lives returns true if the client is still a member of the group, with the epoch that the client
// knows. A fenced client continues to read until its next heartbeat is answered.
func (m *machine) lives(c *client) bool {
	g := m.gs.Get("g")
	if g == nil || c == nil {
		return false
	}
	x := g.Member(c.id)
	return x != nil && (x.Epoch == c.epoch || x.Previous == c.epoch)
}

// picture returns a text with the part of the state that the log determines.
func picture(gs *Groups) string {
	var out strings.Builder
	for _, id := range gs.IDs() {
		g := gs.Get(id)
		fmt.Fprintf(&out, "%s epoch=%d/%d hash=%x at=%d legacy=%v names=%v regexes=%v assignors=%v classic=%d reconciled=%d\n", id, g.Epoch, g.AssignmentEpoch, uint64(g.Hash), g.AssignedAt, g.legacy,
			g.names, g.regexes, g.assignors, g.classic, g.reconciled)
		for _, x := range g.List {
			fmt.Fprintf(&out, "  %s %s %v %q %d e=%d p=%d %d has=%v gives=%v target=%v\n", x.ID, deref(x.Instance), x.Topics.Names(), x.regex(), x.RebalanceTimeout,
				x.Epoch, x.Previous, x.Status, x.Assigned, x.Revoking, g.targets[x.ID].assignment)
		}
		for _, x := range g.List {
			if x.Instance != nil {
				fmt.Fprintf(&out, "  instance %s is %s\n", *x.Instance, g.Static(*x.Instance).ID)
			}
		}
		for _, re := range g.resolvedRegexes() {
			fmt.Fprintf(&out, "  regex %s is %v %d %d\n", re, g.resolved[re].topics.Names(), g.resolved[re].imageVersion, g.resolved[re].matchedAt)
		}
	}
	return out.String()
}

func deref(s *string) string {
	if s == nil {
		return "-"
	}
	return *s
}

// settle sends heartbeats until the group is stable, and checks the group. Then it may change a topic
// or replace the coordinator. After this it waits again until the group is stable.
func (m *machine) settle() {
	m.fail = false
	m.pass(1) // ends the work in the background
	m.pass(5_000)
	if g := m.gs.Get("g"); g != nil && len(g.List) > 0 && g.Epoch != g.AssignmentEpoch {
		m.t.Fatalf("nobody assigns:\n%s", picture(m.gs))
	}
	m.stubborn()
	m.rest(40)
	switch rapid.IntRange(0, 2).Draw(m.t, "last") {
	case 0:
		m.topic(rapid.IntRange(0, 4).Draw(m.t, "topic"), 1)
	case 1:
		m.move()
	}
	m.pass(11_000) // longer than the pause between two searches for regular expressions
	// These clients never report a gain, so a revocation may wait for the rebalance timeout (modern.Reports.Delays).
	m.rest(40)
}

// rest() sends the given number of heartbeats of every member, and checks that the group is stable.
// All members revoke their partitions immediately.
func (m *machine) rest(rounds int) {
	for range rounds {
		m.round(func(c *client) { c.reads = maps.Clone(c.owns) })
	}
	if len(m.clients) == 0 {
		return
	}
	g := m.gs.Get("g")
	if g.State() != Stable {
		m.t.Fatalf("not at rest:\n%s", picture(m.gs))
	}
	m.whole(g)
}

// round() sends a heartbeat of every member.
func (m *machine) round(before func(*client)) {
	for _, id := range slices.Sorted(maps.Keys(m.clients)) {
		if c := m.clients[id]; c != nil {
			before(c)
			m.after(c, m.ask)
		}
	}
	m.pass(2_000)
	m.check()
}

// stubborn simulates members that do not revoke their partitions and are therefore fenced.
func (m *machine) stubborn() {
	since := map[*Member]int32{}
	if g := m.gs.Get("g"); g != nil {
		for _, x := range g.List {
			if x.Status == MemberUnrevoked && x.Epoch > 0 {
				since[x] = x.Epoch
			}
		}
	}
	for range 14 {
		m.round(func(*client) {})
	}
	g := m.gs.Get("g")
	for x, epoch := range since {
		if g.Member(x.ID) == x && x.Status == MemberUnrevoked && x.Epoch == epoch {
			m.t.Fatalf("%s was waited for longer than it may take:\n%s", x.ID, picture(m.gs))
		}
	}
}

// whole() checks that a subscriber reads every partition of every subscribed topic.
func (m *machine) whole(g *Group) {
	reads := map[ids.TopicIDPartition]string{}
	for id, c := range m.clients {
		for tp := range c.owns {
			reads[tp] = id
		}
		if x := g.Member(id); x == nil || x.Epoch != c.epoch || len(c.owns) != x.Assigned.count() {
			m.t.Fatalf("%s takes itself for another: %+v\n%s", id, c, picture(m.gs))
		}
	}
	for _, x := range g.List {
		if m.clients[x.ID] == nil {
			m.t.Fatalf("%s is dead and still a member", x.ID)
		}
		for name, t := range m.testImage.topics {
			matched, _ := matches(x.regex(), m.testImage, nil, func() bool { return false })
			if !x.Topics.Has(name) && !slices.Contains(matched, name) {
				continue
			}
			for p := range t.Partitions {
				if reads[ids.TopicIDPartition{Topic: t.ID, Partition: p}] == "" {
					m.t.Fatalf("nobody reads %s-%d\n%s", name, p, picture(m.gs))
				}
			}
		}
	}
}
