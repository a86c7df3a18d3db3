package system

import (
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

const controllerModuleKey = "listener.name.controller.gssapi.sasl.jaas.config"

// startInBackground starts a broker that cannot log in to its controller yet. The channel gets the result of the start.
func startInBackground(t *testing.T, ctrl *node.Server, props map[string]string) (*node.Server, <-chan error) {
	broker := rig.NewNode(t, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, props)
	started := make(chan error, 1)
	go func() { started <- broker.Start() }()
	return broker, started
}

// awaitLog waits until a node that is starting has logged the text.
func awaitLog(t *testing.T, srv *node.Server, started <-chan error, text string) {
	t.Helper()
	rig.Until(t, text, func() bool { return strings.Contains(srv.Output(), text) || len(started) > 0 })
	if len(started) > 0 {
		t.Fatalf("the start has ended without %q in the log: %v", text, <-started)
	}
}

// A broker logs in to its controller with a ticket cache, but not with a damaged one.
func TestKerberosTicketCache(t *testing.T) {
	k, props := withKerberos(t, nil)
	ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, props)
	dir := writeFiles(t, map[string]string{"valid": string(k.TicketCache("node", 0)), "crafted": string(k.TicketCache("node", math.MaxInt32))})
	use := func(cache string) map[string]string {
		props[controllerModuleKey] = `com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true ticketCache="` + cache + `";`
		return props
	}
	broker, started := startInBackground(t, ctrl, use(filepath.Join(dir, "crafted")))
	awaitLog(t, broker, started, "is damaged")
	broker.Close()
	rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, use(filepath.Join(dir, "valid")))
}
