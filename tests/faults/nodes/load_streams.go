package nodes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The names and sizes of the streams application. Subtopology 0 reads the input and writes the repartition topic.
// Subtopology 1 reads that topic and has a changelog. The coordinator must create both internal topics.
const (
	streamsGroup       = "streams"
	streamsInput       = "streams-input"
	streamsRepartition = "streams-repartition"
	streamsChangelog   = "streams-changelog"
	changelogRecords   = 12 // per partition; more than the acceptable lag, so that moved tasks need warm-ups
	streamsStandbys    = 1
)

// taskID names a task. Subtopology 1 is the stateful one.
type taskID struct{ subtopology, partition int32 }

// taskRole is an index into the three task lists of a heartbeat.
type taskRole int

const (
	active taskRole = iota
	standby
	warmup
)

func (r taskRole) String() string { return [...]string{"active", "standby", "warm-up"}[r] }

// tenure is a period in which a member had a task, and was certainly not fenced. It begins with the response that
// assigned the task. It ends when the last request was sent that the coordinator accepted while the member had the task.
type tenure struct {
	member, process string
	role            taskRole
	from, to        int64
}

// application is a streams group (KIP-1071). Its members process no records: they hold tasks, and commit offsets.
type application struct {
	r          *run
	partitions int32
	residents  int // members that stay
	committed  map[taskID]*progress

	warmups, refusals atomic.Int64 // warm-ups that members got, and commits of former members that were refused

	mu       sync.Mutex // guards the fields below
	tenures  map[taskID][]tenure
	lastGain map[taskID]int64 // when a member last got the task as an active one
}

// startStreams starts processes with members that stay, and two members that come and go.
func startStreams(r *run) (func() error, error) {
	a := &application{r: r, partitions: int32(7 + r.size.part(partitions, 8, 100)),
		committed: map[taskID]*progress{}, tenures: map[taskID][]tenure{}, lastGain: map[taskID]int64{}}
	if err := r.createTopic(r.replicated(streamsInput, int(a.partitions))); err != nil {
		return nil, err
	}
	for i := range 2 * a.partitions {
		task := taskID{i / a.partitions, i % a.partitions}
		a.committed[task] = r.watch(&progress{name: fmt.Sprint("commits for the streams task ", task)})
	}
	var processes []*process
	for i := range 2 + r.size.part(clients, 4, 12) {
		if i%2 == 0 {
			processes = append(processes, a.newProcess())
		}
		version := int16(1)
		if i%4 == 1 {
			version = 0
		}
		a.startResident(processes[i/2], version)
	}
	r.write(func(ctx context.Context) { a.visit(ctx, processes[0], nil) })
	r.write(func(ctx context.Context) { a.visit(ctx, a.newProcess(), new("static")) })
	r.afterClients = append(r.afterClients, a.checkTenures)
	return a.judge, a.fillChangelog()
}

func (a *application) startResident(p *process, version int16) {
	a.residents++
	t := a.newThread(fmt.Sprint("resident", a.residents), version)
	a.r.read(func(ctx context.Context) {
		defer t.cl.Close()
		t.newMember(p, nil).work(ctx)
	})
}

// visit lets members join and end, one after another. A member with an instance id always returns to its process.
func (a *application) visit(ctx context.Context, home *process, instance *string) {
	t := a.newThread(fmt.Sprint("visitor", instance != nil), 1)
	defer t.cl.Close()
	for ctx.Err() == nil {
		p := home
		if instance == nil && t.rnd.IntN(3) > 0 {
			p = a.newProcess()
		}
		m := t.newMember(p, instance)
		stay, cancel := context.WithTimeout(ctx, a.r.timeout/2<<t.rnd.IntN(3))
		m.work(stay)
		cancel()
		// A crash stops tasks for a session timeout, which is too long for the smallest runs.
		if a.r.size[clients] > 2 && t.rnd.IntN(6) == 0 {
			m.crash(ctx)
		}
		returns := instance != nil && ctx.Err() == nil && t.rnd.IntN(2) == 0
		if m.leave(returns); returns && ctx.Err() != nil {
			m.leave(false)
		}
		if !returns {
			a.r.pause(ctx, a.r.timeout)
		}
	}
}

func (a *application) topology() *kmsg.StreamsGroupHeartbeatRequestTopology {
	return &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{streamsInput}, RepartitionSinkTopics: []string{streamsRepartition}},
		{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: streamsRepartition, ReplicationFactor: int16(a.r.replicas())}},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: streamsChangelog, ReplicationFactor: int16(a.r.replicas())}}},
	}}
}

