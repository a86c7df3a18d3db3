package integration

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestRefusingProxyFencesNobody: all connections between the controller and two brokers go through proxies, which
// are down for a moment. Then both brokers are killed at once, and need not wait for their sessions to end.
func TestRefusingProxyFencesNobody(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ports, err := rig.Gregor(t).On().FreePorts(3)
		if err != nil {
			t.Fatal(err)
		}
		address := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
		common := map[string]string{"broker.session.timeout.ms": "600000", "broker.heartbeat.interval.ms": "100"}
		with := func(key, value string) map[string]string {
			m := maps.Clone(common)
			m[key] = value
			return m
		}
		w := &rig.Ward{T: t, Brokers: map[int32]*node.Server{}}
		w.Controller = rig.NewNode(t, node.Place{ID: 100, Roles: "controller"}, with("listeners", "CONTROLLER://"+address(0)))
		proxies := []*loopback.Relay{rig.StartRelay(t, w.Controller.Controller(), address(0))}
		rig.Must(w.T, w.Controller.Start())
		for id := 1; id <= 2; id++ {
			b := rig.StartAt(t, node.Place{ID: id, Roles: "broker", Controller: w.Controller}, with("advertised.listeners", "PLAINTEXT://"+address(id)))
			p := rig.StartRelay(t, address(id), b.Addr())
			rig.Until(t, "the probes of the controller and the other broker", func() bool { return p.Made() >= id })
			w.Brokers[int32(id)], proxies = b, append(proxies, p)
		}
		for _, p := range proxies {
			p.Listener.Close()
		}
		for _, p := range proxies {
			p.Close()
		}
		time.Sleep(300 * time.Millisecond) // the length of the outage
		for i, p := range proxies {
			proxies[i] = rig.StartRelay(t, p.Addr(), p.Target)
		}
		w.Create("t", 1, "1", 1, 2)
		if lines := logged(w.Controller, "Fencing"); len(lines) > 0 {
			t.Fatalf("%q", lines)
		}

		rig.Until(t, "new heartbeat connections", func() bool { return proxies[0].Made() >= 5 })
		proxies[1].Close()
		proxies[2].Close()
		for _, b := range w.Brokers {
			rig.Must(w.T, b.Kill())
		}
		for _, b := range w.Brokers {
			rig.Must(w.T, b.Start())
		}
	})
}

func TestFastFencingCanBeTurnedOff(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		w := rig.NewWard(t, map[string]string{"gregor.fast.fencing.enable": "false", "broker.session.timeout.ms": "1500", "broker.heartbeat.interval.ms": "100"}, nil)
		w.Create("t", 1, "1", 1)
		rig.Must(w.T, w.Brokers[1].Kill())
		awaitControllerLine(w, "Fencing a broker, because its session has expired")
	})
}
