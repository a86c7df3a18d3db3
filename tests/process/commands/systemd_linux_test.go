package commands

import (
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
)

// underSystemd starts a server with a NOTIFY_SOCKET. next returns the next message that the server has sent to it.
func underSystemd(t *testing.T, file string) (p *rig.Program, next func() string) {
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Net: "unixgram"}) // Linux chooses an abstract name
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	_ = socket.SetReadDeadline(time.Now().Add(5 * time.Minute))
	return launchWith(t, []string{"env", "NOTIFY_SOCKET=" + socket.LocalAddr().String()}, "server", file), func() string {
		t.Helper()
		b := make([]byte, 4096)
		n, err := socket.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}
}

// afterStart returns the first message that does not extend the start.
func afterStart(next func() string) string {
	for {
		if message := next(); !strings.Contains(message, "EXTEND_TIMEOUT_USEC=") {
			return message
		}
	}
}

func TestSystemdLearnsOfStartAndStop(t *testing.T) {
	t.Parallel()
	p, next := underSystemd(t, rig.Formatted(t))
	if got := afterStart(next); got != "READY=1\nSTATUS=Serving as node 1" {
		t.Errorf("after the start: %q", got)
	}
	p.Send(syscall.SIGTERM)
	if got := next(); !strings.HasPrefix(got, "STOPPING=1\n") {
		t.Errorf("after SIGTERM: %q", got)
	}
	p.AwaitExit(0)
}

func TestSystemdWaitsForBrokerWithoutController(t *testing.T) {
	t.Parallel()
	p, next := underSystemd(t, rig.Formatted(t, "process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0", "initial.broker.registration.timeout.ms=600000"))
	for range 2 {
		if got := next(); !strings.HasSuffix(got, "\nEXTEND_TIMEOUT_USEC=60000000") {
			t.Fatalf("during the start: %q", got)
		}
	}
	p.Send(syscall.SIGTERM)
	if got := afterStart(next); strings.Contains(got, "READY") {
		t.Errorf("the broker has never served: %q", got)
	}
	p.AwaitExit(0)
}

func TestNodeServesIfSystemdDoesNotListen(t *testing.T) {
	t.Parallel()
	p := launchWith(t, []string{"env", "NOTIFY_SOCKET=" + t.TempDir() + "/missing"}, "server", rig.Formatted(t))
	p.AwaitOutput("check NOTIFY_SOCKET", "Kafka Server started")
	p.Send(syscall.SIGTERM)
	p.AwaitExit(0)
}
