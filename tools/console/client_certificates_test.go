package console

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
)

func TestBrowserWithARevokedCertificateIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, id := rig.NewCA(t)
		browser, lists := rig.IssueCertificate(t, ca, "browser", nil), filepath.Join(t.TempDir(), "lists")
		rig.Must(t, ca.WriteRevocationList(lists, time.Hour))
		props := rig.Secured(t, id, "PEM", nil)
		maps.Copy(props, map[string]string{"gregor.console.listener": "https://localhost:9080", "gregor.ssl.crl.location": lists,
			"listener.name.console.ssl.client.auth": "required", "inter.broker.listener.name": "A", "listener.security.protocol.map": "A:PLAINTEXT"})
		v, _ := configs.Resolve(props) // the keys that only a node needs are missing
		s, _, err := ForNode(v, []configs.Endpoint{{Name: "A", Protocol: "PLAINTEXT"}}, zap.NewNop())
		rig.Must(t, err)
		listener, dial := conn.Pipe()
		s.listener = listener
		s.ConnectWith(func(context.Context, string) (net.Conn, error) { return nil, new(net.DNSError) })
		s.Start([]string{"broker.invalid:9092"})
		defer s.Close(t.Context())
		nc, err := dial(t.Context())
		rig.Must(t, err)
		client := tls.Client(nc, rig.AlwaysSend(browser))
		isServed := func() bool {
			defer time.Sleep(2 * renewalInterval)
			_, _ = io.WriteString(client, "HEAD /missing HTTP/1.1\r\nHost: localhost\r\n\r\n") // the read fails too
			_, err := http.ReadResponse(bufio.NewReader(client), &http.Request{Method: http.MethodHead})
			return err == nil
		}
		if first := isServed(); !first || !isServed() {
			t.Fatal("a valid certificate is disconnected")
		}
		rig.Must(t, ca.WriteRevocationList(lists, time.Hour, browser))
		time.Sleep(2 * renewalInterval)
		if isServed() {
			t.Error("the revoked certificate is served")
		}
	})
}
