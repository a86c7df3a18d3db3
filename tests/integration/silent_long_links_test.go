//go:build synctests

package integration

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/tests/rig"
)

// With TLS and logins, a new connection on a long link takes longer than a heartbeat may take on an open one.
func TestSilentDeadlinesSpareLongHandshakes(t *testing.T) {
	t.Parallel()
	for _, trip := range []time.Duration{150 * time.Millisecond, 300 * time.Millisecond} {
		t.Run(trip.String(), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startFar(t, trip, rig.Options{Nodes: 3, Controllers: 1, TLS: true, Users: []rig.User{{Name: "u", Password: "secret"}},
					Properties: map[string]string{failureTimeout: "2000", "min.insync.replicas": "2"}}, kgo.SASL(rig.Scram256("u", "secret")))
				c.CreateTopic("t", nil, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
				time.Sleep(10 * time.Second)
				c.Must(c.StallConnections(1, 2, time.Hour))
				time.Sleep(10 * time.Second)
				if c.Logged("loses the leadership") > 0 {
					t.Error("a healthy broker counts as unreachable")
				}
				c.Restart(4)
				time.Sleep(15 * time.Second)
				failed := c.Logged("heartbeat to the controller failed")
				c.expectTrips("a write", c.write(0, 1, 10, 0)[0], 2)
				time.Sleep(10 * time.Second)
				if c.Logged("heartbeat to the controller failed") > failed {
					t.Error("the brokers do not reach the controller again")
				}
			})
		})
	}
}

// A check of readiness has less time than a new connection needs. So has a request of the quorum with 700 ms.
func TestConnectionSetUpOutlivesItsRequest(t *testing.T) {
	t.Parallel()
	const trip = 150 * time.Millisecond
	for _, quorumTimeout := range []string{"700", "2000"} {
		t.Run(quorumTimeout, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startFar(t, trip, rig.Options{Nodes: 2, Controllers: 3, TLS: true, Users: []rig.User{{Name: "u", Password: "secret", Super: true}},
					Topics: []rig.Topic{{Name: "t", Partitions: 2}},
					Properties: rig.WithDefaults(nil, failureTimeout, "2000", "controller.quorum.request.timeout.ms", quorumTimeout,
						"listener.name.controller.sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256",
						"listener.name.controller.scram-sha-256.sasl.jaas.config",
						`org.apache.kafka.common.security.scram.ScramLoginModule required username="u" password="secret";`),
					NodeProperties: map[int]map[string]string{6: {"sasl.mechanism.controller.protocol": "SCRAM-SHA-256"}},
				}, kgo.SASL(rig.Scram256("u", "secret")))
				withScram, err := c.AddBroker()
				c.Must(err)
				for other := 1; other < withScram; other++ {
					c.Must(c.SetLink(withScram, other, faultnet.Link{Latency: trip / 2}))
				}
				for _, id := range []int{withScram, 1, 3, 4} {
					c.Restart(id)
					c.Must(c.WaitInSync(c.Ctx))
				}
			})
		})
	}
}

// The followers of a frozen controller campaign at the same time.
func TestSilentControllerIsReplacedOverLongLinks(t *testing.T) {
	t.Parallel()
	for i := range 4 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startSilent(t, rig.Options{}, failureTimeout, "2000")
				c.eachLink(func(a, b int) error { return c.SetLink(a, b, faultnet.Link{Latency: 75 * time.Millisecond}) })
				time.Sleep(5*time.Second + time.Duration(i)*70*time.Millisecond)
				c.healthy = c.other
				c.freeze(c.active)
				began := time.Now()
				c.Await(func() error { return c.write(c.active-1, 1, 500*time.Millisecond) })
				if pause, lost := time.Since(began), c.Logged("lost the election"); pause > 6*time.Second || lost > 1 {
					t.Errorf("writes paused for %v, and %d elections were lost", pause, lost)
				}
				c.Must(c.Heal())
			})
		})
	}
}

// Five brokers are in three zones, and the two larger zones cannot reach each other.
func TestSilentLinkBetweenZones(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startFar(t, 2*time.Millisecond, rig.Options{Nodes: 5, Properties: map[string]string{failureTimeout: "2000", "min.insync.replicas": "2"}})
		c.CreateTopic("t", nil, []int32{2, 4, 1}, []int32{5, 3, 1})
		time.Sleep(5 * time.Second)
		c.Must(errors.Join(c.Cut(2, 4), c.Cut(2, 5), c.Cut(3, 4), c.Cut(3, 5)))
		if pause := c.write(0, 1, 10, 0)[0] + c.write(1, 1, 10, 0)[0]; pause > 3*time.Second {
			t.Errorf("writes paused for %v", pause)
		}
		c.Must(c.Heal())
	})
}

// A broker that runs most of the time, but loses its session again and again, must not delay the writes each time.
func TestSilentAgainAndAgain(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSilent(t, rig.Options{}, failureTimeout, "2000")
		c.load()() // creates the topics of the coordinators
		clear(c.last)
		for range 3 {
			c.stall(c.victim, 3*time.Second, 8*time.Second)
		}
		elections, stop := c.elections(), c.load()
		for range 2 {
			c.stall(c.victim, 3*time.Second, 8*time.Second)
		}
		c.expectPauses(time.Second)
		if stop(); c.elections() > elections {
			t.Error("the broker has led again")
		}
		c.awaitReturn()
	})
}
