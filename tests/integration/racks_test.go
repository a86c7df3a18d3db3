//go:build synctests

package integration

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/setup"
)

const survivesThreeRacks = `The cluster survives the loss of any one of the 3 racks \(a, b, c\)\.`

// rackCluster is a cluster with split roles whose nodes have racks.
type rackCluster struct {
	*rig.Rig
	nodes      map[string][]int // by rack
	controller int              // the first one
}

// startInRacks starts a node for each letter, which is its rack. A dash means no rack.
func startInRacks(t *testing.T, brokers, controllers string, topics ...rig.Topic) rackCluster {
	c := rackCluster{nodes: map[string][]int{}, controller: len(brokers) + 1}
	o := rig.Options{Nodes: len(brokers), Controllers: len(controllers), Topics: topics, NodeProperties: map[int]map[string]string{},
		Properties: map[string]string{"min.insync.replicas": "2", "default.replication.factor": "3",
			"gregor.failure.timeout.ms": "2000", "gregor.http.listener": "127.0.0.1:0"}}
	for i, rack := range strings.Split(brokers+controllers, "") {
		id := 1 + i
		if rack != "-" {
			c.nodes[rack] = append(c.nodes[rack], id)
			o.NodeProperties[id] = map[string]string{"broker.rack": rack}
		}
	}
	c.Rig = rig.Start(t, o)
	return c
}

func (c rackCluster) connection() dial.Connection {
	return dial.Connection{Brokers: c.Addrs(), Dialer: &conn.Dialer{Timeout: dial.Timeout, Connect: c.Dial}}
}

// says repeats a command until its output matches. The output ends with the line "ok", or with "failed: " and the error.
func (c rackCluster) says(pattern string, command func() *cobra.Command, args string) (out string) {
	c.T.Helper()
	c.Await(func() (err error) {
		if out, err = rig.CommandWith(c.T, c.connection(), command(), strings.Fields(args)...); err != nil {
			out += "failed: " + err.Error()
		} else {
			out += "ok"
		}
		if regexp.MustCompile(pattern).MatchString(out) {
			return nil
		}
		time.Sleep(2 * time.Second)
		return fmt.Errorf("%s %s: want %s in:\n%s", command().Name(), args, pattern, out)
	})
	return out
}

func (c rackCluster) awaitAtRisk(rack, cause string, partitions int) {
	c.T.Helper()
	line := fmt.Sprintf("gregor_rack_loss_partitions{cause=%q,rack=%q} %d\n", cause, rack, partitions)
	c.Until(line, func() bool {
		page, err := c.Metrics(c.controller)
		c.Must(err)
		return strings.Contains(page, line)
	})
}

func TestRackAtRiskIsFoundAndRepaired(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startInRacks(t, "aaabbcc", "abc")
		c.CreateTopic("t", nil, []int32{1, 2, 3}, []int32{1, 2, 4}, []int32{1, 4, 6})
		c.says(`^rack a: .* 2 partitions \(t\).* reads would stop in 1.*\[rack-at-risk\]\n.*needs rack a.\nfailed`, cli.DoctorCommand, "")
		c.awaitAtRisk("a", "placement", 2)
		c.says(`(?s)apart from 1 accepted finding.*ok$`, cli.DoctorCommand, "--accept rack-at-risk:t")
		c.says(`(?s)most similar state is rack-at-risk.*failed`, cli.DoctorCommand, "--accept rack-at-rsk")
		c.says(`warning: rack a: .*\nIn sync.*\nok`, cli.ClusterCommand, "wait")
		c.says(`failed: .*do not stop rack a`, cli.ClusterCommand, "wait --rack a")
		c.says(`Rack b may stop: 2 brokers \(4, 5\) and 1 controller.*\nok`, cli.ClusterCommand, "wait --rack b")
		c.says(`ok$`, cli.ClusterCommand, "balance --execute")
		c.says(survivesThreeRacks+`\nok`, cli.DoctorCommand, "")
		c.awaitAtRisk("a", "placement", 0)

		c.says(`(?s)uncordon --rack c.*Brokers 6, 7 are empty.*ok$`, cli.ClusterCommand, "drain --rack c --execute")
		c.says(`(?s)Note: .* are cordoned.*--rack c.*can stop writes.*ok$`, cli.DoctorCommand, "")
		c.says(`ok$`, cli.LogDirCommand, "uncordon --rack c")
		c.says(`rack-at-risk`, cli.DoctorCommand, "")
		c.says(`ok$`, cli.ConfigCommand, "set broker gregor.balance.auto.enable=true gregor.balance.auto.interval.ms=1000")
		c.says(survivesThreeRacks+`\nok`, cli.DoctorCommand, "")

		for _, args := range []string{"wait --rack d", "drain --rack d --execute"} {
			c.says(`failed: .*the racks are a, b, c`, cli.ClusterCommand, args)
		}
		c.says(`failed: .*name a rack`, cli.ClusterCommand, "wait --rack=")
		c.says(`failed: .*only one rack`, cli.ClusterCommand, "wait --rack a --rack b")
		c.says(`failed: .*either brokers or a rack`, cli.ClusterCommand, "drain 1 --rack a")
	})
}

