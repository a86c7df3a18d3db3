package doctor

import (
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tests/rig/streamsmember"
)

func streamsGroups(p *examined) {
	p.start(gregortest.ClusterOptions{Properties: map[string]string{"group.streams.initial.rebalance.delay.ms": "0", "group.streams.assignment.interval.ms": "0",
		"group.streams.num.warmup.replicas": "0"}})
	join := func(id string) {
		leave, err := streamsmember.Member{Group: "app", ID: id, Topology: streamsmember.Counter("app", "in")}.Start(p.c.Addr(1))
		p.must(err)
		p.Cleanup(func() { p.must(leave()) })
	}
	var size atomic.Int64
	size.Store(2e9)
	proxy := faultproxy.Start(p, p.address)
	p.address = proxy.Addr(1)
	proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeLogDirs, Change: func(_ kmsg.Request, resp kmsg.Response) {
		for _, t := range resp.(*kmsg.DescribeLogDirsResponse).Dirs[0].Topics {
			t.Partitions[0].Size = size.Load()
		}
	}})

	join("a")
	p.has(`streams group app: .*the source topic in is missing. Run 'gregor topic create in'`, StreamsNotReady)
	_, err := kadm.NewClient(p.cl).CreateTopic(p.ctx, 2, 1, nil, "in")
	p.must(err)
	p.must(streamsmember.Await(p.cl, "app", streamsmember.Runs(1)))
	p.has("") // one process cannot have standbys
	join("b")
	p.has(`up to 2 GB of changelogs are read. Run 'gregor config set group app streams.num.standby.replicas=1'`, StreamsNoStandbys)
	size.Store(largeStateBytes - 1)
	p.has("")
	size.Store(largeStateBytes)
	p.has("", StreamsNoStandbys)
	p.run(ConfigCommand, "set group app streams.num.standby.replicas=0")
	p.has("")

	proxy.Inject(faultproxy.Fault{Key: kmsg.StreamsGroupDescribe, Name: "app", Error: kerr.GroupAuthorizationFailed})
	if r := p.examine(); !slices.Equal(r.Forbidden, []string{streamsCheck}) {
		p.Errorf("%+v", r)
	}
}
