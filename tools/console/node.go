package console

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
	"github.com/gregorbroker/gregor/tools/admin/dial"
)

// tlsName is the listener's name in the keys of the console's certificate, such as listener.name.console.ssl.keystore.location.
const tlsName = "console"

// ForNode returns the server that the keys gregor.console.* describe, or nil if it is off. It opens no port. It also
// returns the index of the listener in `advertised` that the console connects to.
func ForNode(v *configs.Values, advertised []configs.Endpoint, log *zap.Logger) (s *Server, listener int, err error) {
	key := prop.GregorConsoleListener
	if v.String(key) == "" {
		return nil, 0, nil
	}
	if listener, err = chooseListener(v, advertised); err != nil {
		return nil, 0, err
	}
	e := advertised[listener]
	address, secure := configs.SplitScheme(v.String(key))
	s = &Server{address: address, setting: key.Name(), options: Options{
		Connection: dial.Connection{Dialer: &conn.Dialer{Security: new(conn.Security), Timeout: dial.Timeout}},
		Logins:     usesSASL(e), AllowAnonymous: v.Bool(prop.GregorConsoleAllowAnonymous), AllowedHosts: v.List(prop.GregorConsoleAllowedHosts),
		ClusterName: asUTF8(v.String(prop.GregorConsoleClusterName)),
		ReadOnly:    v.Bool(prop.GregorConsoleReadOnly), HideRecords: v.Bool(prop.GregorConsoleHideRecords), Log: log,
	}}
	if err := checkHosts(s.options.AllowedHosts); err != nil {
		return nil, 0, fmt.Errorf("%s: %w", prop.GregorConsoleAllowedHosts, err)
	}
	err = errors.Join(s.refuseAnonymous(v, e), s.refuseSharedPort(v))
	if err == nil && secure {
		err = s.loadCertificate(v)
	}
	if err == nil && strings.HasSuffix(e.Protocol, "SSL") {
		err = s.loadTrust(v, e)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %w", key, err)
	}
	return s, listener, nil
}

func usesSASL(e configs.Endpoint) bool { return strings.HasPrefix(e.Protocol, "SASL_") }

func needsCertificate(v *configs.Values, e configs.Endpoint) bool {
	if usesSASL(e) && !v.IsSet(prop.SSLClientAuth.OfListener(strings.ToLower(e.Name))) { // KIP-684
		return false
	}
	return strings.HasSuffix(e.Protocol, "SSL") && v.Listener(e.Name).String(prop.SSLClientAuth) == "required"
}

// chooseListener returns the index of the console's listener. If a listener identifies its clients, one that does not
// is used only when it is named: it is often meant for brokers, whose anonymous user may do everything.
func chooseListener(v *configs.Values, advertised []configs.Endpoint) (int, error) {
	key := prop.GregorConsoleBrokerListenerName
	if len(advertised) == 0 {
		return 0, fmt.Errorf("%s: this node is only a controller, and the console needs a broker: set the key on a broker, or run gregor console", prop.GregorConsoleListener)
	}
	if name := v.String(key); name != "" {
		i := slices.IndexFunc(advertised, func(e configs.Endpoint) bool { return strings.EqualFold(e.Name, name) })
		if i < 0 {
			return 0, fmt.Errorf("%s: the broker advertises no listener %s: write a name such as %s", key, name, advertised[0].Name)
		}
		if err := checkListener(v, advertised[i]); err != nil {
			return 0, fmt.Errorf("%s: %w", key, err)
		}
		return i, nil
	}
	identifies := func(e configs.Endpoint) bool { return usesSASL(e) || needsCertificate(v, e) }
	interBroker, _ := v.InterBrokerListener() // an error has ended the start before
	chosen, problem := -1, error(nil)
	for i, e := range advertised {
		if !identifies(e) && slices.ContainsFunc(advertised, identifies) {
			continue
		}
		if err := checkListener(v, e); err != nil {
			problem = err
		} else if chosen < 0 || advertised[chosen].Name == interBroker {
			chosen = i
		}
	}
	if chosen < 0 {
		return 0, fmt.Errorf("%s: %w; or name another listener in %s", prop.GregorConsoleListener, problem, key)
	}
	return chosen, nil
}

