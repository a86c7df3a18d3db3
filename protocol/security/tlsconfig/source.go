package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// source has the properties of a listener and the content of the files that they name. Two equal
// sources give the same configuration. A source contains secrets and must not be printed.
type source struct {
	keyStore, trustStore                   store
	keyPassword                            string
	key, chain                             string // ssl.keystore.key, ssl.keystore.certificate.chain
	enabledProtocols, cipherSuites         string // separated by commas
	clientAuth, identification, rules      string
	allowNameChanges, allowAltNamesChanges bool
	defaultTrustError                      string // why the file of javax.net.ssl.trustStore cannot be read
	defaultTrustNone                       bool   // javax.net.ssl.trustStore is NONE
}

// store is a key store or a trust store.
type store struct {
	kind, path, password string
	hasPassword          bool   // the password may be empty
	content              string // of the file, or the certificates of ssl.truststore.certificates
}

// read returns the present properties of the listener and the content of its files.
func (l *Listener) read(v *configs.Values) (s source, err error) {
	v = v.Listener(l.Name)
	s = source{
		keyPassword: string(v.Secret(prop.SSLKeyPassword)), key: string(v.Secret(prop.SSLKeystoreKey)), chain: string(v.Secret(prop.SSLKeystoreCertificateChain)),
		enabledProtocols: strings.Join(v.List(prop.SSLEnabledProtocols), ","), cipherSuites: strings.Join(v.List(prop.SSLCipherSuites), ","),
		clientAuth: v.String(prop.SSLClientAuth), identification: v.String(prop.SSLEndpointIdentificationAlgorithm), rules: v.String(prop.SSLPrincipalMappingRules),
		allowNameChanges: v.Bool(prop.SSLAllowDNChanges), allowAltNamesChanges: v.Bool(prop.SSLAllowSANChanges),
	}
	if l.SASL && !v.IsSet(prop.SSLClientAuth.OfListener(strings.ToLower(l.Name))) {
		s.clientAuth = "none" // as in Kafka, ssl.client.auth without the listener's prefix does not apply to listeners with SASL (KIP-684)
	}
	// A company's authority chooses the subject itself. Nodes of gregor init are identified by their logins, and the
	// alternative names still protect them from another host's certificate.
	isOfInit := v.String(prop.GregorFormatClusterID) != ""
	if isOfInit && l.SASL && !v.IsSet(prop.SSLAllowDNChanges) {
		s.allowNameChanges = true
	}
	if s.keyStore, err = readStore(v, prop.SSLKeystoreType, prop.SSLKeystoreLocation, prop.SSLKeystorePassword); err == nil {
		s.trustStore, err = readStore(v, prop.SSLTruststoreType, prop.SSLTruststoreLocation, prop.SSLTruststorePassword)
	}
	if err == nil {
		err = s.check(string(v.Secret(prop.SSLTruststoreCertificates)))
	}
	if err == nil && s.trustStore.path == "" && s.trustStore.content == "" {
		err = s.readDefaultTrustStore(v.Environment().JavaProperties(), l.current.Load())
	}
	if l.SASL { // the login determines the principal
		s.rules = ""
	}
	return s, err
}

// maxStoreSize is the maximum size of a store, in bytes. The certificates of all public authorities need less than 1 MiB.
const maxStoreSize = 16 << 20

// readStore reads the file of a store.
func readStore(v *configs.Values, kind, location prop.String, password prop.Secret) (store, error) {
	s := store{kind: v.String(kind), path: v.String(location), password: string(v.Secret(password)), hasPassword: v.IsSet(password)}
	if s.path == "" {
		if s.password != "" {
			return s, fmt.Errorf("%s is set, but not %s", password, location)
		}
		return s, nil
	}
	if s.kind == "PEM" && s.password != "" {
		return s, fmt.Errorf("%s: a PEM file has no password; that of a private key is ssl.key.password", password)
	}
	content, err := configs.ReadRegularFile(s.path, maxStoreSize)
	s.content = string(content)
	if err != nil {
		err = fmt.Errorf("%s: %w", location, err)
	}
	return s, err
}

// readDefaultTrustStore reads the trust store that an option of Java names, if there is one. If the file
// cannot be read, the listener trusts the system's certificates, as in Java. But a listener that has
// started with the file keeps it. The argument now is the present configuration, or nil at the start.
func (s *source) readDefaultTrustStore(java map[string]string, now *generation) error {
	const name = "javax.net.ssl.trustStore"
	if java[name] == "" {
		return nil
	}
	if java[name] == "NONE" { // Java then uses an empty store, unless the store's type is a device such as PKCS11
		s.defaultTrustNone = true
		return nil
	}
	content, err := configs.ReadRegularFile(java[name], maxStoreSize)
	switch {
	case err == nil:
		s.trustStore = store{path: java[name], password: java[name+"Password"], content: string(content)}
	case now == nil || now.trust == nil:
		s.defaultTrustError = fmt.Sprintf("-D%s: %v", name, err)
	default:
		return fmt.Errorf("-D%s: %w", name, err)
	}
	return nil
}

