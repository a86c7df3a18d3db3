// Package tlsconfig turns the ssl.* properties of a listener into configurations of crypto/tls. It reads key stores and
// trust stores, maps certificates to principals, and replaces certificates while the node runs.
//
// Stores may use old ciphers such as RC2 and RC4, which protect only the file. Certificates with SHA-1 signatures are
// refused, because they can be forged.
//
// As in Apache Kafka, a node starts although a listener has no private key. The node logs a warning, and every
// handshake on that listener fails. The inter-broker listener must have a key.
package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// Listener has the TLS configuration of one listener. Connections use the configuration that is current when they begin.
type Listener struct {
	Options
	current atomic.Pointer[generation]
}

// Options describe a listener.
type Options struct {
	Name string
	Host string // the advertised host; "" if there is none
	SASL bool   // the security protocol is SASL_SSL, not SSL
	// ClientOnly is true if this node does not have the listener, but connects to it on other nodes. This
	// node then needs a certificate only if the other nodes ask for one.
	ClientOnly bool
	// InterBroker is true for the listener by which brokers connect to each other. Each broker must then
	// accept the certificates of the other brokers.
	InterBroker bool
	// NodeListeners are the names of the listeners with TLS by which nodes connect to each other. If this listener
	// is one of them or has the same stores, a new certificate must be trusted as the present one is.
	NodeListeners []string
	// KeyOptional is true if the listener may open without a private key, as in Kafka. Every handshake
	// then fails.
	KeyOptional bool
}

// generation is the TLS configuration of a listener. Each change of the configuration creates a new
// generation.
type generation struct {
	source      source
	server      *tls.Config
	client      *tls.Config // without the name of the server
	trust       *x509.CertPool
	anchors     []*x509.Certificate // the content of trust
	rules       []mappingRule
	revocations *revocations // nil without gregor.ssl.crl.location
	// warnings describe the parts of the configuration that cannot be used.
	warnings []error
	selfTest error // the result of Listener.selfTest when the generation was created
}

// Load reads the configuration of a listener.
func Load(v *configs.Values, o Options) (*Listener, error) {
	l := &Listener{Options: o}
	s, err := l.read(v)
	if err != nil {
		return nil, l.describe(err)
	}
	g, err := l.build(s)
	if err == nil {
		g.selfTest = l.selfTest(g, v)
	}
	if err == nil && l.InterBroker {
		if err = g.selfTest; err != nil && len(g.warnings) > 0 {
			err = fmt.Errorf("%w; %w", err, g.warnings[0])
		}
	}
	if err != nil {
		return nil, l.describe(err)
	}
	l.current.Store(g)
	if _, err := l.ReloadRevocations(v); err != nil {
		return nil, err
	}
	return l, nil
}

// Clone returns a listener with the present configuration, which can be reloaded independently of l.
func (l *Listener) Clone() *Listener {
	clone := &Listener{Options: l.Options}
	clone.current.Store(l.current.Load())
	return clone
}

func (l *Listener) describe(err error) error {
	return fmt.Errorf("TLS of listener %s: %w", l.Name, err)
}

// Warnings returns one line for each part of the present configuration that cannot be used.
func (l *Listener) Warnings() (out []string) {
	g := l.current.Load()
	for _, w := range g.warnings {
		out = append(out, l.describe(w).Error())
	}
	if err := g.checkHost(l.Host); err != nil {
		out = append(out, l.describe(err).Error())
	}
	return out
}

// checkHost returns an error if clients that check names accept none of the certificates for a host. Nothing else shows
// this at the node itself, which can still connect to the others.
func (g *generation) checkHost(host string) (err error) {
	if host == "" || g.source.identification == "" {
		return nil
	}
	for _, c := range g.server.Certificates {
		if err = verifyHost(c.Leaf, host); err == nil {
			return nil
		}
		err = fmt.Errorf("clients and other nodes will refuse the certificate: %w: issue one for the host in advertised.listeners", err)
	}
	return err
}

// Server returns the configuration for a connection that was accepted.
func (l *Listener) Server() *tls.Config { return l.current.Load().server }

// Client returns the configuration for a connection to host.
func (l *Listener) Client(host string) *tls.Config {
	g := l.current.Load()
	c := g.client.Clone()
	c.ServerName = host // if host is an IP address, crypto/tls does not send it
	if g.source.identification == "" {
		host = ""
	}
	verify := g.verifyServer(host)
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := verify(s); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err} // as the check in crypto/tls does
		}
		return nil
	}
	return c
}

// Identify returns the principal of a client with a certificate.
func (l *Listener) Identify(c *x509.Certificate) (principal.Principal, error) {
	name, err := distinguishedName(c.RawSubject)
	if err != nil {
		return principal.Principal{}, fmt.Errorf("subject of a client's certificate: %w", err)
	}
	user, err := mapName(l.current.Load().rules, name)
	return principal.Principal{Type: principal.User, Name: user}, err
}

// build creates the TLS configurations.
func (l *Listener) build(s source) (*generation, error) {
	keys, keyWarnings, err := l.keys(s)
	if err != nil {
		return nil, err
	}
	g := &generation{source: s, server: &tls.Config{Certificates: keys, DynamicRecordSizingDisabled: true}} // like Java, use fewer and larger TLS records
	if g.trust, g.anchors, g.warnings, err = s.trusted(); err != nil {
		return nil, err
	}
	if g.rules, err = parseMappingRules(s.rules); err != nil {
		return nil, err
	}
	versionWarnings, err := limitVersions(g.server, s.protocols())
	if err != nil {
		return nil, err
	}
	cipherWarnings, err := limitCiphers(g.server, s.ciphers())
	if err != nil {
		return nil, err
	}
	g.warnings = slices.Concat(g.warnings, keyWarnings, versionWarnings, cipherWarnings)
	g.client = g.server.Clone()
	g.client.InsecureSkipVerify = true // verifyServer verifies the server
	g.server.ClientCAs = g.trust       // only tells clients the names of the authorities
	g.server.VerifyConnection = g.verifyClient
	switch s.clientAuth {
	case "required":
		g.server.ClientAuth = tls.RequireAnyClientCert
	case "requested":
		g.server.ClientAuth = tls.RequestClientCert
	}
	if err := l.checkOwnCertificates(g); err != nil {
		return nil, err
	}
	return g, nil
}

// keys is like source.keys, but also checks that the listener has a key if it needs one.
func (l *Listener) keys(s source) (keys []tls.Certificate, warnings []error, err error) {
	keys, warnings, err = s.keys()
	if err != nil || len(keys) > 0 || l.ClientOnly {
		return keys, warnings, err
	}
	cause := "ssl.keystore.location is not set"
	if s.keyStore.path != "" {
		cause = "key store " + s.keyStore.path + " has no private key"
	}
	err = fmt.Errorf("%s: a listener with TLS needs a key store with a private key and its certificate", cause)
	if now := l.current.Load(); !l.KeyOptional || now != nil && len(now.server.Certificates) > 0 {
		return nil, nil, err
	}
	return nil, []error{fmt.Errorf("no client can connect: %w", err)}, nil
}

func split(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}
