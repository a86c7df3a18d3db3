package loopback

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// dialTimeout is franz-go's default.
const dialTimeout = 10 * time.Second

// DialContext connects to a port in memory, or else to one of the system.
func DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(address) // the dialer reports a wrong address
	if m, ok := byPort.Load(port); ok {
		time.Sleep(latency)
		return m.(*Memory).test.Dial(ctx, address)
	}
	return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
}

// Dial is like net.Dial.
func Dial(address string) (net.Conn, error) { return DialContext(context.Background(), "tcp", address) }

// DialTLS is like tls.Dial.
func DialTLS(address string, config *tls.Config) (*tls.Conn, error) {
	return dialTLS(context.Background(), address, config)
}

func dialTLS(ctx context.Context, address string, config *tls.Config) (*tls.Conn, error) {
	nc, err := DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if config = config.Clone(); config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address) // DialContext has refused other forms
	}
	secured := tls.Client(nc, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, err
	}
	return secured, nil
}

// NewClient is like kgo.NewClient. Its options have WithTLS in place of kgo.DialTLSConfig.
func NewClient(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.Dialer(DialContext)}, options...)...)
}

// WithTLS is the option for a client that uses TLS.
func WithTLS(config *tls.Config) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
		nc, err := dialTLS(ctx, address, config)
		if err != nil {
			return nil, err // not a nil *tls.Conn
		}
		return nc, nil
	})
}

// Get returns the status and the body of a page.
func Get(url string) (status int, body string, err error) {
	web := http.Client{Transport: &http.Transport{DialContext: DialContext, DisableKeepAlives: true, DisableCompression: true}}
	resp, err := web.Get(url)
	if err != nil {
		return 0, "", err
	}
	page, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(page), errors.Join(err, resp.Body.Close())
}
