package commands

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/moves"
)

// moveTest is a cluster whose replicas a test moves.
type moveTest struct {
	*proxied
	cl *kgo.Client
}

func startMoveTest(t *testing.T, o rig.Options) *moveTest {
	t.Helper()
	p := startProxied(t, o)
	return &moveTest{p, p.direct(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.UnknownTopicRetries(-1))}
}

func (m *moveTest) await(what string, check func(context.Context) error) {
	m.t.Helper()
	ctx := rig.Context(m.t)
	rig.Await(m.t, func() error {
		if err := check(ctx); err != nil {
			return fmt.Errorf("waiting for %s: %w", what, err)
		}
		return nil
	})
}

// settle waits until every running broker has all metadata.
func (m *moveTest) settle() {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), 2*time.Minute)
	defer cancel()
	m.Must(m.WaitInSync(ctx))
}

// createLarge creates a topic with one partition that a throttle of 1 KB/s does not copy during a test.
func (m *moveTest) createLarge(topic string, replicas ...int32) {
	m.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}}}
	resp, err := req.RequestWith(m.t.Context(), m.cl)
	m.Must(err)
	m.Must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	m.settle()
	m.fill(topic, 0, 6)
}

func (m *moveTest) fill(topic string, partition int32, records int) {
	m.t.Helper()
	for range records {
		m.Must(m.cl.ProduceSync(m.t.Context(), &kgo.Record{Topic: topic, Partition: partition, Value: make([]byte, 600_000)}).FirstErr())
	}
}

func (m *moveTest) state() (state *moves.State) {
	m.t.Helper()
	m.settle()
	m.await("the state", func(ctx context.Context) (err error) {
		state, err = moves.ReadAll(ctx, m.cl)
		return err
	})
	return state
}

func (m *moveTest) wantReplicas(topic, want string) {
	m.t.Helper()
	if got := fmt.Sprint(m.state().Partitions[moves.Key{Topic: topic}].Replicas); !regexp.MustCompile(want).MatchString(got) {
		m.t.Errorf("%s is on %s, want %s", topic, got, want)
	}
}

// awaitMoving waits until exactly these partitions move, and all brokers know that.
func (m *moveTest) awaitMoving(want string) {
	m.t.Helper()
	m.await("the moves "+want, func(ctx context.Context) error {
		moving, err := moves.List(ctx, m.cl, nil)
		if got := fmt.Sprint(moves.SortedKeys(moving)); err == nil && got != want {
			return fmt.Errorf("the moves are %s", got)
		}
		return err
	})
	m.settle()
}

// wantThrottles matches a line for each throttle of the topics and live brokers, sorted.
func (m *moveTest) wantThrottles(want string) {
	m.t.Helper()
	state, adm := m.state(), kadm.NewClient(m.cl)
	topics, err := adm.DescribeTopicConfigs(m.t.Context(), moves.TopicsOf(moves.SortedKeys(state.Partitions))...)
	m.Must(err)
	brokers, err := adm.DescribeBrokerConfigs(m.t.Context(), state.Live...)
	m.Must(err)
	var lines []string
	for _, r := range append(topics, brokers...) {
		m.Must(r.Err)
		for _, c := range r.Configs {
			if (strings.Contains(c.Key, ".throttled.") || strings.HasPrefix(c.Key, "replica.alter.log.dirs.io")) && c.Source != kmsg.ConfigSourceDefaultConfig {
				lines = append(lines, fmt.Sprintf("%s %s=%s\n", r.Name, strings.Replace(c.Key, ".replication.throttled", "", 1), c.MaybeValue()))
			}
		}
	}
	slices.Sort(lines)
	if got := strings.Join(lines, ""); !regexp.MustCompile(want).MatchString(got) {
		m.t.Errorf("the throttles are\n%swant %s", got, want)
	}
}

// start does not use the proxy, which accepts connections for a broker that is down.
func (m *moveTest) start(line string) *rig.Program {
	m.t.Helper()
	return rig.LaunchCommand(m.t, programCommand(m.t, nil, append(strings.Fields(line), "-b", strings.Join(m.Addrs(), ","))...))
}

