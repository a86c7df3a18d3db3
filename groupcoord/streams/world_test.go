package streams

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// image has the number of partitions of each topic.
type image map[string]int32

func (i image) Topic(name string) (modern.Topic, bool) {
	t := modern.Topic{Name: name, Partitions: i[name]}
	copy(t.ID[:], name)
	return t, t.Partitions > 0
}

func (i image) TopicByID(id ids.TopicID) (modern.Topic, bool) {
	return i.Topic(strings.TrimRight(string(id[:]), "\x00"))
}
func (image) Racks(string, int32) []string          { return nil }
func (image) Names(func(string) bool)               {}
func (image) PartitionsAt(string, ids.Offset) int32 { panic("not used") }
func (image) Version() int64                        { return 1 }

// world is the group "g" with its log, its clock and its topics. Subtopology 0 is stateless, and 1 is stateful.
type world struct {
	jobs     []*modern.Job
	t        testing.TB
	gs       *Groups
	now      int64
	topics   image
	settings Settings
	log      []runtime.Record
	end      ids.Offset  // of each changelog partition
	expired  bool        // the changelogs have no records left
	refuse   func() bool // reports whether the next append fails
	events   []string
}

func newWorld(t testing.TB, stateless, stateful int32) *world {
	w := &world{t: t, now: 1e12, topics: image{"plain": stateless, "keyed": stateful, "changelog": stateful}, end: 1e6, settings: Settings{
		Settings:           modern.Settings{SessionTimeout: 45_000, HeartbeatInterval: 5_000},
		TaskOffsetInterval: 60_000, Warmups: 2, AcceptableLag: 10_000,
	}}
	w.gs = w.load(nil)
	return w
}

func (w *world) ctx() modern.DecisionContext {
	return modern.DecisionContext{Now: w.now, Image: w.topics}
}
func (w *world) group() *Group { return w.gs.Get("g") }

func (w *world) load(log []runtime.Record) *Groups {
	gs := New(Config{MaxSize: math.MaxInt32, RebalanceInterval: 500, Descriptions: true, Settings: func(string) Settings { return w.settings }})
	if w.gs != nil {
		gs.InlineSize = w.gs.InlineSize
	}
	w.replay(gs, log, true)
	gs.Loaded(w.ctx())
	return gs
}

func (w *world) replay(gs *Groups, log []runtime.Record, loading bool) {
	for _, r := range log {
		key, err := records.ParseKey(r.Key)
		if err != nil {
			w.t.Fatal(err)
		}
		value, _, err := records.ParseValue(key, r.Value)
		if err != nil {
			w.t.Fatal(err)
		}
		gs.Replay(key, value, loading, w.now)
	}
}

// compacted returns the last record of each key.
func (w *world) compacted() (out []runtime.Record) {
	seen := map[string]bool{}
	for _, r := range slices.Backward(w.log) {
		if !seen[string(r.Key)] {
			seen[string(r.Key)], out = true, append(out, r)
		}
	}
	slices.Reverse(out)
	return out
}

// apply appends a decision, and reports whether that has succeeded.
func (w *world) apply(d Decision) bool {
	if d.Job != nil {
		w.jobs = append(w.jobs, d.Job)
	}
	for _, e := range d.Events {
		w.events = append(w.events, e.Text)
	}
	if len(d.Records) > 0 && w.refuse != nil && w.refuse() {
		if d.Split && len(d.Records)/2 >= d.Together { // the first batch is written
			half := d.Records[:len(d.Records)/2]
			w.log = append(w.log, half...)
			w.replay(w.gs, half, false)
		}
		w.gs.Failed(d, w.now)
		return false
	}
	w.log = append(w.log, d.Records...)
	w.replay(w.gs, d.Records, false)
	if m := d.Measure; m != nil {
		end := w.end
		if m.Count && w.expired {
			end = 0
		}
		w.apply(w.gs.Measured(m, slices.Repeat([]ids.Offset{end}, len(m.Partitions)), w.now))
	}
	return true
}

// pass advances the clock, ends the assignments that earlier calls have begun, and runs the timers.
func (w *world) pass(ms int64) {
	w.now += ms
	jobs := w.jobs
	w.jobs = nil
	for _, job := range jobs {
		job.Compute()
		w.apply(Decision{Decision: job.Finish(w.ctx())})
	}
	for range 10_000 {
		if at, ok := w.gs.Deadline(); !ok || at > w.now {
			return
		}
		w.apply(w.gs.Expire(w.ctx()))
	}
	w.t.Fatal("the timers do not end")
}