// fillChangelog waits until the coordinator has created the internal topics, and writes the state of the tasks.
func (a *application) fillChangelog() error {
	return a.r.retry("the internal topics of the streams group", func(ctx context.Context) error {
		topics, err := a.r.metadata(ctx, 0, streamsRepartition, streamsChangelog)
		if err != nil {
			return err
		}
		for _, t := range topics {
			if len(t.Partitions) != int(a.partitions) || len(t.Partitions[0].Replicas) != a.r.replicas() {
				return fmt.Errorf("%s should have %d partitions with %d replicas, and has %+v", *t.Topic, a.partitions, a.r.replicas(), t.Partitions)
			}
		}
		var records []*kgo.Record
		for i := range a.partitions * changelogRecords {
			records = append(records, &kgo.Record{Topic: streamsChangelog, Partition: i % a.partitions})
		}
		cl := a.r.newClient(kgo.WithContext(ctx), kgo.DisableIdempotentWrite())
		defer cl.Close()
		return cl.ProduceSync(ctx, records...).FirstErr()
	})
}

// judge waits until the group has settled. Then it adds a process without state, whose warm-ups must end too.
func (a *application) judge() error {
	if err := a.awaitSettled(); err != nil {
		return err
	}
	a.startResident(a.newProcess(), 1)
	return a.awaitSettled()
}

// awaitSettled waits until the group is stable with the members that stay, and these members run all tasks.
func (a *application) awaitSettled() error {
	c := a.newThread("judge", 1)
	defer c.cl.Close()
	since := a.r.now()
	return a.r.retry("the streams group to become stable", func(ctx context.Context) error {
		req := kmsg.NewPtrStreamsGroupDescribeRequest()
		req.Groups = []string{streamsGroup}
		resp, err := c.send(ctx, req)
		if err == nil {
			g := resp.(*kmsg.StreamsGroupDescribeResponse).Groups[0]
			if err = c.checkCode(g.ErrorCode); err == nil {
				err = a.checkSettled(g)
			}
		}
		if err != nil {
			since = a.r.now()
			return err
		}
		for task, p := range a.committed {
			if p.begun.Load() < since {
				return fmt.Errorf("it is stable, but no member commits for task %v", task)
			}
		}
		return nil
	})
}

func (a *application) checkSettled(g kmsg.StreamsGroupDescribeResponseGroup) error {
	var counts [3]int32
	owned, text := map[taskID]bool{}, ""
	for _, m := range g.Members {
		for task, role := range a.parseTasks(m.MemberID, m.Assignment.ActiveTasks, m.Assignment.StandbyTasks, m.Assignment.WarmupTasks) {
			if counts[role]++; role == active {
				owned[task] = true
			}
		}
		text += fmt.Sprintf("\n  %s of %s, epoch %d: %v, target %v", m.MemberID, m.ProcessID, m.MemberEpoch, m.Assignment, m.TargetAssignment)
	}
	if g.State != "Stable" || len(g.Members) != a.residents || len(owned) != len(a.committed) || counts != [3]int32{2 * a.partitions, streamsStandbys * a.partitions, 0} {
		return fmt.Errorf("it is %s at epoch %d, with %v active, standby and warm-up tasks:%s", g.State, g.Epoch, counts, text)
	}
	return nil
}

// parseTasks returns the roles of the tasks in a member's three lists. It reports unknown and repeated tasks.
func (a *application) parseTasks(member string, lists ...[]kmsg.TaskIDs) map[taskID]taskRole {
	roles := map[taskID]taskRole{}
	for role, list := range lists {
		for _, ids := range list {
			for _, p := range ids.Partitions {
				task := taskID{int32(slices.Index([]string{"0", "1"}, ids.SubtopologyID)), p}
				if _, repeated := roles[task]; repeated || a.committed[task] == nil || taskRole(role) != active && task.subtopology == 0 {
					a.r.violate("wrong-task: %s has the %v task %v in the lists %v", member, taskRole(role), task, lists)
					continue
				}
				roles[task] = taskRole(role)
			}
		}
	}
	return roles
}

// checkTenures checks that no task was active on two members at once, and that no process had a task twice.
func (a *application) checkTenures() {
	total := 0
	for task, list := range a.tenures {
		total += len(list)
		for _, pair := range overlapping(list) {
			a.r.violate("shared-task: the streams task %v was with %+v and with %+v", task, pair[0], pair[1])
		}
	}
	a.r.say("the streams group had %d tenures, %d warm-ups, and %d refused commits of former members", total, a.warmups.Load(), a.refusals.Load())
}

// overlapping returns the pairs of one task's tenures that must not overlap, but do.
func overlapping(list []tenure) (pairs [][2]tenure) {
	slices.SortFunc(list, func(x, y tenure) int { return cmp.Compare(x.from, y.from) })
	for i, x := range list {
		for _, y := range list[i+1:] {
			if y.from >= x.to {
				break
			}
			if x.role == active && y.role == active || x.process == y.process {
				pairs = append(pairs, [2]tenure{x, y})
			}
		}
	}
	return pairs
}

// isFenced reports whether an error says that the coordinator no longer accepts a member at its epoch.
func isFenced(err error) bool {
	return slices.Contains([]error{kerr.UnknownMemberID, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch, kerr.FencedInstanceID}, err)
}
