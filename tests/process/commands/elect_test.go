package commands

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

// awaitOutput runs a line until its standard output has a text n times.
func (p *proxied) awaitOutput(line, text string, n int) {
	p.t.Helper()
	rig.Until(p.t, line+" prints "+text, func() bool { return strings.Count(p.run(line).stdout, text) == n })
}

func TestPreferredLeadersAreElected(t *testing.T) {
	t.Parallel()
	const wide = 1100 // more than one request takes
	p := startProxied(t, rig.Options{Nodes: 3, Controllers: 1, Properties: map[string]string{"auto.leader.rebalance.enable": "false"}})
	p.CreateTopic("t", nil, []int32{2, 1}, []int32{1, 2}, []int32{2, 3}, []int32{2, 1})
	p.CreateTopic("wide", nil, slices.Repeat([][]int32{{2, 1}}, wide)...)
	p.run("cluster elect-leaders --execute").want(0, `^No election is needed`, `^$`)
	p.Stop(2)
	p.awaitOutput("cluster elect-leaders t", "impossible", 3)
	p.run("cluster elect-leaders t --execute").want(1, `\nt +0 +2,1 +1 +- +- +impossible\n`, `^gregor: .*preferred replica of 3 partitions is not in sync; start .*: 2\n$`)
	p.Restart(2)
	p.awaitOutput("cluster elect-leaders", "  possible", wide+3)

	p.run("cluster elect-leaders t absent --execute").want(1, `^$`, `topic absent: .*does not exist`)
	p.run("cluster elect-leaders t --partition 0,4 --execute").want(1, `^$`, `topic t has no partition 4`)
	p.run("cluster elect-leaders --partition 0").want(2, `^$`, `need a topic`)
	p.run("cluster elect-leaders t --partition 0,1").want(0, `RESULT\nt +0 +2,1 +1 +2 +- +possible\n\nNothing was changed`, `^$`)
	p.run("cluster elect-leaders t --partition 0 --execute -o json").want(0,
		`^\{"topic":"t","partition":0,"leader":1,"replicas":\[2,1\],"candidates":\[2\],"elected":2,"result":"elected"\}\n$`, `^Cluster `)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.ElectLeaders, Partitions: []int32{2}, Error: kerr.PreferredLeaderNotAvailable})
	p.run("cluster elect-leaders t --partition 2,3 --execute").want(1, `\nt +2 .* failed\nt +3 .* elected\n$`, `t-2: PREFERRED_LEADER_NOT_AVAILABLE`)
	p.proxy.Reset()
	if got := strings.Count(p.run("cluster elect-leaders wide --execute").want(0, ``, ``).stdout, " elected\n"); got != wide {
		t.Errorf("%d leaders are elected", got)
	}
	rig.AwaitLeaders(t, rig.Context(t), kadm.NewClient(p.direct()), "wide", 2)
}

func TestUncleanElectionWarnsAndNeedsExecute(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 3, Controllers: 1, Properties: map[string]string{"min.insync.replicas": "1"}})
	p.CreateTopic("t", nil, []int32{2, 3}, []int32{1, 2})
	p.CreateTopic("solo", nil, []int32{2})
	cl := p.direct(toNamedPartition)
	writeValues(t, cl, "t", 0, "kept")
	p.run("cluster elect-leaders t --unclean --execute").want(0, `^No election is needed`, `^$`)
	p.Stop(3)
	writeValues(t, cl, "t", 0, "lost")
	p.Stop(2)
	p.Restart(3)
	p.awaitOutput("cluster elect-leaders t --unclean", "  possible", 1)

	const warning = `warning: an unclean election loses the records`
	p.run("cluster elect-leaders --unclean --execute").want(2, `^$`, `need a topic`)
	p.run("cluster elect-leaders t --execute").want(1, `impossible`, `not in sync`)
	p.run("cluster elect-leaders t --unclean --partition 0").want(0, `\nt +0 +2,3 +- +3 +- +possible\n\nNothing was changed`, warning)
	p.run("cluster elect-leaders t solo --unclean --execute").want(1, `RESULT\nsolo +0 +2 +- +- +- +impossible\nt +0 +2,3 +- +3 +3 +elected\n$`,
		`(?s)`+warning+`.*no replica of 1 partition runs; start .*: 2\n$`)
	p.run("consume t --partition 0").want(0, `^kept\n$`, ``)
}
