package groupcoord

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var deployedTopics = []string{"t", "u"}

// deploymentTimeout is the session and rebalance timeout of the clients, in ms.
const deploymentTimeout = 30_000

// pauseSeconds exceeds the sessions of both protocols and the time between two deletions of empty groups.
const pauseSeconds = 60

// assignorMixes contains the lists of assignors that the classic instances of one application may have.
var assignorMixes = [][][]string{
	{{cooperative}},
	{{"range"}},
	{{"range", cooperative}, {cooperative}}, // Java's default, and the step after it
	{{"range", "roundrobin"}, {"roundrobin", "range"}, {"roundrobin"}},
	{{cooperative, "range"}, {"range"}},
}

// deployment is an application whose instances start, stop and change their release, while the coordinator fails over.
type deployment struct {
	*testCoordinator
	t             *testing.T
	rnd           *rand.Rand
	history       []string
	assignorLists [][]string // from which classic instances choose
	static        bool
	release       release // of new instances
	instances     []*appInstance
	started       int
	failsOften    bool // the coordinator may stop or crash after any step
	neverFences   bool // no failover forgets a generation of the classic group
	epoch         ids.LeaderEpoch
	added         []int32 // the partitions that were added to t while an instance subscribed to it
}

// No instance ever gets a fatal error, and no partition ever has two readers. In a stable group every subscribed
// partition is read, an added one from its first record, and the assignor would change nothing.
// The tests of the assignors show what that implies.
func TestRandomDeployments(t *testing.T) {
	first := testseed.Get()
	for i := range testseed.Count[uint64](500) {
		synctest.Test(t, func(t *testing.T) { newDeployment(t, first+i).deployAtRandom() })
	}
}

// A second member joins a group. After each step of that rebalance, one more event interrupts it. Random
// deployments seldom hit these moments.
func TestInterruptedRebalances(t *testing.T) {
	events := []func(*deployment){
		(*deployment).failOver,
		(*deployment).crash,
		func(d *deployment) { d.pause(d.instances[0]) },
		func(d *deployment) { d.pause(d.instances...) },
		func(d *deployment) { d.restart(0, nil) },
		func(d *deployment) { // an upgrade, whose member is faster than the others
			d.release.classic = false
			d.add()
			d.step(d.instances[len(d.instances)-1])
		},
	}
	for steps := range 8 {
		for i, event := range events {
			for _, downgrade := range []bool{false, true} {
				for _, mix := range assignorMixes {
					synctest.Test(t, func(t *testing.T) {
						d := newDeployment(t, 1)
						d.history = []string{fmt.Sprintf("event %d after %d steps, downgrade=%v", i, steps, downgrade)}
						d.interruptRebalance(mix, steps, downgrade, event)
					})
				}
			}
		}
	}
}

func (d *deployment) interruptRebalance(mix [][]string, steps int, downgrade bool, event func(*deployment)) {
	d.static = !downgrade
	d.racks = nil
	d.release.classic = true
	d.assignorLists = mix[:1]
	d.add()
	d.run(10)
	d.assignorLists = mix[len(mix)-1:]
	d.release.classic = !downgrade
	d.add()
	d.run(steps)
	if downgrade {
		d.remove(1)
	}
	event(d)
	d.settle()
}

// A member leaves, and the coordinator fails over at each step of the rebalance. The others take over its partitions
// long before its session would end. The first leave of a large group delays the record of the second one.
func TestLeaveSurvivesFailover(t *testing.T) {
	for steps := range 4 {
		for _, size := range []int{3, 30} {
			for _, failOver := range []func(*deployment){(*deployment).failOver, (*deployment).crash} {
				synctest.Test(t, func(t *testing.T) {
					d := newDeployment(t, 1)
					d.release.classic = true
					for range size {
						d.add()
					}
					d.run(20)
					d.remove(0)
					d.remove(0)
					d.wait(10)
					d.run(steps)
					failOver(d)
					d.run(deploymentTimeout / 1000 / 2)
					d.checkAssignment()
				})
			}
		}
	}
}

