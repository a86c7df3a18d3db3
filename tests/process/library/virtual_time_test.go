package library

import (
	"crypto/tls"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor"
	"github.com/gregorbroker/gregor/internal/bubble"
)

// inVirtualTime runs f with three nodes that have the default timeouts.
func inVirtualTime(t *testing.T, f func(*testing.T, *gregor.Cluster)) {
	if !bubble.ClockPassesLocks {
		t.Skip("it needs -tags synctests: use make test-virtual")
	}
	synctest.Test(t, func(t *testing.T) {
		f(t, start(t, gregor.ClusterOptions{Nodes: 3, InMemory: true, InMemoryNetwork: true, Topics: orders}))
	})
}

func TestVirtualFailover(t *testing.T) {
	for name, fault := range map[string]func(c *gregor.Cluster, leader int) error{
		"kill":      func(c *gregor.Cluster, leader int) error { return c.Kill(leader) },
		"isolation": (*gregor.Cluster).Isolate,
		"hung disk": func(c *gregor.Cluster, leader int) error { return c.HangDisk(gregor.Disk{Node: leader}) },
		"mute node": func(c *gregor.Cluster, leader int) error {
			return errors.Join(c.CutOneWay(leader, leader%3+1), c.CutOneWay(leader, (leader+1)%3+1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, c *gregor.Cluster) {
				cl, first := connect(t, c.Addrs(), kgo.Dialer(c.Dial)), leader(t, c)
				produce(t, cl, 0, 10)
				must(t, fault(c, first))
				time.Sleep(2 * time.Minute)
				if leader(t, c) == first {
					t.Fatalf("node %d still leads", first)
				}
				produce(t, cl, 10, 20)
				wantRecords(t, c.Addrs(), 20, kgo.Dialer(c.Dial))
			})
		})
	}
}

func TestVirtualWriteTakesTheRoundTripsOfItsLinks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, c *gregor.Cluster) {
		cl := connect(t, c.Addrs(), kgo.Dialer(c.Dial))
		produce(t, cl, 0, 1)
		must(t, c.SetLink(leader(t, c), gregor.Clients, gregor.Link{Latency: 40 * time.Millisecond}))
		began := time.Now()
		if produce(t, cl, 1, 2); time.Since(began).Round(10*time.Millisecond) != 80*time.Millisecond {
			t.Errorf("a write took %v", time.Since(began))
		}
	})
}

func TestVirtualRetryOvertakesAStalledWrite(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, c *gregor.Cluster) {
		cl := connect(t, c.Addrs(), kgo.Dialer(c.Dial))
		produce(t, cl, 0, 1)
		must(t, c.StallConnections(leader(t, c), gregor.Clients, 5*time.Minute))
		for i := 1; i < 10; i++ {
			produce(t, cl, i, i+1)
		}
		time.Sleep(6 * time.Minute)
		produce(t, cl, 10, 11)
		wantRecords(t, c.Addrs(), 11, kgo.Dialer(c.Dial))
	})
}

func TestTLSInMemoryNeedsNoServerName(t *testing.T) {
	c := start(t, gregor.ClusterOptions{InMemory: true, InMemoryNetwork: true, TLS: true})
	nc, err := c.Dial(t.Context(), "tcp", c.Addr(1))
	must(t, err)
	defer nc.Close()
	must(t, tls.Client(nc, c.TLSConfig()).HandshakeContext(t.Context()))
}

func TestDialFromABubbleToTheOutsideIsRefused(t *testing.T) {
	c := start(t, gregor.ClusterOptions{InMemory: true, InMemoryNetwork: true})
	synctest.Test(t, func(t *testing.T) {
		_, err := c.Dial(t.Context(), "tcp", c.Addr(1))
		wantError(t, err, "in the same bubble")
	})
}

func TestNetworkInMemory(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{InMemory: true, InMemoryNetwork: true, Topics: orders, Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0"}})
	produce(t, connect(t, c.Addrs(), kgo.Dialer(c.Dial)), 0, 10)
	wantRecords(t, c.Addrs(), 10, kgo.Dialer(c.Dial))
	web := http.Client{Transport: &http.Transport{DialContext: c.Dial, DisableKeepAlives: true}}
	resp, err := web.Get("http://" + c.HTTPAddr(1) + "/readyz")
	must(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("/readyz gives %s", resp.Status)
	}
	wantError(t, c.SetLink(1, gregor.Clients, gregor.Link{Latency: -1}), "negative")
	wantError(t, c.StallConnections(1, 1, time.Second), "name two nodes")
	wantError(t, start(t, gregor.ClusterOptions{InMemory: true}).CutOneWay(1, gregor.Clients), "set InMemoryNetwork")
}

func TestBubbleRefusesAClusterOnSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if _, err := gregor.StartCluster(t.Context(), gregor.ClusterOptions{InMemory: true}); err == nil || !strings.Contains(err.Error(), "set InMemoryNetwork") {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestClustersInMemoryHaveDifferentAddresses(t *testing.T) {
	o := gregor.ClusterOptions{InMemory: true, InMemoryNetwork: true}
	a, b := start(t, o), start(t, o)
	if nc, err := a.Dial(t.Context(), "tcp", b.Addr(1)); err == nil {
		t.Errorf("%s reaches the other cluster: %v", b.Addr(1), nc.Close())
	}
}
