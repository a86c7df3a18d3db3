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
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
)

func TestBrowserWithARevokedCertificateIsDisconnected(t *testing.T) {
	t.Run("new content", func(t *testing.T) { revokeBrowser(t, "lists") })
	t.Run("dynamic location", func(t *testing.T) { revokeBrowser(t, "other") })
}

// revokeBrowser writes the revoking list to a file of this name, which then is the node's gregor.ssl.crl.location.
func revokeBrowser(t *testing.T, file string) {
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
		var present atomic.Pointer[configs.Values]
		present.Store(v)
		s.FollowTLS(present.Load)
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
		lists = filepath.Join(filepath.Dir(lists), file)
		rig.Must(t, ca.WriteRevocationList(lists, time.Hour, browser))
		props = maps.Clone(props)
		props["gregor.ssl.crl.location"] = lists
		v, _ = configs.Resolve(props)
		present.Store(v)
		time.Sleep(2 * renewalInterval)
		if isServed() {
			t.Error("the revoked certificate is served")
		}
	})
}
