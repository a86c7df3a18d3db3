package system

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// Three nodes use TLS for all connections.
func TestClusterWithTLSEverywhere(t *testing.T) {
	t.Parallel()
	_, id := rig.NewCA(t)
	nodes := rig.StartThree(t, node.Place{TLS: id.Client()}, rig.Secured(t, id, "PKCS12", map[string]string{"ssl.client.auth": "required"}))
	cl := rig.Client(t, nodes[0], loopback.WithTLS(id.Client()))
	if err := rig.TopicCreated(kadm.NewClient(cl).CreateTopic(rig.Context(t), 1, 3, nil, "secured")); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(rig.Context(t), &kgo.Record{Topic: "secured", Value: []byte("copied with TLS")}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	p, err := id.Properties(t.TempDir(), "JKS")
	if err != nil {
		t.Fatal(err)
	}
	config := "security.protocol=SSL\n"
	for key, value := range p {
		config += key + "=" + value + "\n"
	}
	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := gregorCommand(t, "group", "list", "-b", nodes[0].Addr(), "--command-config", file); err != nil {
		t.Errorf("gregor group list: %v\n%s", err, out)
	}
}