// writeUntilStopped writes numbered records. The result stops it, and checks that each acknowledged one is at its offset.
func (m *moveTest) writeUntilStopped(topic string, partitions int) (stopAndCheck func()) {
	ctx, stop := context.WithCancel(m.t.Context())
	acknowledged, done := map[[2]int64]string{}, make(chan error, 1)
	go func() {
		var err error
		for n := 0; err == nil && (n == 0 || admin.Pause(ctx, 20*time.Millisecond) == nil); n += partitions {
			var records []*kgo.Record
			for p := range partitions {
				records = append(records, &kgo.Record{Topic: topic, Partition: int32(p), Value: []byte(strconv.Itoa(n + p))})
			}
			err = m.cl.ProduceSync(m.t.Context(), records...).FirstErr()
			for _, r := range records {
				acknowledged[[2]int64{int64(r.Partition), r.Offset}] = string(r.Value)
			}
		}
		done <- err
	}()
	return func() {
		stop()
		m.Must(<-done)
		reader := m.direct(kgo.ConsumeTopics(topic))
		limited, cancel := context.WithTimeout(m.t.Context(), 2*time.Minute)
		defer cancel()
		for len(acknowledged) > 0 && limited.Err() == nil {
			for _, r := range reader.PollFetches(limited).Records() {
				if at := [2]int64{int64(r.Partition), r.Offset}; acknowledged[at] == string(r.Value) {
					delete(acknowledged, at)
				}
			}
		}
		if len(acknowledged) > 0 {
			m.t.Errorf("%d acknowledged records are lost", len(acknowledged))
		}
	}
}

func TestClusterGrowsAndShrinksUnderLoad(t *testing.T) {
	t.Parallel()
	m := startMoveTest(t, rig.Options{Nodes: 3, Topics: []rig.Topic{
		{Name: "load", Partitions: 8, Configs: map[string]string{"min.insync.replicas": "2", moves.LeaderReplicas: "0:1"}}, {Name: "small", Partitions: 40}}})
	for p := range int32(8) {
		m.fill("load", p, 2)
	}
	m.run("config set broker 2 "+moves.FollowerRate+"=90000000").want(0, "", "")
	const operators = `^2 follower.rate=90000000\nload leader.replicas=0:1\n$`
	stopAndCheck := m.writeUntilStopped("load", 8)
	_, err := m.AddBroker()
	m.Must(err)
	m.proxy.Add(m.Addr(4))
	m.settle()

	m.run("cluster balance").want(0, `(?s)^MOVES +COPY.*--all.*\n4 +- +serving +0 -> \d\d .*The plan has \d+ moves, with \d.* MB to copy.\nNothing was changed`, `^$`)
	m.run("cluster balance --execute -o json").want(0, `^(\{"kind":"move",.*\n)+\{"kind":"plan".*\n(\{.*\n)+\{"kind":"done".*\n$`, `^Cluster .*\nwarning: broker 2 keeps its own follower`)
	state := m.state()
	if got := replicaCounts(state)[4]; got < 32 || got > 40 {
		t.Errorf("broker 4 has %d of 144 replicas", got)
	}
	for k, p := range state.Partitions {
		if len(p.Replicas) != 3 || p.Leader != p.Replicas[0] {
			t.Errorf("%v has the replicas %v and the leader %d", k, p.Replicas, p.Leader)
		}
	}
	m.wantThrottles(operators)
	m.run("cluster balance").want(0, `No move is needed`, `^$`)

	m.run("cluster unregister 4").want(1, `^$`, `broker 4: it has \d+ replicas.*cluster drain 4.*--force`)
	m.run("cluster drain 4 --execute").want(0, `(?s)broker 4 is drained.*logdir uncordon --broker 4.*Broker 4 is empty`, "")
	m.wantThrottles(operators)
	m.run("cluster unregister 4").want(1, `^$`, `broker 4: it is running.*drain.*--force`)
	m.run("topic create later --partitions 8").want(0, "", "")
	if got := replicaCounts(m.state()); got[4] != 0 || got[1] != 56 {
		t.Errorf("the brokers have these replicas: %v", got)
	}
	m.Stop(4)
	m.settle()
	m.run("cluster unregister 4 -o json").want(0, `^\{"id":4,"kind":"broker"\}\n$`, `^Cluster `)
	m.run("cluster wait").want(0, `^In sync: 3 brokers, 3 controllers and 56 partitions.\n$`, "")
	stopAndCheck()
}

func replicaCounts(state *moves.State) map[int32]int {
	counts := map[int32]int{}
	for _, p := range state.Partitions {
		for _, id := range p.Replicas {
			counts[id]++
		}
	}
	return counts
}