// After a rollback, instances without a common assignor stay in a consumer group.
func TestRollbackWithoutCommonAssignor(t *testing.T) {
	for _, static := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := newDeployment(t, 1)
			d.static = static
			d.add()
			d.add()
			d.settle()
			d.release.classic = true
			for i, assignor := range []string{"range", "roundrobin"} {
				d.assignorLists = [][]string{{assignor}}
				if static {
					d.restart(i, nil)
				} else {
					d.add()
				}
				d.settle()
			}
			for len(d.instances) > 2 {
				d.remove(0)
			}
			d.settle()
			d.remove(0)
			d.settle()
			groups := ask(d.svc.ListGroups, &kmsg.ListGroupsRequest{Version: 5}).Groups
			if kind := groups[0].GroupType; kind != "classic" {
				t.Errorf("the last instance has a %s group", kind)
			}
		})
	}
}

// The classic member has not rejoined since the first of the two has left, so its epoch is not the group's.
func TestDowngradeFencesNoMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDeployment(t, 1)
		d.neverFences = true
		for _, d.release.classic = range []bool{true, false, false} {
			d.add()
			d.settle()
		}
		d.remove(2)
		d.remove(1)
		a := d.instances[0]
		commit := &kmsg.OffsetCommitRequest{Version: 8, Group: "g", MemberID: a.id, Generation: a.epoch,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}}
		if code := ask(d.svc.OffsetCommit, commit).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Errorf("its commit gets %s", name(code))
		}
		d.settle()
	})
}

func TestAnotherPatternForTheSameTopicsMovesNoPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDeployment(t, 1)
		d.release = release{pattern: new("t|u")}
		d.add()
		d.add()
		d.settle()
		other := d.instances[1]
		before := maps.Clone(other.reads)
		for _, pattern := range []string{"t|u|x", "t|u|y"} { // the second one waits for the pause between two matches
			d.instances[0].pattern = &pattern
			for range 6 {
				if d.run(1); !maps.Equal(other.reads, before) {
					t.Fatalf("the other member reads %v instead of %v", other.reads, before)
				}
			}
		}
		d.settle()
	})
}

func newDeployment(t *testing.T, seed uint64) *deployment {
	configure := func(c *Config) {
		c.ConsumerRegexRefresh = 1 << 40 // it would write records in a stable group
		c.OffsetsRetentionCheck = 5000
	}
	d := &deployment{testCoordinator: newTestCoordinator(configure), t: t, rnd: rand.New(rand.NewPCG(seed, 0))}
	t.Cleanup(func() {
		d.close()
		if t.Failed() {
			t.Logf("seed %d: %s", seed, strings.Join(d.history, ", "))
		}
	})
	d.racks = []string{"a", "b"}
	d.topics["u"] = catalogEntry{d.topics["u"].id, 3}
	d.release.topics = deployedTopics
	d.assignorLists = assignorMixes[0]
	d.failOver()
	return d
}

func (d *deployment) deployAtRandom() {
	ask(d.svc.OffsetCommit, commitOf("g", "u", 8, 0)) // a group without offsets gets the start of an added partition only once
	d.assignorLists = oneOf(d, "mix", assignorMixes...)
	d.static = oneOf(d, "static", false, true)
	d.failsOften = oneOf(d, "fails often", false, true)
	d.release.classic = oneOf(d, "classic", true, false)
	d.add()
	d.add()
	for range 4 {
		for range oneOf(d, "changes", 1, 2, 4) {
			d.proceed()
			d.change()
		}
		d.settle()
	}
	if len(d.createdAt) > 0 { // a load matches the regular expressions again if the image has changed
		d.failOver()
		d.settle()
	}
	d.log.Fail = func(int32) error {
		d.t.Error("the failover of a stable group writes records")
		return nil
	}
	d.failOver()
	d.run(4)
}

func oneOf[T any](d *deployment, name string, values ...T) T {
	v := values[d.rnd.IntN(len(values))]
	d.history = append(d.history, fmt.Sprint(name, "=", v))
	return v
}

// optional returns one of the values, or nil.
func (d *deployment) optional(name string, values ...string) *string {
	if v := oneOf(d, name, append(values, "")...); v != "" {
		return &v
	}
	return nil
}

func (d *deployment) pick() int { return d.rnd.IntN(len(d.instances)) }