func TestRackLayoutsThatAreAChoiceAreNoFinding(t *testing.T) {
	for layout, last := range map[string]string{
		"--- -":    "are in sync",
		"aaa a":    "are in sync",
		"aabb aab": "read the notes.*\n.*needs racks a, b",
		"abcd abc": "except for the topics with one replica",
		"abc ---":  "the quorum was not checked.*",
		"abc a":    "read the notes.*\n.*needs rack a",
	} {
		t.Run(layout, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				brokers, controllers, _ := strings.Cut(layout, " ")
				c := startInRacks(t, brokers, controllers, rig.Topic{Name: "t", Partitions: 8, Replicas: 3},
					rig.Topic{Name: "cache", Replicas: 1, Configs: map[string]string{"min.insync.replicas": "1"}})
				c.says(last+`\.\nok$`, cli.DoctorCommand, "")
			})
		})
	}
}

func TestRackOutageIsOneFinding(t *testing.T) {
	const effects = `\n(  .*\n)*failed: something is wrong`
	cut := func(c rackCluster, some, others []int) {
		for _, a := range some {
			for _, b := range others {
				c.Must(c.Cut(a, b))
			}
		}
	}
	for name, test := range map[string]struct {
		fault func(rackCluster)
		want  string
	}{
		"down": {func(c rackCluster) { c.Kill(c.nodes["a"]...) }, `rack a: its 3 brokers \(1, 2, 3\) are down.*\[rack-down\]`},
		"isolated": {func(c rackCluster) { cut(c, c.nodes["a"], slices.Concat(c.nodes["b"], c.nodes["c"])) },
			`rack a: .*cannot reach the active controller in rack [bc].*\[rack-cut\]`},
		"a and b": {func(c rackCluster) { cut(c, c.nodes["a"], c.nodes["b"]) }, `rack [ab]: .* rack [ab]\..*\[rack-cut\]`},
		"b and c": {func(c rackCluster) { cut(c, c.nodes["b"], c.nodes["c"]) }, `rack [bc]: .* rack [bc]\..*\[rack-cut\]`},
		"a and c": {func(c rackCluster) { cut(c, c.nodes["a"], c.nodes["c"]) }, `rack [ac]: .* rack [ac]\..*\[rack-cut\]`},
		"only brokers": {func(c rackCluster) { cut(c, []int{4, 5, 6}, []int{1, 2, 3, 7, 8, 9}) },
			`rack b: .* rack a and of rack c.*\[rack-cut\]`},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startInRacks(t, "aaabbbccc", "abc", rig.Topic{Name: "t", Partitions: 18, Replicas: 3})
				test.fault(c)
				time.Sleep(15 * time.Second)
				c.says(`^(Not checked.*\n)*`+test.want+effects, cli.DoctorCommand, "")
				c.says(`"state": ?"broker-(fenced|impaired)",\s*"partOf": ?"rack `, cli.DoctorCommand, "-o json")
				_, causes, _ := strings.Cut(c.says(`failed: .*not in sync`, cli.ClusterCommand, "wait --rack c --timeout 12s"), "failed")
				if strings.Count(causes, "\n") > 4 {
					t.Errorf("too many lines: %s", causes)
				}
			})
		})
	}
}

