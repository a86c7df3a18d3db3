package node

import (
	"net/netip"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// The limits of one listener do not apply to other listeners. A limit that is changed while the node
// runs takes effect without a restart.
func TestLimitsOfAListener(t *testing.T) {
	file, err := configs.Resolve(map[string]string{
		"process.roles": "broker", "node.id": "1", "controller.listener.names": "C",
		"max.connections": "100", "listener.name.external.max.connections": "7", "socket.send.buffer.bytes": "4096",
	})
	if err != nil {
		t.Fatal(err)
	}
	dynamic := file.Overlay(map[string]string{"max.connections.per.ip": "3", "listener.name.internal.max.connections": "9"})
	for _, c := range []struct {
		v        *configs.Values
		listener string
		all, ip  int
	}{{file, "PLAINTEXT", 100, 1<<31 - 1}, {file, "EXTERNAL", 7, 1<<31 - 1}, {dynamic, "EXTERNAL", 7, 3}, {dynamic, "INTERNAL", 9, 3}} {
		if l := connectionLimits(c.v, []configs.Endpoint{{Name: c.listener}}, "", hostAddresses{}); l.PerListener[c.listener] != c.all || l.PerAddress != c.ip {
			t.Errorf("%s: %+v", c.listener, l)
		}
		if l := listenerOptions(c.v, nil); l.SendBuffer != 4096 || l.ReceiveBuffer != 0 {
			t.Errorf("%s: %+v", c.listener, l)
		}
	}
	known := netip.MustParseAddr("10.0.0.7")
	v := file.Overlay(map[string]string{"max.connections.per.ip.overrides": "gone.invalid:5"})
	if l := connectionLimits(v, nil, "", hostAddresses{"gone.invalid": {known}}); l.Addresses[known] != 5 {
		t.Errorf("the limit of a host is gone because the name server does not know it: %+v", l)
	}
}
