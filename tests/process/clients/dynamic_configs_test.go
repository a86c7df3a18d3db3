package clients

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// gregor.require.authentication also applies to changes of a listener that is open.
func TestAuthenticationRemainsRequired(t *testing.T) {
	t.Parallel()
	_, id := rig.NewCA(t)
	stores, err := id.Properties(t.TempDir(), "PKCS12")
	if err != nil {
		t.Fatal(err)
	}
	d, err := newDynamicListeners(rig.StartNode(t, map[string]string{"gregor.require.authentication": "true"}))
	if err != nil {
		t.Fatal(err)
	}
	d.options = map[string][]kgo.Opt{"@1": {loopback.WithTLS(id.Client())}}
	_, port, _ := strings.Cut(d.fromWord.Replace("@1"), ":")
	add := []string{staticListeners + ",TLS://:" + port, staticProtocols + ",TLS:SSL", "listener.name.tls.ssl.client.auth=required"}
	for key, value := range stores {
		add = append(add, "listener.name.tls."+key+"="+value)
	}
	for _, c := range []listenerChange{
		{"add a listener", add, "@P @C @1", nil},
		{"need no certificate", []string{"listener.name.tls.ssl.client.auth=requested"}, "@P @C @1", nil},
	} {
		if err := d.change(rig.Context(t), c); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{"add a listener: ok", "need no certificate: INVALID_REQUEST"} {
		if !slices.Contains(d.story, want) {
			t.Errorf("missing %q in %q", want, d.story)
		}
	}
}
