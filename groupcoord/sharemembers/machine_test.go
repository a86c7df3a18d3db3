package sharemembers

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"
)

// testImage is a metadata image that tests can change.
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
func (w *testImage) Names(func(string) bool)               {}
func (w *testImage) PartitionsAt(string, ids.Offset) int32 { panic("not used") }
func (w *testImage) Version() int64                        { return w.version }

func testConfig() Config {
	return Config{MaxSize: 8, RebalanceInterval: 500, Settings: func(string) modern.Settings {
		return modern.Settings{SessionTimeout: 45_000, HeartbeatInterval: 5_000, AssignmentInterval: 200}
	}}
}

// client is the state that a member keeps about itself.
type client struct {
	id    string
	epoch int32
	names []string // the subscription to send with the next heartbeat; nil = unchanged
	has   assignor.Assignment
}

// machine is one group under random operations, with its log.
type machine struct {
	t       *rapid.T
	gs      *Groups
	at      modern.DecisionContext
	image   *testImage
	log     []runtime.Record
	clients map[string]*client
	born    int
	fail    bool // if true, nothing can be appended, and no state can be created
	// requests contains the initializations that are not answered yet. The map `asked` contains the
	// partitions of these initializations.
	requests []*Initialization
	asked    map[ids.TopicIDPartition]bool
	jobs     []*modern.Job
}

// TestGroupWithRandomOperations: members join, leave, crash and change their subscriptions; topics
// grow and are deleted; appends and the creation of states fail; offsets are deleted; the coordinator
// is replaced. After each step, the state must equal the replay of the log. A member epoch must not
// exceed the assignment epoch, and the assignment epoch must not exceed the group epoch. No state is
// requested twice at the same time. After the failures have ended, all partitions are read.
func TestGroupWithRandomOperations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &machine{t: t, gs: New(testConfig()), clients: map[string]*client{}, image: &testImage{topics: map[string]modern.Topic{}}, asked: map[ids.TopicIDPartition]bool{}}
		m.at = modern.DecisionContext{Now: 1_000_000, Image: m.image}
		m.gs.InlineSize = rapid.SampledFrom([]int{0, 8, 100}).Draw(t, "inline size")
		m.topic(0, 2)
		m.topic(1, 3)
		for range rapid.IntRange(1, 100).Draw(t, "steps") {
			m.step(rapid.IntRange(0, 49).Draw(t, "op"))
			m.check()
		}
		m.settle()
	})
}

func (m *machine) draw(name string, most int) int { return rapid.IntRange(0, most).Draw(m.t, name) }

func (m *machine) topic(i int, more int32) {
	name := fmt.Sprintf("t%d", i)
	m.image = &testImage{topics: maps.Clone(m.image.topics), version: m.image.version + 1}
	t := m.image.topics[name]
	if t.Name == "" {
		t = modern.Topic{Name: name, ID: ids.TopicID{0: byte(i + 1), 15: byte(m.image.version)}}
	}
	if t.Partitions += more; more == 0 {
		delete(m.image.topics, name)
		if m.gs.Len() > 0 {
			m.append(Decision{Decision: modern.Decision{Records: m.gs.TopicsDeleted([]ids.TopicID{t.ID})}})
		}
	} else {
		m.image.topics[name] = t
	}
	m.at.Image = m.image
	m.gs.TopicsChanged([]string{name}, false, m.at)
}

func (m *machine) step(op int) {
	c := m.pick()
	switch {
	case op < 4 || c == nil:
		m.born++
		c = &client{id: fmt.Sprint("m", m.born), names: m.subscription()}
		m.clients[c.id] = c
		m.heartbeat(c)
	case op < 6:
		c.epoch = modern.EpochLeave
		m.heartbeat(c)
		delete(m.clients, c.id)
	case op < 7:
		delete(m.clients, c.id) // the client crashes
	case op < 10:
		c.names = m.subscription()
	case op < 12:
		m.topic(m.draw("topic", 2), int32(m.draw("more", 2)))
	case op < 14:
		m.move()
	case op < 17:
		m.fail = !m.fail
	case op < 22:
		m.at.Now += int64(m.draw("ms", 20_000))
	case op < 23 && m.gs.Len() > 0:
		_, _, d, _ := m.gs.DeleteOffsets(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t0"}}}, m.at)
		m.append(d)
	case op < 32:
		m.answerRequest()
	case op < 37 && len(m.jobs) > 0:
		m.finishJob()
	default:
		m.heartbeat(c)
	}
	m.expire()
}

func (m *machine) pick() *client {
	names := slices.Sorted(maps.Keys(m.clients))
	if len(names) == 0 {
		return nil
	}
	return m.clients[names[m.draw("client", len(names)-1)]]
}

func (m *machine) subscription() []string {
	return [][]string{{"t0"}, {"t1"}, {"t0", "t1"}, {"t2", "t0"}}[m.draw("subscription", 3)]
}

// heartbeat() sends the client's heartbeat. If the resulting records were appended, the client applies
// the answer.
func (m *machine) heartbeat(c *client) {
	r := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: c.id, MemberEpoch: c.epoch, SubscribedTopicNames: c.names}
	reply, d, bad := m.gs.Heartbeat(&HeartbeatRequest{Req: r, ClientID: "c", Host: "/h"}, m.at)
	switch {
	case bad != nil && bad.Error == kerr.GroupMaxSizeReached || bad != nil && c.epoch == modern.EpochLeave:
		delete(m.clients, c.id)
	case bad != nil: // the member was fenced, and joins again
		c.epoch, c.has = modern.EpochJoin, nil
		if c.names == nil {
			c.names = m.subscription()
		}
	case m.append(d):
		c.names, c.epoch = nil, reply.Epoch
		if reply.Assignment {
			c.has = reply.Assigned
		}
	}
}

