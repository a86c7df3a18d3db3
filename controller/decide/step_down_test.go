package decide

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A leader that still regards its follower as impaired expects no election, and acknowledges writes with acks=1.
func TestSlowLeaderIsReplacedOnlyWhenItKnowsTheImpairedBrokers(t *testing.T) {
	e := kafkaLike(t)
	action := &records.ConfigRecord{ResourceType: 4, Name: "gregor.slow.broker.action", Value: new("leave-isr")}
	e.apply(t, Decision{Records: []records.Versioned{{Record: action}}})
	leader, follower := e.join(t, 2, 1), e.join(t, 3, 1)
	e.createOn(t, 2, 3)
	slow := extensions.Slowness{Part: extensions.SlowDisk, Ms: 500, UsualMs: 1}
	appends := func(ms int64) *extensions.Probes {
		return &extensions.Probes{extensions.AppendProbe: {Ms: ms, LastingMs: ms}}
	}
	both := []extensions.Impairment{{Broker: 2, Slow: slow}, {Broker: 3, Stalls: true}}
	for _, c := range []struct {
		known []extensions.Impairment
		want  ids.NodeID
	}{{both, 2}, {both[:1], 3}} {
		known := extensions.ImpairmentList{All: c.known}
		ObserveHealth(e, 1, e.Image.Cluster.Broker(1).Epoch, extensions.HealthReport{IntervalMs: 2000, Probes: appends(1)})
		ObserveHealth(e, 3, follower, extensions.HealthReport{IntervalMs: 2000, Probes: appends(1)})
		ObserveHealth(e, 2, leader, extensions.HealthReport{IntervalMs: 2000, Known: known.Digest(), Probes: appends(500)})
		e.heartbeat(t, 2, leader, nil)
		if got := e.partition().Leader; got != c.want {
			t.Errorf("broker 2 knows %+v: the leader is %d, want %d", c.known, got, c.want)
		}
	}
}
