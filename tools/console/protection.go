package console

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
)

// contentPolicy allows only the console's own files, and no inline script or style.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy", contentPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	// With no-referrer, forms would send "Origin: null", and without TLS that header is the only proof of their origin.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

var crossOrigin = http.NewCrossOriginProtection()

// refusal returns the status and the text for a request that another site may have caused, and 0 for all others.
func (o *Options) refusal(r *http.Request) (status int, text string) {
	site := r.Header.Get("Sec-Fetch-Site")
	followsLink := r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
	switch host := hostOf(r).Hostname(); {
	case !o.allowsHost(host):
		return http.StatusMisdirectedRequest, fmt.Sprintf("The console does not answer to the name %q. Add it to gregor.console.allowed.hosts, or to --allowed-hosts.", host)
	case crossOrigin.Check(r) != nil:
		return http.StatusForbidden, "The console accepts forms only from its own pages. If a proxy is in front of it, the proxy must pass the Host header on."
	case (site == "cross-site" || site == "same-site") && !followsLink:
		return http.StatusForbidden, "Other sites may link to the console, but may not load it."
	case r.Header.Get("Sec-Purpose") != "": // any site can ask for a prefetch, which looks like a click
		return http.StatusServiceUnavailable, "The console does not allow prefetching."
	}
	return 0, ""
}

// hostOf returns the host and port that the browser has asked for.
func hostOf(r *http.Request) *url.URL { return &url.URL{Host: r.Host} }

// allowsHost prevents DNS rebinding, with which a foreign site makes its own name point to the console. That gives the
// site no login, because cookies belong to a name. So a console with logins checks names only if it has a list.
func (o *Options) allowsHost(host string) bool {
	host = strings.TrimSuffix(host, ".")
	if configs.IsLoopback(host) || o.Logins && len(o.AllowedHosts) == 0 {
		return true
	}
	if _, err := netip.ParseAddr(host); err == nil && (o.Logins || o.AllowAnonymous) {
		return true
	}
	return slices.ContainsFunc(o.AllowedHosts, func(allowed string) bool { return strings.EqualFold(strings.TrimSuffix(allowed, "."), host) })
}

var hostName = lazyregexp.New(`^[\w.-]+$`)

func checkHosts(hosts []string) error {
	for _, host := range hosts {
		if _, err := netip.ParseAddr(host); err != nil && !hostName.MatchString(host) {
			return fmt.Errorf("%q is not a host name: write it without a scheme, port or wildcard, "+
				"such as console.example.com", host)
		}
	}
	return nil
}

// localAddress returns next if it is an address within the console, and else that of the first page.
func localAddress(next string) string {
	// Browsers read a backslash as a slash, and skip tabs and line ends.
	misleads := strings.ContainsFunc(next, func(r rune) bool { return r == '\\' || r <= ' ' || r == 0x7f })
	if misleads || !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") {
		return "/"
	}
	return next
}
