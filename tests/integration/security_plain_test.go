package integration

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/setup"
)

func TestPlainWithTheStoredUsers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Combined: rig.Hosts(t, 1)})
		p.Start()
		cl, err := p.Connection("admin/" + setup.JavaFile).Open()
		rig.Must(t, err)
		defer cl.Close()
		setPassword := func(mechanism kadm.ScramMechanism, password string) {
			user := kadm.UpsertSCRAM{User: "ann", Mechanism: mechanism, Iterations: sasl.MinIterations, Password: password}
			_, err := kadm.NewClient(cl).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user})
			rig.Must(t, err)
		}
		want := func(port setup.Port, password string, isAdmitted bool) {
			t.Helper()
			start := func(context.Context, string) (sasl.Client, error) { return sasl.NewPlainClient("ann", password), nil }
			d := p.Connection("admin/" + setup.JavaFile).Dialer
			d.Security.Login = (&conn.ClientLogin{Mechanism: sasl.Plain, Start: start}).LogIn
			nc, err := d.Dial(t.Context(), p.Node(1).Address(port))
			if err == nil {
				nc.Close()
			}
			if isAdmitted != (err == nil) || err != nil && !strings.Contains(err.Error(), "Invalid username or password") {
				t.Fatalf("password %s at %s: %v", password, p.Node(1).Address(port), err)
			}
		}
		want(setup.ClientPort, "first", false)
		setPassword(kadm.ScramSha512, "first")
		want(setup.ClientPort, "first", true)
		want(setup.ClientPort, "wrong", false)
		want(setup.BrokerPort, "first", false)
		want(setup.ControllerPort, "first", false) // it has TLS, PLAIN and SCRAM, but not the option

		setPassword(kadm.ScramSha256, "of a mechanism that the listener is missing")
		want(setup.ClientPort, "of a mechanism that the listener is missing", false)
		setPassword(kadm.ScramSha512, "second")
		want(setup.ClientPort, "first", false)
		want(setup.ClientPort, "second", true)
		_, err = kadm.NewClient(cl).AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "ann", Mechanism: kadm.ScramSha512}}, nil)
		rig.Must(t, err)
		want(setup.ClientPort, "second", false)
	})
}