// The quorum notices a dead voter only after some seconds. Internal topics also get replicas on fenced brokers.
func TestRackVerdictRightAfterAFailure(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startInRacks(t, "abc", "abc")
		c.says(survivesThreeRacks, cli.DoctorCommand, "")
		c.Kill(c.controller + 2)
		if out := c.says("rack", cli.DoctorCommand, ""); !strings.Contains(out, "racks a, b: ") || strings.Contains(out, "survive") {
			t.Error(out)
		}
		c.Kill(3)
		if out := c.says("broker-fenced", cli.DoctorCommand, ""); strings.Contains(out, string(doctor.NoOffsetsTopic)) {
			t.Error(out)
		}
		c.Await(func() error { return c.Admin.FindGroupCoordinators(c.Ctx, "first").Error() })
	})
}

func TestRackVerdictNeedsTheLinksBetweenVoters(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startInRacks(t, "abc", "abc")
		for i := range 3 {
			c.says(survivesThreeRacks, cli.DoctorCommand, "")
			c.Must(c.Cut(c.controller+i, c.controller+(i+1)%3))
			if out := c.says("failed", cli.DoctorCommand, ""); strings.Contains(out, "survive") {
				t.Error(out)
			}
			c.Must(c.Heal())
		}
	})
}

func TestRackOfAllBootstrapServers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := setup.Request{Combined: strings.Fields("a1 a2 a3 b1 b2 c1"), Racks: map[string]string{}}
		for _, host := range r.Combined {
			r.Racks[host] = host[:1]
		}
		if got := rig.Init(t, r).Connection("admin/" + setup.JavaFile).Brokers; fmt.Sprint(got) != "[a1:9092 b1:9092 c1:9092]" {
			t.Error("init has chosen", got)
		}
		c := startInRacks(t, "aabc", "abc")
		notes := doctor.Examine(c.Ctx, c.connection().Dialer, c.Addrs()[:2], func(int) {}).Notes
		if !strings.Contains(fmt.Sprint(notes), "all its brokers are in rack a") {
			t.Error(notes)
		}
	})
}

// The cluster has the files of gregor init, and a producer writes all the time.
func TestRackRollLosesNothing(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		hosts, racks := rig.Hosts(t, 9), []string{"a", "b", "c"}
		r := setup.Request{Controllers: hosts[:3], Brokers: hosts[3:], Racks: map[string]string{}}
		for i, host := range hosts {
			r.Racks[host] = racks[i%3]
		}
		p := rig.Init(t, r)
		p.Start()
		p.AwaitOutput("orders", cli.TopicCommand, "create", "orders", "--partitions", "6")
		p.AwaitOutput("audit", cli.TopicCommand, "list")
		p.AwaitOutput("", cli.ClusterCommand, "balance", "--execute")
		p.AwaitOutput(survivesThreeRacks, cli.DoctorCommand)
		cl, err := p.Connection("admin/"+setup.JavaFile).Open(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
			kgo.MetadataMinAge(100*time.Millisecond), kgo.ConsumeTopics("orders"))
		rig.Must(t, err)
		defer cl.Close()
		var written atomic.Int64
		writing, stop := context.WithCancel(t.Context())
		defer stop()
		result := make(chan error, 1)
		go func() {
			var err error
			for ; err == nil && writing.Err() == nil; time.Sleep(50 * time.Millisecond) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				err = cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: fmt.Append(nil, written.Add(1))}).FirstErr()
				cancel()
			}
			result <- err
		}()
		for _, rack := range racks {
			_, err := p.Admin(cli.ClusterCommand(), "wait", "--rack", rack)
			rig.Must(t, err)
			nodes := slices.DeleteFunc(slices.Clone(p.Nodes), func(n setup.Node) bool { return n.Rack != rack })
			for _, n := range nodes {
				p.Programs[n.ID].Send(syscall.SIGTERM)
			}
			for _, n := range nodes {
				p.Programs[n.ID].AwaitExit(0)
			}
			goal := written.Load() + 12
			rig.Until(t, "each partition takes records without the rack", func() bool { return written.Load() > goal || len(result) > 0 })
			p.Start()
		}
		stop()
		rig.Must(t, <-result)
		for read, ctx := map[string]bool{}, rig.Context(t); len(read) < int(written.Load()); rig.Must(t, ctx.Err()) {
			for _, record := range cl.PollFetches(ctx).Records() {
				if read[string(record.Value)] {
					t.Fatalf("record %s is stored twice", record.Value)
				}
				read[string(record.Value)] = true
			}
		}
		p.AwaitOutput(survivesThreeRacks, cli.DoctorCommand)
	})
}