// thread behaves like a thread of Kafka Streams.
type thread struct {
	id, process string
	version     int16
	instance    *string
	endpoint    uint16
	epoch       int32
	has, wants  holdings
	reported    bool
	offsets     map[task]int64 // of the state that it has loaded
	knowsEnds   bool
	last        *kmsg.StreamsGroupHeartbeatResponse
	reply       Reply
}

func newThread(id, process string) *thread {
	return &thread{id: id, process: process, version: 1, offsets: map[task]int64{}, knowsEnds: true}
}

func testTopology() *kmsg.StreamsGroupHeartbeatRequestTopology {
	return &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{"plain"}},
		{SubtopologyID: "1", SourceTopics: []string{"keyed"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "changelog"}}},
	}}
}

func (w *world) request(c *thread) *kmsg.StreamsGroupHeartbeatRequest {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = c.version, "g", c.id, c.epoch, c.instance
	if c.last != nil {
		r.EndpointInformationEpoch = c.last.EndpointInformationEpoch
	}
	if c.epoch == 0 {
		r.RebalanceTimeoutMillis, r.Topology, r.ProcessID, c.reported = 300_000, testTopology(), &c.process, false
		if c.endpoint != 0 {
			r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "h", Port: c.endpoint}
		}
	}
	if !c.reported {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = c.has.onWire(active), c.has.onWire(standby), c.has.onWire(warmup)
	}
	if c.version > 0 {
		r.TaskOffsets, r.TaskEndOffsets = []kmsg.TaskOffset{}, []kmsg.TaskOffset{}
		for t, offset := range c.offsets {
			r.TaskOffsets = append(r.TaskOffsets, kmsg.TaskOffset{SubtopologyID: t.subtopology, Partition: t.partition, Offset: offset})
			end := int64(math.MaxInt64)
			if c.knowsEnds {
				end = int64(w.end)
			}
			r.TaskEndOffsets = append(r.TaskEndOffsets, kmsg.TaskOffset{SubtopologyID: t.subtopology, Partition: t.partition, Offset: end})
		}
	}
	return r
}

// send returns the response, which is nil after a failed append or a refusal.
func (w *world) send(r *kmsg.StreamsGroupHeartbeatRequest) (*kmsg.StreamsGroupHeartbeatResponse, Reply, *modern.Refusal) {
	if bad := Check(r); bad != nil {
		w.t.Fatal(bad.Message)
	}
	reply, d, bad := w.gs.Heartbeat(&HeartbeatRequest{Req: r, ClientID: "c", Host: "/h"}, nil, w.ctx())
	if bad != nil || !w.apply(d) {
		return nil, reply, bad
	}
	return w.gs.Response(r, &reply, w.ctx()), reply, nil
}

// beat sends a heartbeat. The thread takes its new tasks with the next call of reconcile.
func (w *world) beat(c *thread, loseAnswer bool) {
	resp, reply, bad := w.send(w.request(c))
	c.reported = resp != nil && !loseAnswer
	switch {
	case bad != nil:
		c.epoch, c.has, c.wants = 0, nil, nil
	case c.reported:
		c.epoch, c.last, c.reply = resp.MemberEpoch, resp, reply
		if resp.ActiveTasks != nil {
			c.wants = nil
			(&reportedTasks{resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks}).contains(func(t task, as role) bool {
				c.wants = append(c.wants, holding{task: t, role: as})
				return false
			})
			c.wants = sorted(c.wants)
		}
	}
}

func (c *thread) reconcile() {
	if !c.has.sameRoles(c.wants) {
		c.has, c.reported = c.wants, false
	}
}

// catchUp loads the state of the thread's replicas.
func (w *world) catchUp(c *thread) {
	for _, h := range c.has {
		if h.role != active {
			c.offsets[h.task] = int64(w.end)
		}
	}
}

// rounds lets each thread send heartbeats and follow the answers, n times.
func (w *world) rounds(n int, threads ...*thread) {
	for range n {
		for _, c := range threads {
			w.beat(c, false)
			c.reconcile()
			w.pass(0)
		}
		w.pass(500)
	}
}

func (l holdings) String() string {
	var out []string
	for _, h := range l {
		out = append(out, fmt.Sprintf("%s_%d%s", h.subtopology, h.partition, [...]string{"", "s", "w"}[h.role]))
	}
	return strings.Join(out, " ")
}

// replicated describes all that a load must restore.
func replicated(g *Group) string {
	if g == nil {
		return ""
	}
	out := fmt.Sprintln(g.metadata, g.AssignmentEpoch, g.AssignedAt, *g.topology.Topology, g.reconciled, g.warmups, len(g.holders), g.endpoints.members)
	for _, m := range g.List {
		out += fmt.Sprintln(m.ID, m.metadata.ProcessID, m.epoch, m.previous, m.status, []holding(m.assigned), []holding(m.revoking), g.targets[m.ID])
	}
	return out
}
