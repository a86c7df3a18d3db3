package health

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func withSessions(ms int64) *Cluster { return New(func(*image.Broker) int64 { return ms }) }

func imageOf(t *testing.T, brokers ids.NodeID, epoch int64) *image.Image {
	d := image.NewDelta(image.Empty())
	for id := range brokers {
		if err := d.Replay(&records.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: epoch}); err != nil {
			t.Fatal(err)
		}
	}
	return d.Apply(image.Provenance{})
}

// Each broker fetches from about a fifth of the brokers in the other racks.
func TestCutBetweenRacksImpairsOneOfThem(t *testing.T) {
	for _, c := range []struct{ racks, cuts, want string }{
		{"abc", "ab ba", "a b"},
		{"abc", "ab", "a b"},
		{"aabbc", "ab ba", "a b"},
		{"abc", "ab ba bc cb", "b"},
		{"abc", "ab ba bc cb ac ca", "none"},
		{"ab", "ab ba", "none"},
	} {
		rack := func(id ids.NodeID) string { return string(c.racks[int(id)%len(c.racks)]) }
		d, random := image.NewDelta(image.Empty()), rand.New(rand.NewPCG(1, 1))
		var unreachable [60]map[ids.NodeID]int64
		for id := range ids.NodeID(len(unreachable)) {
			if err := d.Replay(&records.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: 7, Rack: new(rack(id))}); err != nil {
				t.Fatal(err)
			}
			unreachable[id] = map[ids.NodeID]int64{}
			for to := range ids.NodeID(len(unreachable)) {
				if strings.Contains(c.cuts, rack(id)+rack(to)) && random.IntN(5) == 0 {
					unreachable[id][to] = 7
				}
			}
		}
		img := d.Apply(image.Provenance{})
		l, lists := withSessions(2000), map[*extensions.ImpairmentList]bool{}
		for round := range int64(4) {
			for id, others := range unreachable {
				l.Observe(img.Cluster, ids.NodeID(id), 7, extensions.HealthReport{IntervalMs: 250, Unreachable: others}, 1e6+250*round)
				if round > 1 {
					lists[l.impaired] = true
				}
			}
		}
		got := "none"
		for n, i := range l.impaired.All {
			if n > 0 && got != rack(i.Broker) {
				t.Fatalf("%v: brokers of two racks are impaired", c)
			}
			got = rack(i.Broker)
		}
		if !strings.Contains(c.want, got) || len(lists) > 1 {
			t.Errorf("%v: rack %s is impaired, in %d different lists", c, got, len(lists))
		}
	}
}

// cutZones returns a function that sends one heartbeat of each of 300 brokers. Two of their three zones are cut from
// each other, and the argument is a broker that the reports leave out.
func cutZones(t testing.TB) (*Cluster, func(except ids.NodeID)) {
	const brokers = 300
	d := image.NewDelta(image.Empty())
	for id := range ids.NodeID(brokers) {
		if err := d.Replay(&records.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: 7}); err != nil {
			t.Fatal(err)
		}
	}
	img, now := d.Apply(image.Provenance{}), int64(1e6)
	l := withSessions(2000)
	return l, func(except ids.NodeID) {
		unreachable := [3]map[ids.NodeID]int64{{}, {}}
		for id := range ids.NodeID(brokers) {
			if zone := id % 3; zone < 2 && id != except {
				unreachable[1-zone][id] = 7
			}
		}
		now += 250
		for id := range ids.NodeID(brokers) {
			l.Observe(img.Cluster, id, 7, extensions.HealthReport{IntervalMs: 250, Unreachable: unreachable[id%3]}, now)
		}
	}
}

func TestUnchangedReportsAreNotExaminedAgain(t *testing.T) {
	l, round := cutZones(t)
	round(ids.NoNode)
	// One examination allocates three times for each impaired broker.
	if n := testing.AllocsPerRun(3, func() { round(ids.NoNode) }); n > 100 || len(l.impaired.All) != 100 {
		t.Errorf("300 heartbeats allocate %v times, and %d brokers are impaired", n, len(l.impaired.All))
	}
}

// An operation is 250 ms of heartbeats.
func BenchmarkCutZones(b *testing.B) {
	for name, step := range map[string]ids.NodeID{"same reports": 0, "changing reports": 1} {
		b.Run(name, func(b *testing.B) {
			_, round := cutZones(b)
			for except := ids.NodeID(0); b.Loop(); except ^= step {
				round(except)
			}
		})
	}
}
