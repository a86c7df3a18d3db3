package server

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestOnlyABrokerWithASuccessorHoldsItsAddress(t *testing.T) {
	for _, c := range []struct {
		name    string
		brokers []records.RegisterBrokerRecord
		want    bool
	}{
		{"a single node", []records.RegisterBrokerRecord{{BrokerID: 1}}, false},
		{"a controller", []records.RegisterBrokerRecord{{BrokerID: 2}}, false},
		{"the last broker", []records.RegisterBrokerRecord{{BrokerID: 1}, {BrokerID: 2, Fenced: true}}, false},
		{"a rolling restart", []records.RegisterBrokerRecord{{BrokerID: 1, Fenced: true}, {BrokerID: 2}}, true},
	} {
		delta := image.NewDelta(image.Empty())
		for _, b := range c.brokers {
			if err := delta.Replay(&b); err != nil {
				t.Fatal(err)
			}
		}
		if got := hasSuccessor(delta.Apply(image.Provenance{}).Cluster, ids.NodeID(1)); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}