// checkListener returns an error if the users of the console cannot use a listener.
func checkListener(v *configs.Values, e configs.Endpoint) error {
	if needsCertificate(v, e) {
		return fmt.Errorf("listener %s requires a client certificate, and the console never uses the node's: add a listener with SASL_SSL, or run gregor console with your certificate", e.Name)
	}
	if mechanisms := v.Listener(e.Name).List(prop.SASLEnabledMechanisms); usesSASL(e) && len(methodsFor(mechanisms, true)) == 0 {
		return errNoMethod("listener "+e.Name, mechanisms)
	}
	return nil
}

func (s *Server) refuseAnonymous(v *configs.Values, e configs.Endpoint) error {
	const cause = "other machines could use the console without a login, because listener %s has none: listen on localhost, or give the broker a listener with SASL"
	switch {
	case s.options.Logins || s.isLocal():
		return nil
	case v.Bool(prop.GregorRequireAuthentication):
		return fmt.Errorf(cause+" (%s is true)", e.Name, prop.GregorRequireAuthentication)
	case !s.options.AllowAnonymous:
		return fmt.Errorf(cause+", or set %s=true", e.Name, prop.GregorConsoleAllowAnonymous)
	}
	return nil
}

func (s *Server) refuseSharedPort(v *configs.Values) error {
	_, port, _ := net.SplitHostPort(s.address)
	shares := func(otherHost, otherPort string) bool {
		return port != "0" && port == otherPort && (s.host() == otherHost || isWildcard(s.host()) || isWildcard(otherHost))
	}
	listeners, _ := v.Listeners() // an error has ended the start before
	for _, e := range listeners {
		if shares(e.Host, strconv.Itoa(e.Port)) {
			return fmt.Errorf("%s is also the port of %s: choose another one", s.address, e)
		}
	}
	if host, other, err := net.SplitHostPort(v.String(prop.GregorHTTPListener)); err == nil && shares(host, other) {
		return fmt.Errorf("%s is also the port of %s: choose another one", s.address, prop.GregorHTTPListener)
	}
	return nil
}

// loadStores reads the ssl.* keys of a listener, and returns a function for their present state.
func (s *Server) loadStores(v *configs.Values, o tlsconfig.Options) (func() *tlsconfig.Listener, error) {
	l, err := tlsconfig.Load(v, o)
	if err != nil {
		return nil, err
	}
	r := s.addRenewal(func() error {
		changed, err := l.Reload(v)
		if changed {
			s.options.Log.Info("The console uses new certificates", zap.String("listener", l.Name))
		}
		return err
	})
	return func() *tlsconfig.Listener {
		r.run(renewalInterval)
		return l
	}, nil
}

func (s *Server) loadCertificate(v *configs.Values) error {
	if err := v.CheckListener(tlsName); err != nil {
		return err
	}
	// As for a listener with SASL, ssl.client.auth applies only with the listener's prefix.
	stores, err := s.loadStores(v, tlsconfig.Options{Name: tlsName, SASL: true})
	s.tls = func() *tls.Config { return stores().Server() }
	s.checkRevoked = func(chain []*x509.Certificate) error { return stores().CheckRevoked(chain) }
	return err
}

// loadTrust makes the console trust the listener's trust store, and this node's own certificate, because a single
// node often has no trust store.
func (s *Server) loadTrust(v *configs.Values, e configs.Endpoint) error {
	stores, err := s.loadStores(v, tlsconfig.Options{Name: e.Name, SASL: usesSASL(e), ClientOnly: true})
	s.options.Connection.Dialer.Security.ClientTLS = func(host string) *tls.Config {
		c := stores().Client(host)
		own, verify := c.Certificates, c.VerifyConnection
		c.Certificates = nil // with ssl.client.auth=requested, they would make every browser this node
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if slices.ContainsFunc(own, func(c tls.Certificate) bool { return c.Leaf.Equal(state.PeerCertificates[0]) }) {
				return nil
			}
			return verify(state)
		}
		return c
	}
	return err
}

// asUTF8 repairs a text of a file in UTF-8, which a node reads as ISO-8859-1 like Kafka. Other texts stay as they are:
// hardly any that is meant as ISO-8859-1 is also valid UTF-8.
func asUTF8(text string) string {
	var raw []byte
	for _, r := range text {
		if r > unicode.MaxLatin1 {
			return text
		}
		raw = append(raw, byte(r))
	}
	if !utf8.Valid(raw) {
		return text
	}
	return string(raw)
}
