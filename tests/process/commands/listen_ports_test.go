package commands

import (
	"fmt"
	"net"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestWildcardListeners(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		t.Skip("this machine has no IPv6: ", err)
	}
	l.Close()
	for _, listeners := range []string{"PLAINTEXT://0.0.0.0:%[1]d", "PLAINTEXT://[::]:%[1]d", "PLAINTEXT://0.0.0.0:%[1]d,SIX://[::1]:%[1]d", "PLAINTEXT://0.0.0.0:%[1]d,SIX://[::]:%[1]d"} {
		free, err := net.Listen("tcp", ":0")
		if err != nil {
			t.Fatal(err)
		}
		port := free.Addr().(*net.TCPAddr).Port
		free.Close()
		b := rig.StartBroker(t, fmt.Sprintf("listeners=CONTROLLER://127.0.0.1:0,"+listeners+"\nadvertised.listeners=PLAINTEXT://127.0.0.1:%[1]d", port),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SIX:PLAINTEXT,CONTROLLER:PLAINTEXT")
		for _, host := range []string{"127.0.0.1", "[::1]"} {
			b.Address = fmt.Sprint(host, ":", port)
			if _, answers := b.Connects(); !answers {
				t.Errorf("%s: no answer at %s", listeners, b.Address)
			}
		}
	}
}