// finishJob ends the oldest assignment that runs in the background.
func (m *machine) finishJob() {
	if len(m.jobs) == 0 {
		return
	}
	job := m.jobs[0]
	m.jobs = m.jobs[1:]
	job.Compute()
	m.append(Decision{Decision: job.Finish(m.at), Regrouped: true})
}

// append writes the records of a decision to the log and replays them. It returns false if the records
// could not be written.
func (m *machine) append(d Decision) bool {
	if d.Job != nil {
		m.jobs = append(m.jobs, d.Job)
	}
	if m.fail && len(d.Records) > 0 {
		m.gs.Failed(d, m.at.Now)
		return false
	}
	for _, r := range d.Records {
		m.log = append(m.log, r)
		replay(m.t, m.gs, r, false, m.at.Now)
	}
	if d.Initialize != nil {
		for _, tp := range d.Initialize.Partitions {
			if m.asked[tp] {
				m.t.Fatalf("%v is initialized twice at the same time", tp)
			}
			m.asked[tp] = true
		}
		m.requests = append(m.requests, d.Initialize)
	}
	return true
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
	if retired, ok := value.(*records.RetiredShareEpochValue); ok {
		gs.ReplayRetiredEpoch(retired)
		return
	}
	gs.Replay(key, value, loading, now)
}

// answerRequest answers one initialization request. The answer contains errors for some of the
// partitions.
func (m *machine) answerRequest() {
	if len(m.requests) == 0 {
		return
	}
	init := m.requests[0]
	m.requests = m.requests[1:]
	failed := make([]bool, len(init.Partitions))
	for i, tp := range init.Partitions {
		failed[i] = m.fail && m.draw("fails", 1) == 0
		delete(m.asked, tp)
	}
	m.append(m.gs.StatesInitialized(init, failed, m.at))
}

func (m *machine) expire() {
	for {
		at, ok := m.gs.Deadline()
		if !ok || at > m.at.Now {
			return
		}
		m.append(m.gs.Expire(m.at))
	}
}

// move replaces the coordinator by a new one, which loads the log.
func (m *machine) move() {
	inlineSize := m.gs.InlineSize
	m.gs, m.jobs = m.load(), nil
	m.gs.InlineSize = inlineSize
	m.requests, m.asked = nil, map[ids.TopicIDPartition]bool{}
	m.gs.Loaded(m.at)
}

func (m *machine) load() *Groups {
	gs := New(testConfig())
	for _, r := range m.log {
		replay(m.t, gs, r, true, 0)
	}
	return gs
}

func (m *machine) check() {
	if got, want := dump(m.gs), dump(m.load()); got != want {
		m.t.Fatalf("the state is\n%s\nand the log says\n%s", got, want)
	}
	if g := m.gs.Get("g"); g != nil {
		for _, x := range g.List {
			if x.Epoch > g.AssignmentEpoch || g.AssignmentEpoch > g.Epoch {
				m.t.Fatalf("epochs: member %d, assignment %d, group %d", x.Epoch, g.AssignmentEpoch, g.Epoch)
			}
		}
	}
}

func dump(gs *Groups) string {
	var out strings.Builder
	for _, id := range gs.IDs() {
		g := gs.Get(id)
		fmt.Fprintln(&out, id, g.Epoch, g.Hash, g.AssignmentEpoch, g.AssignedAt, g.names, g.targets)
		fmt.Fprintln(&out, g.states.initializing, g.states.initialized, g.states.deleting)
		for _, m := range g.List {
			fmt.Fprintln(&out, m.ID, m.Topics.Names(), m.ClientID, m.Host, m.MemberState)
		}
	}
	return out.String()
}

// settle stops all failures. It then checks that every partition of a subscribed topic is assigned to
// a client.
func (m *machine) settle() {
	m.fail = false
	for range 40 {
		m.at.Now += 4_000
		for len(m.requests) > 0 {
			m.answerRequest()
		}
		m.finishJob()
		m.expire()
		for _, id := range slices.Sorted(maps.Keys(m.clients)) {
			m.heartbeat(m.clients[id])
		}
	}
	m.check()
	read, g := map[ids.TopicIDPartition]bool{}, m.gs.Get("g")
	for _, c := range m.clients {
		if !c.has.Equal(g.Member(c.id).Assigned) || c.epoch != g.Epoch {
			m.t.Fatalf("%s has %v in epoch %d, the group says %v in epoch %d", c.id, c.has, c.epoch, g.Member(c.id).Assigned, g.Epoch)
		}
		for _, t := range c.has {
			for _, p := range t.Partitions {
				read[ids.TopicIDPartition{Topic: t.Topic, Partition: p}] = true
			}
		}
	}
	for name, t := range m.image.topics {
		for p := range t.Partitions {
			tp := ids.TopicIDPartition{Topic: t.ID, Partition: p}
			if want := g != nil && g.Subscribed(name); read[tp] != want {
				m.t.Fatalf("%s-%d is read: %v, subscribed: %v\n%s", name, p, read[tp], want, dump(m.gs))
			}
		}
	}
}