func TestMovesAreInterruptedAndRepeated(t *testing.T) {
	t.Parallel()
	m := startMoveTest(t, rig.Options{Nodes: 3, Controllers: 1})
	m.createLarge("a", 2)
	const slowly = "topic set-replicas a 2 --execute --throttle 1KB"
	r := m.start(slowly)
	m.awaitMoving("[a-0]")
	m.wantThrottles(`^(\d \w+.rate=1373\n){4}a follower.replicas=\d+:\d+,0:[13]\na leader.replicas=\d+:\d+,0:2\n$`)
	m.run("cluster moves").want(0, `\na-0 +2 +2,[13] +.*B of 3.6 MB +running\n$`, `^$`)
	m.run("topic list").want(0, `\na +1 +2 +0 +0 +\S+ MB\n`, `^$`)
	m.run("cluster wait").want(0, `In sync`, `1 partition has only one replica`)
	r.Send(syscall.SIGINT)
	outcomeOf(r).want(1, `a-0: the move is cancelled\nStopped after 0 moves`, `interrupted; repeat`)
	m.wantReplicas("a", `^\[2\]$`)
	m.wantThrottles(`^$`)

	r = m.start(slowly)
	m.awaitMoving("[a-0]")
	m.run("cluster moves a --cancel -o json").want(0, `^\{"topic":"a".*"cancelled":true\}\n$`, `^Cluster `)
	outcomeOf(r).want(1, "", `something else has cancelled or changed the move of a-0`)
	m.wantThrottles(`^$`)

	r = m.start(slowly)
	m.awaitMoving("[a-0]")
	r.Kill()
	outcomeOf(r)
	m.wantThrottles(`rate=1373`)

	// The move of another tool cannot end, because its target is down. It must outlast the repeated command.
	m.createLarge("other", 2)
	down := 4 - m.state().Moving[moves.Key{Topic: "a"}].Adding[0]
	m.Stop(int(down))
	m.settle()
	m.await("the other move", func(ctx context.Context) error {
		_, err := moves.Reassign(ctx, m.cl, map[moves.Key][]int32{{Topic: "other"}: {down}}, false)
		return err
	})
	m.awaitMoving("[a-0 other-0]")
	outcomeOf(m.start("topic set-replicas a 2 --execute")).want(0, `a-0 is now on 2,[13]\n(.*\n)*.*Each partition of a has 2 replicas`, "")
	m.awaitMoving("[other-0]")
	m.wantThrottles(`^$`)
	outcomeOf(m.start("cluster moves")).want(0, `\nother-0 +2 +[13] +- +broker [13] is down`, "")
	outcomeOf(m.start("cluster wait --timeout 1s")).want(1, `^$`, `not in sync after 1s`)
}

func TestMovesOutlastFaults(t *testing.T) {
	t.Parallel()
	m := startMoveTest(t, rig.Options{Nodes: 3, Controllers: 3})
	m.createLarge("a", 1, 2)
	m.createLarge("deleted", 1, 2)

	r := m.start("cluster drain 2 --execute --throttle 1KB")
	m.awaitMoving("[a-0 deleted-0]")
	m.Kill(3)
	r.AwaitIn(&r.Stderr, "a-0 makes no progress: broker 3 is down: start it")
	m.Restart(3)
	m.run("topic delete deleted").want(0, "", `^Cluster `)
	leader := regexp.MustCompile(`(\d) +leader`).FindStringSubmatch(m.run("quorum").want(0, "leader", "").stdout)
	if leader == nil {
		t.FailNow()
	}
	active, _ := strconv.Atoi(leader[1])
	m.Kill(active)
	m.settle()
	m.run("cluster wait --timeout 2s").want(1, `^$`, `not in sync after 2s`)
	m.run("cluster moves --throttle 1GB").want(0, "", "")
	outcomeOf(r).want(0, `(?s)deleted-0 is skipped: the topic was deleted.*Broker 2 is empty`, "")
	m.wantReplicas("a", `^\[1 3\]$`)
	m.wantThrottles(`^$`)

	m.run("logdir uncordon --broker 2").want(0, "", "")
	m.Kill(3)
	m.settle()
	m.run("cluster drain 3 --execute --throttle 1KB --give-up-after 1s").want(1, `a-0: the move is cancelled`, `no move has made progress for 1s`)
	m.wantThrottles(`^$`)
	m.run("cluster drain 3 --execute").want(0, `(?s)a-0 +1,3 +1,2 +3.6 MB +broker 3 is dead.*Broker 3 is empty`, `broker 3 is down and cannot be cordoned`)
	m.wantReplicas("a", `^\[1 2\]$`)
}