// distantConn counts the bytes that a client reads, and delays its requests.
type distantConn struct {
	net.Conn
	read  *atomic.Int64
	delay time.Duration
}

func (c distantConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.read.Add(int64(n))
	return n, err
}

func (c distantConn) Write(p []byte) (int, error) {
	time.Sleep(c.delay)
	return c.Conn.Write(p)
}

func (c rackCluster) distantConnection(read *atomic.Int64, delay time.Duration) dial.Connection {
	distant := c.connection()
	distant.Dialer.Connect = func(ctx context.Context, address string) (net.Conn, error) {
		nc, err := c.Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return distantConn{nc, read, delay}, nil
	}
	return distant
}

func TestDoctorAndConsoleGrowLinearly(t *testing.T) {
	const delay, growth = 20 * time.Millisecond, 4
	type cost struct{ doctorBytes, roundTrips, consoleBytes int64 }
	measure := func(t *testing.T, perRack int) (found cost) {
		c := startInRacks(t, strings.Repeat("abc", perRack), "abc", rig.Topic{Name: "t", Partitions: 60 * perRack, Replicas: 3})
		defer c.Close()
		var read atomic.Int64
		distant, began := c.distantConnection(&read, delay), time.Now()
		if r := doctor.Examine(c.Ctx, distant.Dialer, distant.Brokers, func(int) {}); len(r.Findings) > 0 || !r.IsComplete() {
			t.Fatal(r, r.Failed, r.Skipped)
		}
		found.doctorBytes, found.roundTrips = read.Load(), int64(time.Since(began)/delay)
		m, err := health.Open(distant, new(health.Known))
		c.Must(err)
		defer m.Close()
		defer m.Watch()()
		read.Store(0)
		time.Sleep(1500 * time.Millisecond) // one more check
		found.consoleBytes = read.Load()
		c.Kill(c.controller, c.controller+1, c.controller+2, 5)
		c.Until("the console notices the failures", func() bool { return m.State().NoController && m.State().IsSilent(5) })
		return found
	}
	rig.Run(t, func(t *testing.T) {
		small, large := measure(t, 3), measure(t, 3*growth)
		t.Logf("%+v, %+v", small, large)
		doctorIsLinear := large.doctorBytes <= growth*small.doctorBytes && large.roundTrips <= small.roundTrips+5
		if !doctorIsLinear || large.consoleBytes > 2*growth*small.consoleBytes { // half of the square
			t.Errorf("the cost grows faster than the cluster")
		}
	})
}

func TestDoctorBlamesNobodyForItsTimeLimit(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startInRacks(t, "aabbcc", "abc", rig.Topic{Name: "t", Replicas: 3})
		distant := c.distantConnection(new(atomic.Int64), 10*time.Millisecond)
		for limit := 5 * time.Millisecond; ; limit += 20 * time.Millisecond {
			out, err := rig.CommandWith(t, distant, cli.DoctorCommand(), "--timeout", limit.String())
			if err == nil && limit > 100*time.Millisecond {
				return
			}
			if !strings.Contains(fmt.Sprint(err), "raise --timeout") || strings.Contains(out, "[") {
				t.Fatalf("with %v: %v\n%s", limit, err, out)
			}
		}
	})
}

func TestANewClusterPassesDoctorWhicheverRacksStartFirst(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 4)})
		for i, rack := range []string{"a", "a", "b", "c"} {
			p.Edit(1+i, "broker.rack="+rack)
		}
		for _, id := range []int{101, 1, 2, 3} {
			p.Launch(id).AwaitOutput("Kafka Server started")
		}
		p.AwaitOutput("audit", cli.TopicCommand, "list")
		p.Launch(4).AwaitOutput("Kafka Server started")
		p.AwaitOutput(`(?s)Note: rack a: .*\(audit\).*Nothing is wrong.*This leaves out audit`, cli.DoctorCommand)
	})
}
