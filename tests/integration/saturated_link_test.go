//go:build synctests

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/twmb/franz-go/pkg/kgo"
)

// expectOnlyVictimBlamed fails if another broker has lost leaderships for an impairment.
func (c *slowCluster) expectOnlyVictimBlamed() {
	c.T.Helper()
	for _, id := range []int{c.healthy, c.other} {
		for _, entry := range c.Logs.FilterMessageSnippet(fmt.Sprintf("Broker %d loses the leadership", id)).All() {
			c.T.Errorf("broker %d is the slow one, but: %s", c.victim, entry.Message)
		}
	}
}

// Heartbeats and the quorum share the queue of the records. With the short sessions of gregor init, brokers are
// fenced and the active controller changes while the delays are measured. The link cannot keep up, so writes wait for it.
func TestSlowLinkThatAlsoDelaysHeartbeats(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"broker", "controller"} {
		for _, bytes := range []int64{3000, 9000} {
			t.Run(fmt.Sprint(role, " ", bytes), func(t *testing.T) {
				rig.Run(t, func(t *testing.T) { saturateLink(t, role, bytes) })
			})
		}
	}
}

func saturateLink(t *testing.T, role string, recordBytes int64) {
	c := startSlow(t, rig.Options{}, failureTimeout, "2000")
	if role == "controller" {
		c.victim, c.healthy = c.healthy, c.victim
	}
	c.bytes.Store(recordBytes)
	stop := c.produce("t", []int{0, 1, 2})
	time.Sleep(time.Second)
	c.setLinks(c.victim, faultnet.Link{Latency: time.Millisecond, BytesPerSecond: 25_000, Shared: true})
	time.Sleep(45 * time.Second)
	c.expectOnlyVictimBlamed()
	c.setLinks(c.victim, quickLink)
	if acknowledged, stored := stop(), c.stored("t"); stored != acknowledged {
		t.Errorf("%d records are stored, want %d", stored, acknowledged)
	}
}

// Doctor shares the slow link, and its first address is that of the slow broker.
func TestSlowLinkDoesNotStallDoctor(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1}, slowAction, defaultSlowAction())
		c.victim, c.healthy = 1, 2
		c.Until("a commit", func() bool { return c.commitOffset("a") })
		c.Must(c.SetLink(c.victim, faultnet.Clients, faultnet.Link{Latency: 400 * time.Millisecond}))
		dialer := &conn.Dialer{Timeout: 10 * time.Second, Connect: c.Dial}
		if r := doctor.Examine(c.Ctx, dialer, c.Addrs(), func(int) {}); !r.IsComplete() || len(r.Findings) > 0 {
			t.Errorf("beside a broker that is only distant, doctor has skipped %q, and finds:\n%v", r.Skipped, r)
		}
		c.impairVictim()
		c.Must(c.SetLink(c.victim, faultnet.Clients, faultnet.Link{Latency: time.Second}))
		began := time.Now()
		r := doctor.Examine(c.Ctx, dialer, c.Addrs(), func(int) {})
		causes := r.ByCause(func(int32) bool { return false })
		namesVictim := len(causes) == 1 && causes[0].State == doctor.BrokerImpaired && causes[0].Where == "broker 1"
		if d := time.Since(began); d > 20*time.Second || !namesVictim || r.IsComplete() {
			t.Errorf("after %v, doctor has skipped %q, and finds:\n%v", d, r.Skipped, r)
		}
		c.CreateTopic("one", nil, []int32{2})
		began = time.Now()
		r = doctor.Examine(c.Ctx, dialer, []string{c.Addr(c.victim)}, func(int) {})
		if d := time.Since(began); d > 30*time.Second || !strings.Contains(r.String(), "set-replicas one 3") {
			t.Errorf("with only the slow address, doctor takes %v, and finds:\n%v", d, r)
		}
	})
}

// The voters still fetch in time, but the answers to heartbeats time out. If new connections fail too, as on a link
// that loses packets, no further heartbeat arrives.
func TestSlowControllerResignsAndFencesNoOtherBroker(t *testing.T) {
	t.Parallel()
	for _, ms := range []int{250, 400} {
		for _, dialsFail := range []bool{false, true} {
			t.Run(fmt.Sprint(ms, " ms, dials fail: ", dialsFail), func(t *testing.T) {
				rig.Run(t, func(t *testing.T) { delayController(t, time.Duration(ms)*time.Millisecond, dialsFail) })
			})
		}
	}
}

func delayController(t *testing.T, latency time.Duration, dialsFail bool) {
	c := startSlow(t, rig.Options{}, failureTimeout, "2000")
	c.victim, c.healthy = c.healthy, c.victim
	c.produce("t", []int{0, 1, 2})
	time.Sleep(time.Second)
	c.setLinks(c.victim, faultnet.Link{Latency: latency})
	if dialsFail {
		c.Must(c.BreakDials(c.victim, faultnet.DialsHang))
	}
	time.Sleep(30 * time.Second) // the next controller may have to find the broker again
	if d := c.longestWait(15 * time.Second); d > 10*time.Millisecond {
		t.Errorf("writes take %v", d)
	}
	c.expectOneResignation()
}

