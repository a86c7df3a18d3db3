package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

const (
	// brokersWindow is the time over which the load of a cluster is measured.
	brokersWindow = 10 * time.Second
	// shortTimers is the line of gregor init that makes a broker send four heartbeats a second.
	shortTimers = "gregor.failure.timeout.ms=2000"
)

func zoneOf(broker int) string { return fmt.Sprint("zone", broker%3) }

// ofManyBrokers has no rounds of Apache Kafka, whose brokers report no links.
func ofManyBrokers() (all []measurement) {
	for _, n := range []int{20, 60, 300} {
		for _, state := range []string{"healthy", "cut"} {
			name := fmt.Sprintf("brokers-%d-%s", n, state)
			all = append(all, measurement{name: name, run: controllerLoad(n, state == "cut"), kafka: noRound, rows: []row{
				shows("cpu_pct", fmt.Sprintf("%d mock brokers, %s: the controller's CPU, of one core", n, state), "%"),
				shows("loop_pct", "… its loop is busy", "%", atMost(25)),
				shows("heartbeats", "… heartbeats", "1/s"),
			}})
		}
	}
	return append(all, measurement{name: "brokers-real", run: thirtyBrokers, kafka: noRound, rows: []row{
		shows("cpu_pct", "30 idle brokers, 300 partitions: the active controller's CPU, of one core", "%"),
		shows("rss_mib", "… its memory", "MiB"),
		shows("broker_cpu_pct", "… a broker's CPU, of one core", "%"),
		shows("broker_rss_mib", "… a broker's memory", "MiB"),
	}})
}

// controllerLoad runs one controller with mock brokers in three zones. In a cut, each broker of two zones reports the
// whole other zone as unreachable. The measured time includes the beginning of the cut.
func controllerLoad(brokers int, cut bool) func(*bench, node.Software) (figures, error) {
	return func(_ *bench, sw node.Software) (figures, error) {
		limited, stop := context.WithTimeout(context.Background(), clusterLimit)
		defer stop()
		ctx, fail := context.WithCancelCause(limited)
		defer fail(nil)
		var nodes node.Cluster
		_, err := nodes.Format(node.Controllers(1, false), nil, withHTTP(sw))
		defer nodes.Close()
		if err != nil {
			return nil, err
		}
		if err := nodes[0].Start(shortTimers); err != nil {
			return nil, err
		}
		mocks, err := startMocks(ctx, fail, nodes[0], brokers)
		if err != nil {
			return nil, err
		}
		wantImpaired := 0
		if cut {
			wantImpaired = cutZones(mocks)
		}
		for _, m := range mocks {
			m.answered.Store(0)
		}
		f := figures{"cpu_pct": cpuPercents(nodes)[nodes[0]]}
		for _, m := range mocks {
			f["heartbeats"] += float64(m.answered.Load()) / brokersWindow.Seconds()
		}
		if n := int(mocks[0].impaired.Load()); n != wantImpaired {
			fail(fmt.Errorf("%d brokers are impaired, want %d: is the machine busy?", n, wantImpaired))
		}
		f["loop_pct"], err = loopPercent(nodes[0])
		return f, errors.Join(err, context.Cause(ctx))
	}
}

// startMocks returns when the brokers have been unfenced for longer than a session, after which their reports count.
func startMocks(ctx context.Context, fail func(error), ctrl *node.Server, n int) (mocks []*mockBroker, _ error) {
	if _, err := settled(ctx, []*node.Server{ctrl}); err != nil {
		return nil, err
	}
	quorum, err := ctrl.DescribeQuorum(ctx)
	if err != nil {
		return nil, err
	}
	for i := range n {
		m := &mockBroker{id: ids.NodeID(9000 + i)}
		err := m.register(ctx, ctrl.Controller())
		for errors.Is(err, kerr.NotController) && sleep.For(ctx, mockInterval) { // it leads, but is not active yet
			err = m.register(ctx, ctrl.Controller())
		}
		if err != nil {
			return nil, err
		}
		mocks = append(mocks, m)
	}
	for _, m := range mocks {
		go func() { fail(m.sendHeartbeats(ctx)) }()
		go func() { fail(m.fetchMetadata(ctx, quorum.Epoch)) }()
		time.Sleep(mockInterval / time.Duration(n))
	}
	for _, m := range mocks {
		for ctx.Err() == nil && m.answered.Load() < 10 {
			sleep.For(ctx, mockInterval)
		}
	}
	return mocks, context.Cause(ctx)
}

// cutZones returns the size of the smaller one of the two zones.
func cutZones(mocks []*mockBroker) int {
	zones := [3]map[ids.NodeID]int64{{}, {}, {}}
	for _, m := range mocks {
		zones[m.id%3][m.id] = m.epoch
	}
	for _, m := range mocks {
		if zone := m.id % 3; zone < 2 {
			m.unreachable.Store(&zones[1-zone])
		}
	}
	return min(len(zones[0]), len(zones[1]))
}

// cpuPercents measures for brokersWindow.
func cpuPercents(nodes node.Cluster) map[*node.Server]float64 {
	used := map[*node.Server]float64{}
	for _, s := range nodes {
		used[s] = cpuSeconds(s.PID())
	}
	time.Sleep(brokersWindow)
	for _, s := range nodes {
		used[s] = 100 * (cpuSeconds(s.PID()) - used[s]) / brokersWindow.Seconds()
	}
	return used
}

// loopPercent returns the share of the time since the start in which the controller's loop has worked, or has waited
// for a core meanwhile.
func loopPercent(ctrl *node.Server) (float64, error) {
	address, _ := httpPorts.Load(ctrl.Config())
	resp, err := http.Get(fmt.Sprintf("http://%s/metrics", address))
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(string(page), "\nkafka_controller_controllereventmanager_avgidleratio ")
	var idle float64
	_, err = fmt.Sscan(value, &idle)
	return 100 * (1 - idle), err
}

// thirtyBrokers runs three controllers and 30 brokers in three zones, each in a process of its own.
func thirtyBrokers(_ *bench, sw node.Software) (figures, error) {
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	sw.Ready = clusterLimit
	var nodes node.Cluster
	_, err := nodes.Format(append(node.Controllers(3, false), node.Brokers(30)...), nil, sw)
	defer nodes.Close()
	if err != nil {
		return nil, err
	}
	for _, s := range nodes {
		s.Override(shortTimers, "broker.rack="+zoneOf(s.ID()))
	}
	if err := nodes.Start(); err != nil {
		return nil, err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(nodes.Addrs()...))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 300, 3, nil, "spread"); err != nil {
		return nil, err
	}
	time.Sleep(brokersWindow / 2) // the followers connect
	active, err := settled(ctx, nodes[:3])
	if err != nil {
		return nil, err
	}
	used, brokers := cpuPercents(nodes), nodes[3:]
	f := figures{"cpu_pct": used[active], "rss_mib": rss(active.PID())}
	for _, s := range brokers {
		f["broker_cpu_pct"] += used[s] / float64(len(brokers))
		f["broker_rss_mib"] += rss(s.PID()) / float64(len(brokers))
	}
	return f, nil
}
