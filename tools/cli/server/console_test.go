package server

import (
	"net"
	"testing"

	"go.uber.org/zap"
)

// A development node starts also if the console cannot have its default.
func TestDefaultConsoleGivesWay(t *testing.T) {
	t.Parallel()
	o, listeners := devOptions{listen: "localhost:0"}, devClusterListener(nil)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	c, err := newDevConsole(o, map[string]string{"gregor.console.listener": taken.Addr().String()}, listeners, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	c.optional = true // as if that port were the default
	defer c.close()
	if err, address := c.reserve(), c.start("broker.invalid:9092"); err != nil || address == "" || address == "http://"+taken.Addr().String() {
		t.Errorf("the console is at %q: %v", address, err)
	}
	for _, props := range []map[string]string{{"gregor.console.listener": ""}, {"listener.security.protocol.map": "CLIENT:SSL", "ssl.client.auth": "required"}} {
		if c, err := newDevConsole(o, props, devClusterListener(props), zap.NewNop()); err != nil || c.start("broker.invalid:9092") != "" {
			t.Errorf("%v has a console, or the error %v", props, err)
		}
	}
}
