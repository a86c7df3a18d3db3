package decide

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestImpairedBrokers(t *testing.T) {
	d := image.NewDelta(image.Empty())
	for id := ids.NodeID(1); id <= 4; id++ {
		if err := d.Replay(&records.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: 7}); err != nil {
			t.Fatal(err)
		}
	}
	img := d.Apply(image.Provenance{})
	type reports = map[ids.NodeID]map[ids.NodeID]int64
	for name, c := range map[string]struct {
		unreachable reports
		stall, want []ids.NodeID
	}{
		"nobody reaches one":       {unreachable: reports{1: {2: 7}, 3: {2: 7}}, want: []ids.NodeID{2}},
		"one reaches nobody":       {unreachable: reports{1: {2: 7, 3: 7}}, want: []ids.NodeID{1}},
		"the first choice remains": {unreachable: reports{1: {2: 7}, 2: {1: 7}}, want: []ids.NodeID{2}},
		"too many links":           {unreachable: reports{1: {2: 7}, 3: {4: 7}}},
		"other processes":          {unreachable: reports{1: {1: 7, 2: 6, 9: 7}}},
		"one stalls and complains": {unreachable: reports{1: {2: 7}}, stall: []ids.NodeID{1}, want: []ids.NodeID{1}},
		"two stall":                {stall: []ids.NodeID{1, 2}, want: []ids.NodeID{1}},
		"most stall":               {stall: []ids.NodeID{1, 2, 3}},
	} {
		l := NewSessions(img, 9000, 1e6)
		for now := int64(1e6); now <= 1e6+60_000; now += 2000 {
			for id := ids.NodeID(1); id <= 4; id++ {
				if now%4000 == 0 || !slices.Contains(c.stall, id) {
					l.Observe(img, id, 7, extensions.HealthReport{IntervalMs: 2000, Unreachable: c.unreachable[id]}, now)
				}
			}
		}
		if got := l.Answer(1); !slices.EqualFunc(got, c.want, func(i extensions.Impairment, id ids.NodeID) bool { return i.Broker == id }) {
			t.Errorf("%s: %v are impaired, want %v", name, got, c.want)
		}
	}
}

// The former controller writes a record every 500 ms, and the new one every 250 ms.
func TestBackdatedSessionOutlastsTheLease(t *testing.T) {
	const session, fetched = 8000, 1e6
	d := image.NewDelta(image.Empty())
	if err := d.Replay(&records.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: 7,
		Features: []records.BrokerFeature{{Name: extensions.SessionFeature, MaxSupportedVersion: session}}}); err != nil {
		t.Fatal(err)
	}
	img := d.Apply(image.Provenance{})
	l := NewSessions(img, 9000, fetched+1500)
	l.Backdate(img.Cluster.Broker(1), fetched, 250)
	if _, end := l.Expired(img, fetched+1500); end != fetched+2*500+session*3/4 {
		t.Errorf("the session ends %d ms after the last fetch", end-fetched)
	}
}