// check returns an error if properties are missing or contradict each other, as in Kafka. It also
// stores the trusted certificates that are given as a property.
func (s *source) check(trusted string) error {
	switch {
	case (s.key == "") != (s.chain == ""):
		return errors.New("ssl.keystore.key and ssl.keystore.certificate.chain must be set together")
	case s.key != "" && s.keyStore.kind != "PEM":
		return fmt.Errorf("ssl.keystore.key needs ssl.keystore.type=PEM, which is %s", s.keyStore.kind)
	case s.key != "" && s.keyStore.path != "":
		return errors.New("ssl.keystore.key and ssl.keystore.location are both set: remove one of them")
	case s.keyStore.kind != "PEM" && s.keyStore.path != "" && !s.keyStore.hasPassword:
		return errors.New("ssl.keystore.password is not set: set it, or set ssl.keystore.type=PEM for a PEM file")
	case trusted != "" && s.trustStore.kind != "PEM":
		return fmt.Errorf("ssl.truststore.certificates needs ssl.truststore.type=PEM, which is %s", s.trustStore.kind)
	case trusted != "" && s.trustStore.path != "":
		return errors.New("ssl.truststore.certificates and ssl.truststore.location are both set: remove one of them")
	}
	if trusted != "" {
		s.trustStore.content = trusted
	}
	return nil
}

func (s *source) protocols() []string { return split(s.enabledProtocols) }
func (s *source) ciphers() []string   { return split(s.cipherSuites) }

// keys returns the private keys of the listener with their certificates.
func (s *source) keys() (keys []tls.Certificate, warnings []error, err error) {
	switch {
	case s.key == "" && s.keyStore.path == "":
		return nil, nil, nil
	case s.key != "":
		keys, err = pemKey(s.key, s.chain, s.keyPassword)
	case s.keyStore.kind == "PEM":
		keys, err = pemKey(s.keyStore.content, s.keyStore.content, s.keyPassword)
	default:
		password := s.keyPassword
		if password == "" {
			password = s.keyStore.password
		}
		keys, warnings, err = javaKeys([]byte(s.keyStore.content), s.keyStore.password, password)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("key store %s: %w", s.keyStore.path, err)
	}
	for i, w := range warnings {
		warnings[i] = fmt.Errorf("key store %s: %w", s.keyStore.path, w)
	}
	return keys, warnings, nil
}

// trusted returns the certificates that the trust store contains, or nil for the system's
// certificates. An empty store trusts nobody.
func (s *source) trusted() (pool *x509.CertPool, certs []*x509.Certificate, warnings []error, err error) {
	t := s.trustStore
	if s.defaultTrustError != "" {
		return nil, nil, []error{fmt.Errorf("%s: the system's certificates are trusted instead; correct the path", s.defaultTrustError)}, nil
	}
	if s.defaultTrustNone {
		return x509.NewCertPool(), nil, []error{errors.New("-Djavax.net.ssl.trustStore=NONE: no certificate is trusted: " +
			"set ssl.truststore.location if this listener must verify certificates")}, nil
	}
	if t.content == "" && t.path == "" {
		return nil, nil, nil, nil
	}
	var encoded [][]byte
	if t.kind == "PEM" {
		encoded, err = pemCertificates(t.content)
	} else {
		encoded, err = javaTrusted([]byte(t.content), t.password)
	}
	if err != nil {
		return nil, nil, nil, fmt.Errorf("trust store %s: %w", t.path, err)
	}
	certs, unreadable := parseCertificates(encoded)
	for _, err := range unreadable {
		warnings = append(warnings, fmt.Errorf("trust store %s: %w: it is not trusted; remove or replace it", t.path, err))
	}
	if len(encoded) == 0 {
		warnings = append(warnings, fmt.Errorf("trust store %s has no trusted certificate: add one with keytool -importcert, "+
			"or set ssl.truststore.password if the certificates are encrypted", t.path))
	}
	pool, expired := trustAnchors(certs)
	if expired != nil {
		warnings = append(warnings, fmt.Errorf("trust store %s: %w", t.path, expired))
	}
	return pool, certs, warnings, nil
}
