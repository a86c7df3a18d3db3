package integration

import (
	"errors"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// A change of a dynamic key has the same effect as its value in server.properties, without a restart.
// TestConnectionLimitsChange tests max.connections.per.ip, because the client that changes it needs a
// connection itself.
func TestBrokerKeysChangeWhileTheNodeRuns(t *testing.T) {
	t.Parallel()
	for property, check := range effects {
		name, value, _ := strings.Cut(property, "=")
		if d, ok := configs.Lookup(configs.Broker, name); !ok || d.Mode == configs.ReadOnly || strings.HasPrefix(name, "max.connections.per.ip") {
			continue
		}
		t.Run(property, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				b := startBroker(t)
				if err := b.alter("", name, value); err != nil {
					t.Fatal(err)
				}
				if err := check(b); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// boundSecond finds the address of the listener SECOND in the log.
var boundSecond = regexp.MustCompile(`"name": "SECOND", "bound": "([^"]+)"`)

// addSecond adds the listener SECOND on a free port, and returns its address.
func (b *broker) addSecond(protocol string) string {
	b.T.Helper()
	for _, x := range [][2]string{
		{"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECOND:" + protocol},
		{"listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,SECOND://127.0.0.1:0"},
	} {
		if err := b.alter("1", x[0], x[1]); err != nil {
			b.T.Fatalf("%s: %v", x[0], err)
		}
	}
	b.AwaitOutput(`"name": "SECOND"`)
	return boundSecond.FindStringSubmatch(b.Stdout.String())[1]
}

// A listener that is added while the broker runs has its own limits. If it is removed, its connections
// are closed. TestDynamicListeners compares such changes with Apache Kafka.
func TestListenersChangeWhileTheNodeRuns(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "advertised.listeners=PLAINTEXT://127.0.0.1:0", "quota.window.num=2", "quota.window.size.seconds=1")
		if err := b.alter("1", "listener.name.second.max.connection.creation.rate", "10"); err != nil {
			t.Fatal(err)
		}
		second := *b.Broker
		second.Address = b.addSecond("PLAINTEXT")
		began := time.Now()
		var c net.Conn
		for range 20 { // the first ten are accepted without delay
			var ok bool
			if c, ok = second.Connects(); !ok {
				t.Fatal("the new listener does not answer")
			}
		}
		if took := time.Since(began); took < 500*time.Millisecond {
			t.Errorf("20 connections are open after %v", took)
		}
		if err := b.alter("1", "listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		c.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("a connection of the removed listener is open")
		}
		if c, err := loopback.Dial(second.Address); err == nil {
			c.Close()
			t.Error("the port of the removed listener is open")
		}
		if _, ok := b.Connects(); !ok {
			t.Error("the other listener is closed")
		}
	})
}

// Clients can use an added listener after the next start of the broker, because the broker then registers
// its address. Apache Kafka does the same if its metadata snapshot contains the listener.
func TestAddedListenersAreAdvertisedAfterARestart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := rig.Formatted(t)
		b := &broker{rig.StartFormatted(t, file)}
		b.addSecond("PLAINTEXT")
		b.Send(syscall.SIGTERM)
		b.AwaitExit(0)
		b = &broker{rig.StartFormatted(t, file)}
		b.Address = boundSecond.FindStringSubmatch(b.Stdout.String())[1]
		if _, err := b.produce(&kgo.Record{Value: []byte("x")}); err != nil {
			t.Error(err)
		}
	})
}

// A listener cannot be added while the broker runs if it could not be added to server.properties.
func TestNewListenersAreChecked(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "gregor.require.authentication=true")
		const protocols, listeners = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OPEN:PLAINTEXT,TLS:SSL,LOGIN:SASL_PLAINTEXT", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,"
		if err := b.alter("1", "listener.security.protocol.map", protocols); err != nil {
			t.Fatal(err)
		}
		for listener, reason := range map[string]string{
			"OPEN://:0":           "other machines can connect without authentication",
			"TLS://127.0.0.1:0":   "ssl.keystore.location is not set",
			"LOGIN://127.0.0.1:0": "sasl.kerberos.service.name is missing",
		} {
			if err := b.alter("1", "listeners", listeners+listener); !errors.Is(err, kerr.InvalidRequest) || !strings.Contains(err.Error(), reason) {
				t.Errorf("%s: %v, want an error with %q", listener, err, reason)
			}
		}
	})
}
