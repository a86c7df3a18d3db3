package cloud

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/storage/objects"
)

func init() { firstRetryDelay, abortTimeout = 50*time.Microsecond, time.Minute }

// PrepareForTest keeps a store from connecting to anything but loopback.
func PrepareForTest(s objects.Store, trusted ...*x509.Certificate) {
	transport := s.(*bucket).client.transport
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		if to, _ := netip.ParseAddrPort(address); !to.Addr().IsLoopback() {
			return nil, fmt.Errorf("a test must not connect to %s", address)
		}
		return dial(ctx, network, address)
	}
	// Some clients of Amazon's SDK have their own dialer, but all ask for the proxy.
	proxy := transport.Proxy
	transport.Proxy = func(r *http.Request) (*url.URL, error) {
		if !isLoopback(r.URL) && r.Context().Value(unsentKey{}) == nil {
			return nil, fmt.Errorf("a test must not connect to %s", r.URL.Host)
		}
		return proxy(r)
	}
	for _, certificate := range trusted {
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		transport.TLSClientConfig.RootCAs.AddCert(certificate)
	}
}

// SetParts replaces the limits of the parts of S3, also by values that no server accepts.
func SetParts(s objects.Store, bytes, most int64) {
	store := s.(*bucket).service.(*amazon)
	store.partBytes, store.maxParts = bytes, most
}

type unsentKey struct{}

// UnsentRequest returns the request that would download a key, and the proxy for it. It stops that request before the
// transport looks for a connection.
func UnsentRequest(s objects.Store, key string) (unsent *http.Request, proxy string, err error) {
	transport := s.(*bucket).client.transport
	proxyFor := transport.Proxy
	defer func() { transport.Proxy = proxyFor }()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	transport.Proxy = func(r *http.Request) (*url.URL, error) {
		if !strings.HasSuffix(r.URL.Path, "/"+key) { // a request for credentials
			return proxyFor(r)
		}
		unsent = r.WithContext(context.WithValue(ctx, unsentKey{}, true))
		cancel()
		return nil, ctx.Err()
	}
	if _, err := s.GetAll(ctx, key, 1); unsent == nil {
		return nil, "", err
	}
	if u, _ := proxyFor(unsent); u != nil {
		proxy = u.String()
	}
	return unsent, proxy, nil
}

// BodyProtection reports whether an S3 store signs bodies, and whether it sends their CRC.
func BodyProtection(s objects.Store) (signed, crc bool) {
	store := s.(*bucket).service.(*amazon)
	return store.signBodies, store.sendCRC
}
