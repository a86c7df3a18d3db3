package login

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/sasl"
	"github.com/gregorbroker/gregor/protocol/tlsconfig"
)

// Command returns the security settings of a command that connects to a cluster. props are the
// properties of a Java client: security.protocol, ssl.*, sasl.mechanism and sasl.jaas.config. See also AddJavaKeys.
func Command(props map[string]string) (*conn.Security, error) {
	v, _ := configs.Resolve(props) // errors are ignored: they are about keys that only a node needs
	out, protocol := &conn.Security{}, strings.ToUpper(props["security.protocol"])
	switch protocol {
	case "", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return nil, fmt.Errorf("security.protocol: %s: use SASL_SSL, SSL, SASL_PLAINTEXT or PLAINTEXT", props["security.protocol"])
	}
	if strings.HasSuffix(protocol, "SSL") {
		if err := setCommandTLS(out, props, v); err != nil {
			return nil, err
		}
	}
	if strings.HasPrefix(protocol, "SASL_") {
		s := scope{values: v, mechanism: cmp.Or(strings.ToUpper(props["sasl.mechanism"]), sasl.GSSAPI)}
		if err := s.setLogin(out); err != nil {
			return nil, fmt.Errorf("sasl.mechanism: %w", err)
		}
	}
	return out, nil
}

func setCommandTLS(of *conn.Security, props clientProperties, v *configs.Values) error {
	l, err := tlsconfig.Load(v, tlsconfig.Options{Name: "client", ClientOnly: true})
	if err != nil {
		return err
	}
	verifies, err := props.verifiesServer()
	if verifies {
		of.Trusted = l.Trusted()
	}
	of.ClientTLS = func(host string) *tls.Config {
		c := l.Client(host)
		if !verifies {
			c.VerifyConnection = nil
		}
		return c
	}
	return err
}

func (s scope) setLogin(of *conn.Security) error {
	if s.mechanism == mskMechanism {
		l, err := s.mskLogin()
		of.Login = l.logIn
		return err
	}
	if !isMechanism(s.mechanism) {
		return fmt.Errorf("%w, or %s for Amazon MSK", unknownMechanism(s.mechanism), mskMechanism)
	}
	client, err := s.client()
	if err != nil {
		return err
	}
	client.AsksVersions = true
	of.Login = client.LogIn
	return nil
}
