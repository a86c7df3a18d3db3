package commands

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tools/admin/moves"
)

// startProxiedMover is start through the proxy. Nobody reads the command's standard output.
func (m *moveTest) startProxiedMover(line string) *rig.Program {
	m.t.Helper()
	closed, stdout, err := os.Pipe()
	m.Must(err)
	closed.Close()
	defer stdout.Close()
	cmd := programCommand(m.t, nil, m.words(line)...)
	cmd.Stdout = stdout
	return rig.LaunchCommand(m.t, cmd)
}

func TestMovesThatACommandLeaves(t *testing.T) {
	t.Parallel()
	m := startMoveTest(t, rig.Options{Nodes: 4, Controllers: 1})
	m.createLarge("a", 3, 1)
	unchanged := func() {
		t.Helper()
		m.wantReplicas("a", `^\[3 1\]$`)
		m.wantThrottles(`^$`)
	}
	m.run("cluster drain 1 2 3 --execute").want(1, `Nothing was changed.\n$`,
		`(?s)such as a-0: its replication factor.*1 move nevertheless, add --partial`)
	unchanged()
	if out := m.run("logdir list").want(0, "", "").stdout; strings.Contains(out, "cordoned") {
		t.Errorf("a refused drain has cordoned a broker:\n%s", out)
	}

	m.proxy.Inject(faultproxy.Fault{Key: kmsg.Metadata, Change: func(_ kmsg.Request, resp kmsg.Response) { resp.(*kmsg.MetadataResponse).Topics = nil }})
	m.run("cluster drain 3 --execute").want(1, "", `broker 3 has 1 log of topics that the cluster does not list`)
	m.proxy.Reset()

	// The brokers still show a replica that a cancelled move was adding.
	m.proxy.Inject(faultproxy.Fault{Key: kmsg.Metadata, Change: func(_ kmsg.Request, resp kmsg.Response) {
		for _, topic := range resp.(*kmsg.MetadataResponse).Topics {
			for i := range topic.Partitions {
				topic.Partitions[i].Replicas, topic.Partitions[i].ISR = []int32{3, 1, 2}, []int32{3, 1, 2}
			}
		}
	}})
	m.run("cluster drain 3 --execute").want(1, `a-0 is skipped: something else has changed its replicas`, `moves are still needed`)
	m.proxy.Reset()
	unchanged()

	const slowly = "cluster drain 3 --execute --throttle 1KB"
	r := m.startProxiedMover(slowly)
	m.awaitMoving("[a-0]")
	r.Send(syscall.SIGHUP)
	outcomeOf(r).want(1, "", `interrupted; repeat`)
	unchanged()

	r = m.startProxiedMover(slowly)
	m.awaitMoving("[a-0]")
	m.proxy.Inject(faultproxy.Fault{Key: kmsg.AlterPartitionAssignments, Drop: true})
	r.Send(syscall.SIGINT)
	r.AwaitIn(&r.Stderr, "cleaning up moves and throttles, for at most 30s")
	r.Kill()
	outcomeOf(r)
	outcomeOf(m.start("cluster moves")).want(0, `\na-0 +3,1 +[24],1 `, "")
	outcomeOf(m.start("cluster moves --cancel")).want(0, `\na-0 +3,1 +[24],1 .*cancelled\n`, "")
	m.proxy.Reset()
	unchanged()

	r = m.start(slowly)
	m.awaitMoving("[a-0]")
	r.Kill()
	outcomeOf(r)
	target := int(m.state().Moving[moves.Key{Topic: "a"}].Adding[0])
	m.Kill(target)
	m.settle()
	outcomeOf(m.start(fmt.Sprint("cluster unregister ", target))).want(1, `^$`, `--execute', or add --force`)
	outcomeOf(m.start(fmt.Sprint("cluster drain --execute ", target))).want(0, `(?s)a-0: the move is cancelled.* is empty. To remove it, run`, `first cancels 1 move`)
	outcomeOf(m.start(fmt.Sprint("cluster unregister ", target))).want(0, `no longer registered`, "")
	m.Restart(target)
	unchanged()

	outcomeOf(m.start("cluster drain 1 2 3 --execute --partial")).want(1, `Stopped after 1 move `, `cannot be moved as needed`)
	m.wantReplicas("a", `^\[4 1\]$`)
}

func TestCommandsAndTheAutomaticBalancer(t *testing.T) {
	t.Parallel()
	m := startMoveTest(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{"gregor.balance.auto.interval.ms": "50", "gregor.balance.auto.rate": "1000"}})
	m.createLarge("a", 1)
	m.run("config set broker 2 "+moves.FollowerRate+"=900000373").want(0, "", "")
	m.settle()
	m.run("cluster moves").want(0, "No partition is moving", `a command has throttled 1 broker \(2\)`)
	m.run("logdir cordon --broker 1").want(0, "", "")
	m.run("config set broker gregor.balance.auto.enable=true").want(0, "", "")
	m.awaitMoving("[a-0]")
	m.wantThrottles(`^(\d \w+.rate=1997\n){4}a `)
	m.run("cluster moves --throttle 2KB").want(1, "a-0", `config set broker gregor.balance.auto.rate=2000`)
	m.run("cluster moves --cancel").want(0, "cancelled", `the automatic balancer has started 1 cancelled move, and will plan again`)
}

func TestWaitNamesABrokerThatHangs(t *testing.T) {
	t.Parallel()
	m := startMoveTest(t, rig.Options{Nodes: 2, Controllers: 1})
	m.run("cluster wait --timeout 0").want(2, `^$`, `^gregor: --timeout must be more than 0`)
	ctx, resume := context.WithCancel(t.Context())
	defer resume()
	m.proxy.Inject(faultproxy.Fault{Key: kmsg.Metadata, Broker: 2, Change: func(kmsg.Request, kmsg.Response) { <-ctx.Done() }})
	r := rig.LaunchCommand(t, programCommand(t, nil, m.words("cluster wait")...))
	r.AwaitIn(&r.Stderr, "broker 2 does not answer")
	resume()
	outcomeOf(r).want(0, `^In sync: 2 brokers`, "")
}