func (d *deployment) partitions() int32 { return d.topics["t"].n + d.topics["u"].n }

func (d *deployment) change() {
	switch oneOf(d, "change", "protocol", "protocol", "add", "failover", "topics", "subscribe", "assignor", "rack",
		"remove", "partition", "pause", "pause all", "crash", "kill") {
	case "pause":
		d.pause(d.instances[d.pick()])
	case "pause all":
		d.pause(d.instances...)
	case "crash":
		d.crash()
	case "kill":
		i := d.pick()
		d.instances[i] = d.start(d.instances[i].instance, d.instances[i].rack)
	case "protocol":
		d.release.classic = !d.release.classic
		d.roll()
	case "topics":
		d.subscribe(&d.release)
		d.roll()
	case "assignor":
		d.release.assignor = d.optional("assignor", "range")
		d.roll()
	case "subscribe":
		if a := d.instances[d.pick()]; !a.classic {
			d.subscribe(&a.release)
		}
	case "rack":
		d.restart(d.pick(), d.drawRack())
	case "add":
		d.add()
	case "remove":
		if i := d.pick(); i > 0 {
			d.remove(i)
		}
	case "failover":
		d.failOver()
	case "partition":
		d.settle()
		if slices.ContainsFunc(d.instances, func(a *appInstance) bool { return slices.Contains(a.subscribed(), "t") }) {
			d.added = append(d.added, d.topics["t"].n)
		}
		d.addPartition("t")
		synctest.Wait()
		d.settle()
	}
	synctest.Wait()
}

func (d *deployment) subscribe(r *release) {
	r.pattern = d.optional("pattern", "t|u", "x")
	r.topics = nil
	if r.pattern == nil {
		r.topics = oneOf(d, "topics", deployedTopics[:1], deployedTopics)
	}
}

func (d *deployment) drawRack() *string { return d.optional("rack", "a", "b") }

func (d *deployment) add() {
	var instance *string
	if d.static {
		instance = new(fmt.Sprint("i", d.started))
	}
	d.instances = append(d.instances, d.start(instance, d.drawRack()))
}

func (d *deployment) start(instance, rack *string) *appInstance {
	d.started++
	a := &appInstance{release: d.release, d: d, instance: instance, rack: rack}
	a.assignors = oneOf(d, "assignors", d.assignorLists...)
	a.next = a.join
	if !a.classic {
		a.id = fmt.Sprint("m", d.started)
		a.next = a.heartbeat
	}
	d.step(a)
	return a
}

func (d *deployment) remove(i int) {
	d.instances[i].stop()
	synctest.Wait()
	d.instances = slices.Delete(d.instances, i, i+1)
}

func (d *deployment) restart(i int, rack *string) {
	old := d.instances[i]
	old.stop()
	synctest.Wait()
	d.instances[i] = d.start(old.instance, rack)
}

// roll restarts some or all instances with the current release.
func (d *deployment) roll() {
	for i := d.pick(); i < len(d.instances); i++ {
		d.proceed()
		d.restart(i, d.instances[i].rack)
	}
}

func (d *deployment) failOver() {
	d.resign()
	if oneOf(d, "compact", false, true) {
		d.log.Compact(0, nil)
		d.log.Compact(1, nil)
	}
	d.epoch++
	d.lead(d.epoch)
}

// crash lets each instance take a step whose records are not committed, and then fails over. The next coordinator
// may or may not have these records.
func (d *deployment) crash() {
	d.log.Hold = true
	for _, a := range d.instances {
		d.step(a)
	}
	d.resign()
	d.log.Hold = false
	isLost := oneOf(d, "lost", true, false)
	for p := range int32(2) {
		if _, committed, _ := d.log.Bounds(p); isLost {
			d.log.Truncate(p, committed)
		}
		d.log.Commit(p)
	}
	d.failOver()
}

// pause suspends instances for longer than a session. An empty group is deleted meanwhile, because it has no offsets.
func (d *deployment) pause(instances ...*appInstance) {
	for _, a := range instances {
		a.pausedUntil = d.clock.Now() + pauseSeconds*1000
		a.mayBeExpired = true
	}
	d.run(oneOf(d, "seconds", 0, pauseSeconds-1, pauseSeconds+1))
}