func TestMoveCommandsRefuseAndReportErrors(t *testing.T) {
	t.Parallel()
	m := startMoveTest(t, rig.Options{Nodes: 3, Topics: []rig.Topic{
		{Name: "three", Partitions: 1, Configs: map[string]string{"min.insync.replicas": "2"}}, {Name: "one", Partitions: 3, Replicas: 1}}})
	m.settle()
	m.run("topic create x x y").want(1, `^x: created\ny: created\n$`, `topic x: TOPIC_ALREADY_EXISTS`)
	m.run("topic create z --partitions 0").want(2, `^$`, `at least 1`)
	m.run("topic set-replicas three 1").want(1, `^$`, `min.insync.replicas is 2.*config set topic three`)
	m.run("topic set-replicas three 2").want(0, `2 replicas instead of 3`, `acks=all will fail`)
	m.run("topic set-replicas three 4").want(1, `^$`, `the cluster has 3`)
	m.run("cluster drain 9").want(1, `^$`, `broker 9 is not registered`)
	m.run("cluster drain 1 2 3 --execute").want(1, `three-0 +its replication factor`, `cannot be moved as needed`)
	m.run("cluster balance --throttle 100Mb").want(2, `^$`, `bytes, not bits`)

	for _, c := range []struct {
		fault                faultproxy.Fault
		line, stdout, stderr string
	}{
		{faultproxy.Fault{Key: kmsg.DescribeLogDirs, Broker: 2}, "cluster balance", `(?s)one-\d +no replica in sync has reported its size.*\n2 +- +no sizes`, `broker 2: UNKNOWN_SERVER_ERROR`},
		{faultproxy.Fault{Key: kmsg.Metadata, Name: "one"}, "cluster balance", `BROKER`, `topic one: UNKNOWN_SERVER_ERROR`},
		{faultproxy.Fault{Key: kmsg.Metadata, Name: "one"}, "cluster unregister 2", `^$`, `its replicas are not known`},
		{faultproxy.Fault{Key: kmsg.Metadata, Name: "one"}, "cluster brokers", `\n3 .* v4.4 `, `topic one: UNKNOWN_SERVER_ERROR`},
		{faultproxy.Fault{Key: kmsg.Metadata, Name: "one"}, "topic list", `\nthree `, `topic one: UNKNOWN_SERVER_ERROR`},
		{faultproxy.Fault{Key: kmsg.ListOffsets, Partitions: []int32{1}}, "topic describe one", `\n1 +\d +\d +\d +- +-\n2 .* 0\n`, `1: UNKNOWN_SERVER_ERROR`},
		{faultproxy.Fault{Key: kmsg.ListPartitionReassignments}, "cluster moves", `^$`, `list the moves: UNKNOWN_SERVER_ERROR`},
		{faultproxy.Fault{Key: kmsg.DescribeQuorum}, "cluster wait", `^$`, `UNKNOWN_SERVER_ERROR`},
		{faultproxy.Fault{Key: kmsg.IncrementalAlterConfigs, Name: "one"}, "topic set-replicas one 2 --execute", `Stopped after 0 moves`, `set the throttles: .* one: UNKNOWN_SERVER_ERROR`},
		{faultproxy.Fault{Key: kmsg.AlterPartitionAssignments, Partitions: []int32{1}}, "topic set-replicas one 2 --execute", `Stopped after 2 moves`, `move one-1: UNKNOWN_SERVER_ERROR`},
	} {
		c.fault.Error = kerr.UnknownServerError
		m.proxy.Inject(c.fault)
		m.run(c.line).want(1, c.stdout, c.stderr)
		m.proxy.Reset()
	}
	m.awaitMoving("[]")
	m.run("cluster moves --clear-throttles").want(0, `No partition is moving`, `^$`)
	m.wantThrottles(`^$`)

	dropped := m.proxy.Inject(faultproxy.Fault{Key: kmsg.AlterPartitionAssignments, Times: 1, Drop: true})
	m.run("topic set-replicas one 3 --execute").want(0, `Finished 3 moves`, "")
	if dropped.Hits() != 1 {
		t.Error("no request was dropped")
	}
	for _, id := range m.IDs() {
		runProgram(t, nil, nil, "quorum", "-b", m.Addresses(id).Controller).want(0, `\d +leader `, `^$`)
	}
	m.run("cluster unregister 3 --force --execute").want(0, `^broker 3 is no longer registered\n$`, "")
}

// Otherwise a plan could give the only replica of a partition to a broker that a drain has called empty.
func TestPlanSparesABrokerThatIsCordonedMeanwhile(t *testing.T) {
	t.Parallel()
	m := startMoveTest(t, rig.Options{Nodes: 3})
	m.createLarge("a", 1)
	m.createLarge("b", 1)
	drain := m.start("cluster drain 1 --execute --throttle 1KB --moves-per-broker 1")
	m.awaitMoving("[a-0]")
	m.run("logdir cordon --broker 3").want(0, "", "")
	m.await("the cordon", func(ctx context.Context) error {
		if out := m.run("logdir list").stdout; strings.Count(out, "cordoned") < 2 {
			return fmt.Errorf("the directories are %s", out)
		}
		return nil
	})
	m.await("the end of the drain", func(context.Context) error {
		if m.run("cluster moves --throttle 1GB"); !strings.Contains(drain.Stdout.String(), "is empty") {
			return fmt.Errorf("the drain has printed %s%s", drain.Stdout.String(), drain.Stderr.String())
		}
		return nil
	})
	outcomeOf(drain).want(0, "b-0 is skipped: broker 3 is cordoned", "")
	m.wantReplicas("b", `^\[2\]$`)
}
