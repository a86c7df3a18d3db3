package login

import (
	"net/http"
	"net/url"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

// providerClient returns an HTTP client for an identity provider. The parameter endpoint is the provider's
// URL. The ssl.* settings, such as ssl.truststore.location, are options of the login module, as in
// Kafka. Without them, the client trusts the certificates that the operating system trusts.
func providerClient(m sasl.LoginModule, endpoint string, env configs.Environment) (*http.Client, error) {
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" {
		return &http.Client{}, err
	}
	v, _ := configs.Resolve(m.Options) // errors are ignored: they are about keys that only a node needs
	v = v.In(env)
	l, err := tlsconfig.Load(v, tlsconfig.Options{Name: "the identity provider", ClientOnly: true})
	if err != nil {
		return nil, err
	}
	return &http.Client{Transport: tlsTransport{l, v}}, nil
}

// tlsTransport checks the certificate of each server against the host name of that server. After a redirect, this
// is not the host of the first URL.
type tlsTransport struct {
	settings *tlsconfig.Listener
	values   *configs.Values
}

// RoundTrip implements http.RoundTripper. Requests are rare and not concurrent, so each reads the
// stores again and has its own connection.
func (t tlsTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	_, _ = t.settings.Reload(t.values) // after an error the present stores remain in use
	single := http.DefaultTransport.(*http.Transport).Clone()
	single.TLSClientConfig, single.DisableKeepAlives = t.settings.Client(req.URL.Hostname()), true
	return single.RoundTrip(req)
}

// followWithinServer allows a few redirects, but none to another server, because a redirect repeats the assertion.
func followWithinServer(next *http.Request, earlier []*http.Request) error {
	const most = 5
	if first := earlier[0].URL; next.URL.Scheme != first.Scheme || next.URL.Host != first.Host || len(earlier) > most {
		return http.ErrUseLastResponse
	}
	return nil
}
