package system

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jcmturner/gokrb5/v8/keytab"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/kdc"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func loadKeytab(t *testing.T, path string) *keytab.Keytab {
	keys, err := keytab.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func saveKeytab(t *testing.T, path string, keys *keytab.Keytab) {
	raw, err := keys.Marshal()
	if err = errors.Join(err, os.WriteFile(path, raw, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// After a change of the key, a keytab has the old and the new version. A node accepts tickets for both, and logs in to the
// KDC with the new one. This also works if the numbers of the versions are not those of the KDC.
func TestKerberosKeyVersions(t *testing.T) {
	k, props := withKerberos(t, nil)
	keys := loadKeytab(t, k.NewKey(brokerPrincipal(t)))
	ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, props)
	before := kerberosUser(t, k, "alice")
	if err := rig.PingController(t, ctrl, before); err != nil {
		t.Fatal(err)
	}
	path := k.NewKey(brokerPrincipal(t))
	keys.Entries = slices.Concat(keys.Entries, loadKeytab(t, path).Entries)
	keys.Entries[0].KVNO, keys.Entries[1].KVNO = 100, 101
	saveKeytab(t, path, keys)
	broker := rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, props) // it starts only after its login
	if err := rig.Ping(t, broker, before); err != nil {
		t.Errorf("a ticket for the old key: %v", err)
	}
	if err := rig.Ping(t, broker, kerberosUser(t, k, "bob")); err != nil {
		t.Errorf("a ticket for the new key: %v", err)
	}
}

// A broker does not try a refused key again, not even for another host, because the KDC would lock its account. It tries a new key.
func TestKerberosAccountIsNotLocked(t *testing.T) {
	k, props := withKerberos(t, nil)
	ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, props)
	path := kdc.Start(t).NewKey("node") // a key of another KDC
	props[controllerModuleKey] = kerberosModule("node", path)
	byName := strings.Replace(ctrl.Controller(), "127.0.0.1", "localhost", 1)
	props["controller.quorum.bootstrap.servers"] = ctrl.Controller() + "," + byName
	broker, started := startInBackground(t, ctrl, props)
	for _, text := range []string{"KDC_ERR_PREAUTH_FAILED", ctrl.Controller(), byName} {
		awaitLog(t, broker, started, text)
	}
	if n := k.Refusals.Load(); n != 2 { // one login has two requests
		t.Errorf("the KDC has refused %d requests", n)
	}
	if err := errors.Join(os.Rename(k.NewKey("node"), path), <-started); err != nil {
		t.Error(err)
	}
}