func (c *slowCluster) expectOneResignation() {
	t := c.T
	for _, entry := range c.Logs.FilterMessageSnippet("Fencing a broker").All() {
		if id := entry.ContextMap()["broker"]; id != int32(c.victim) {
			t.Errorf("the healthy broker %v is fenced", id)
		}
	}
	if n := c.Logged("This controller resigns"); n != 1 {
		t.Errorf("%d controllers have resigned, want 1", n)
	}
}

// The broker in the slow node keeps this topic, until the controller would have to fence a healthy broker.
func TestSlowControllerResignsBesideAProducerWithAcksOne(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{}, failureTimeout, "2000")
		c.victim, c.healthy = c.healthy, c.victim
		stop := c.produce("t", []int{0, 1, 2}, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		slowParts["long link"](c)
		time.Sleep(25 * time.Second)
		acknowledged := stop()
		time.Sleep(2 * time.Second)
		if stored := c.stored("t"); stored != acknowledged {
			t.Errorf("%d of %d records are stored", stored, acknowledged)
		}
		c.Must(c.SetLink(c.victim, c.other, faultnet.Link{Latency: 2 * time.Second}))
		time.Sleep(5 * time.Second)
		c.expectOneResignation()
	})
}

// The heartbeats of one broker time out, and those of the other are only delayed.
func TestSlowControllerDoesNotBlameItsSlowestPeer(t *testing.T) {
	t.Parallel()
	for _, ms := range []int{300, 450, 600} {
		t.Run(fmt.Sprint(ms, " ms"), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startSlow(t, rig.Options{}, failureTimeout, "2000")
				c.victim, c.healthy = c.healthy, c.victim
				c.produce("t", []int{0, 1, 2})
				time.Sleep(time.Second)
				c.setLinks(c.victim, faultnet.Link{Latency: 200 * time.Millisecond})
				c.Must(c.SetLink(c.victim, c.other, faultnet.Link{Latency: time.Duration(ms) * time.Millisecond}))
				time.Sleep(20 * time.Second)
				if d := c.longestWait(15 * time.Second); d > 10*time.Millisecond {
					t.Errorf("writes take %v", d)
				}
				c.expectOnlyVictimBlamed()
			})
		})
	}
}

// A round trip takes longer than the timeout of a heartbeat, but not as long as a session. Writes still wait for such a
// follower at times, because two round trips use up its allowance.
func TestSlowLinkWhoseHeartbeatsTimeOut(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{}, failureTimeout, "2000")
		c.produce("t", []int{0, 1, 2})
		time.Sleep(time.Second)
		c.setLinks(c.victim, faultnet.Link{Latency: 600 * time.Millisecond})
		time.Sleep(30 * time.Second) // a sample takes 1.5 s
		if d, n := c.longestWait(15*time.Second), c.elections(); d > 2*time.Second || n != 1 {
			t.Errorf("writes take %v after %d elections", d, n)
		}
	})
}

// A saturated link ends the session before any delay lasts, and later lets heartbeats through again.
func TestSlowLinkAfterALostSession(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		latency time.Duration
		isr     int
	}{
		"still slow": {300 * time.Millisecond, 2},
		"distant":    {70 * time.Millisecond, 3},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startSlow(t, rig.Options{}, failureTimeout, "2000")
				c.setLinks(c.victim, faultnet.Link{Latency: 70 * time.Millisecond})
				c.produce("t", []int{0, 1, 2})
				time.Sleep(time.Second)
				c.setLinks(c.victim, faultnet.Link{Latency: x.latency})
				c.stall(c.victim, 10*time.Second, 15*time.Second)
				for range 35 {
					if isr := c.partition(c.other - 1).ISR; len(isr) != x.isr {
						t.Fatalf("the ISR is %v, want %d replicas", isr, x.isr)
					}
					time.Sleep(time.Second)
				}
				c.setLinks(c.victim, quickLink)
				time.Sleep(30 * time.Second)
				c.awaitReturn()
			})
		})
	}
}

// The broker leads again after an outage. If it now counted as stalling, it would not keep the topic.
func TestSlowLinkSoonAfterAnOutageLosesNoRecordsWithAcksOne(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{}, failureTimeout, "2000")
		c.stall(c.victim, 5*time.Second, 10*time.Second)
		c.awaitReturn()
		c.every = 50 * time.Millisecond
		stop := c.produce("t", []int{c.victim - 1}, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		time.Sleep(10 * time.Second)
		c.setLinks(c.victim, faultnet.Link{Latency: 200 * time.Millisecond})
		time.Sleep(20 * time.Second)
		acknowledged := stop()
		time.Sleep(5 * time.Second)
		if stored := c.stored("t"); stored != acknowledged {
			t.Errorf("%d records are stored, want %d", stored, acknowledged)
		}
	})
}
