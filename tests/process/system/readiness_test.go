package system

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestReadinessOfABroker(t *testing.T) {
	t.Parallel()
	w := rig.NewWard(t, map[string]string{"broker.session.timeout.ms": "1500", "broker.heartbeat.interval.ms": "100", "gregor.http.listener": "127.0.0.1:0"}, nil, nil)
	b := w.Brokers[1]
	w.Create("t", 1, "1", 2, 1)
	rig.AwaitAnswer(t, b, "/insyncz", "200 ok")
	rig.AwaitAnswer(t, w.Controller, "/insyncz", "200 ok")

	rig.Stop(w.T, w.Brokers[1])
	w.Put(2, "t", 0, 10)
	rig.Stop(w.T, w.Brokers[2])
	rig.Must(w.T, w.Brokers[1].Start())
	rig.AwaitAnswer(t, b, "/insyncz", "503 1 replicas of this broker are not in sync, among them t-0")
	rig.AwaitAnswer(t, b, "/readyz", "200 ok")
	rig.Must(w.T, w.Brokers[2].Start())
	rig.AwaitAnswer(t, b, "/insyncz", "200 ok")

	rig.Stop(w.T, w.Brokers[2])
	pause(t, w.Controller)
	rig.AwaitAnswer(t, b, "/readyz", "503 the broker is ")
	resume(t, w.Controller)
	rig.AwaitAnswer(t, b, "/readyz", "200 ok")

	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = 1
	if err := kerr.ErrorForCode(w.Ask(1, req).(*kmsg.UnregisterBrokerResponse).ErrorCode); err != nil {
		t.Fatal(err)
	}
	rig.AwaitAnswer(t, b, "/readyz", "503 the broker is not registered")
}
