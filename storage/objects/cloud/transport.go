package cloud

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"time"

	"golang.org/x/net/http/httpproxy"

	"github.com/gregorbroker/gregor/storage/objects"
)

// idleConnections covers 32 parallel downloads and as many parts of uploads.
const idleConnections = 64

// newTransport returns a transport for HTTP/1.1. HTTP/2 would put all parallel ranges into one connection, whose rate
// the stores limit.
func newTransport(s *objects.Settings) *http.Transport {
	var dialer net.Dialer
	dialer.Timeout = s.Timeout
	return &http.Transport{
		Proxy: readProxy(s),
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return largeWrites{c}, nil
		},
		TLSClientConfig:     &tls.Config{ClientSessionCache: tls.NewLRUClientSessionCache(4)},
		TLSHandshakeTimeout: s.Timeout,
		DisableCompression:  true,
		MaxIdleConnsPerHost: idleConnections,
		IdleConnTimeout:     15 * time.Second, // S3 closes a connection after about 20 s
	}
}

// largeWrites sends bodies without TLS in larger pieces than io.Copy does, to save system calls.
type largeWrites struct{ net.Conn }

func (c largeWrites) ReadFrom(r io.Reader) (int64, error) {
	buffer := copyBuffers.Get().(*[copyBufferBytes]byte)
	defer copyBuffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{c.Conn}, r, buffer[:])
}

// readProxy returns the plugin's SOCKS5 proxy, or the proxies of the environment.
func readProxy(s *objects.Settings) func(*http.Request) (*url.URL, error) {
	s.Together("proxy.host", "proxy.port")
	s.Together("proxy.port", "proxy.host")
	s.Together("proxy.username", "proxy.password")
	s.Together("proxy.password", "proxy.username")
	s.Together("proxy.username", "proxy.host")
	proxyFor := (&httpproxy.Config{
		HTTPProxy:  s.Variable("HTTP_PROXY", "http_proxy"),
		HTTPSProxy: s.Variable("HTTPS_PROXY", "https_proxy"),
		NoProxy:    s.Variable("NO_PROXY", "no_proxy"),
	}).ProxyFunc()
	if port := s.Number("proxy.port", 1, 65535); port != 0 {
		socks := &url.URL{Scheme: "socks5", Host: net.JoinHostPort(s.Text("proxy.host"), strconv.FormatInt(port, 10))}
		if user := s.Text("proxy.username"); user != "" {
			socks.User = url.UserPassword(user, s.Secret("proxy.password"))
		}
		proxyFor = func(*url.URL) (*url.URL, error) { return socks, nil }
	}
	return func(r *http.Request) (*url.URL, error) {
		// The services that give a machine its credentials are reachable only from that machine.
		if isMachineService(r.URL) {
			return nil, nil
		}
		return proxyFor(r.URL)
	}
}

// isMachineService reports whether an address is one at which a cloud serves the machine itself.
func isMachineService(u *url.URL) bool {
	address, _ := netip.ParseAddr(u.Hostname())
	return address.IsLinkLocalUnicast() || netip.MustParsePrefix("fd00:ec2::/64").Contains(address)
}

func isLoopback(u *url.URL) bool {
	address, _ := netip.ParseAddr(u.Hostname())
	return address.IsLoopback() || u.Hostname() == "localhost"
}