// proceed lets a rebalance advance by a random number of steps.
func (d *deployment) proceed() {
	for range oneOf(d, "steps", 0, 8, 4, 16, 32) {
		d.step(d.instances[d.pick()])
		d.wait(10)
		if !d.failsOften || d.rnd.IntN(8) > 0 {
			continue
		}
		if oneOf(d, "crash", true, false) {
			d.crash()
		} else {
			d.failOver()
		}
	}
}

func (d *deployment) step(a *appInstance) {
	if a.next == nil || d.clock.Now() < a.pausedUntil {
		return
	}
	a.next()
	synctest.Wait()
	for tp := range a.reads {
		for _, other := range d.instances {
			if other != a && other.reads[tp] && !a.mayBeExpired && !other.mayBeExpired {
				d.t.Fatalf("%s and %s read %v", a.id, other.id, tp)
			}
		}
	}
}

// run lets each instance take one step per second.
func (d *deployment) run(seconds int) {
	for range seconds {
		for _, a := range d.instances {
			d.step(a)
		}
		d.wait(1000)
	}
}

// settle waits until the sessions of stopped instances have ended and the group is stable, and checks the assignment.
func (d *deployment) settle() {
	for slices.ContainsFunc(d.instances, func(a *appInstance) bool { return d.clock.Now() < a.pausedUntil }) {
		d.run(1)
	}
	d.run(100)
	for _, a := range d.instances {
		a.mayBeExpired = false
	}
	d.run(1)
	d.checkAssignment()
	d.checkAddedPartitions()
}

// checkAddedPartitions fails if a reader of an added partition would start at its end.
func (d *deployment) checkAddedPartitions() {
	for _, p := range d.added {
		g := ask(d.svc.OffsetFetch, fetchOf("g", 8, "t", p)).Groups[0]
		if g.ErrorCode != 0 || g.Topics[0].Partitions[0].Offset < 0 {
			d.t.Fatalf("the added partition %d has no offset: %+v", p, g)
		}
	}
}

func (d *deployment) checkAssignment() {
	wanted, read := partitionSet{}, partitionSet{}
	for _, a := range d.instances {
		for _, name := range a.subscribed() {
			read.add(name, a.reads.of(name))
			for p := range d.topics[name].n {
				wanted.add(name, []int32{p})
			}
		}
	}
	if !maps.Equal(wanted, read) {
		d.t.Fatalf("the subscribers read %v, want %v", read, wanted)
	}
	if slices.ContainsFunc(d.instances, func(a *appInstance) bool { return !a.classic }) {
		d.checkAssignor()
	}
}

// checkAssignor runs the assignor with the configurations and the partitions that the clients have.
func (d *deployment) checkAssignor() {
	name := "uniform"
	image := d.image()
	g := assignor.Group{
		Racks: func(_ ids.TopicID, p int32) []string { return image.Racks("", p) },
		Partitions: func(id ids.TopicID) int32 {
			t, _ := image.TopicByID(id)
			return t.Partitions
		},
	}
	for _, a := range d.instances {
		if !a.classic && a.assignor != nil {
			name = *a.assignor
		}
		m := assignor.Member{ID: a.id, Instance: a.instance, Rack: a.rack}
		for _, topic := range a.subscribed() {
			m.Topics = append(m.Topics, d.topics[topic].id)
		}
		for tp := range a.reads {
			m.Owned = m.Owned.With([]ids.TopicIDPartition{{Topic: d.topics[tp.Topic].id, Partition: tp.Partition}})
		}
		g.Members = append(g.Members, m)
	}
	described := ask(d.svc.ConsumerGroupDescribe, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}).Groups[0]
	if described.State != "Stable" || described.AssignorName != name {
		d.t.Fatalf("want a stable group with the assignor %s, got %+v", name, described)
	}
	for i, want := range assignor.ByName(name)(g) {
		if m := g.Members[i]; !want.Equal(m.Owned) {
			d.t.Fatalf("%s reads %v, but %s assigns %v", m.ID, m.Owned, name, want)
		}
	}
}
