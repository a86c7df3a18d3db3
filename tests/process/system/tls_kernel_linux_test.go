package system

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// With gregor.ssl.kernel.enable, the kernel encrypts the records for a consumer. If it cannot, the
// node warns and encrypts them itself. `make ktls` runs this test on a kernel that can.
func TestKernelTLS(t *testing.T) {
	t.Parallel()
	_, id := rig.NewCA(t)
	srv := rig.StartAt(t, node.Place{TLS: id.Client()}, rig.Secured(t, id, "PEM", map[string]string{"gregor.ssl.kernel.enable": "true", "gregor.http.listener": "127.0.0.1:0"}))
	c, err := tls.Dial("tcp", srv.Addr(), id.Client())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.ConnectionState().CipherSuite == tls.TLS_CHACHA20_POLY1305_SHA256 {
		t.Skip("this processor has no AES instructions")
	}
	cl := rig.Client(t, srv, loopback.WithTLS(id.Client()), kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics("t"))
	for i := range 3 {
		value := make([]byte, 500_000)
		rand.Read(value)
		if err := cl.ProduceSync(rig.Context(t), &kgo.Record{Topic: "t", Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		fetched := cl.PollFetches(rig.Context(t))
		if got := fetched.Records(); len(got) != 1 || !bytes.Equal(got[0].Value, value) {
			t.Fatalf("record %d was not read as it was written: %d records, error %v", i, len(got), fetched.Err())
		}
	}
	want := "1"
	if _, err := os.Stat("/proc/net/tls_stat"); err != nil {
		want = "0"
		rig.Until(t, "a warning", func() bool { return strings.Contains(srv.Output(), "The kernel cannot encrypt") })
	}
	if got := rig.Metric(t, srv, "gregor_tls_kernel_connections_total"); got != want {
		t.Errorf("the kernel encrypts %s connections, want %s", got, want)
	}
}
