package system

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// gregor.require.authentication also applies to changes of a listener that is open.
func TestAuthenticationRemainsRequired(t *testing.T) {
	t.Parallel()
	_, id := rig.NewCA(t)
	stores, err := id.Properties(t.TempDir(), "PKCS12")
	if err != nil {
		t.Fatal(err)
	}
	srv := rig.StartNode(t, map[string]string{"gregor.require.authentication": "true"})
	transcript, err := clients.RelaxClientAuth(rig.Context(t), srv, id, stores)
	rig.Must(t, err)
	for _, want := range []string{"add a listener: ok", "need no certificate: INVALID_REQUEST"} {
		if !slices.Contains(transcript, want) {
			t.Errorf("missing %q in %q", want, transcript)
		}
	}
}
