package image

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/records"
)

func TestRemovedSlowBrokerActionsBecomeActOnStall(t *testing.T) {
	const key = "gregor.slow.broker.action"
	for stored, want := range map[string]string{
		"move-leaders": "act-on-stall", " leave-isr-on-stall": "act-on-stall", "leave-isr": "leave-isr", "report": "report",
	} {
		d := NewDelta(Empty())
		if err := d.replayConfig(&records.ConfigRecord{ResourceType: BrokerResource, Name: key, Value: &stored}); err != nil {
			t.Fatal(err)
		}
		if got := d.Apply(Provenance{}).Configs.Of(Resource{Type: BrokerResource})[key]; got != want {
			t.Errorf("%q became %q, want %q", stored, got, want)
		}
	}
}
