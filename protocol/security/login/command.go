package login

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

// Command returns the security settings of a command that connects to a cluster. props are the
// properties of a Java client: security.protocol, ssl.*, sasl.mechanism and sasl.jaas.config. See also AddJavaKeys.
func Command(props map[string]string) (*conn.Security, error) {
	return CommandFollowing(props, func() map[string]string { return nil })
}

// CommandFollowing is Command for the properties of a file. If they contain the trusted certificates themselves, as those
// of gregor init do, each new connection takes these from readAgain, which returns nil after an error.
func CommandFollowing(props map[string]string, readAgain func() map[string]string) (*conn.Security, error) {
	v, _ := configs.Resolve(props) // errors are ignored: they are about keys that only a node needs
	out, protocol := &conn.Security{}, strings.ToUpper(props["security.protocol"])
	switch protocol {
	case "", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return nil, fmt.Errorf("security.protocol: %s: use SASL_SSL, SSL, SASL_PLAINTEXT or PLAINTEXT", props["security.protocol"])
	}
	if strings.HasSuffix(protocol, "SSL") {
		if err := setCommandTLS(out, props, v, readAgain); err != nil {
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

func setCommandTLS(of *conn.Security, props clientProperties, v *configs.Values, readAgain func() map[string]string) error {
	l, err := tlsconfig.Load(v, tlsconfig.Options{Name: "client", ClientOnly: true})
	if err != nil {
		return err
	}
	verifies, err := props.verifiesServer()
	if verifies {
		of.Trusted = l.Trusted()
	}
	// The console and the mirror outlive a certificate authority, so each new connection reads the stores again.
	// Unchanged files are not parsed, and reading them costs far less than the handshake.
	var latest atomic.Pointer[commandStores]
	latest.Store(&commandStores{v, l})
	of.ClientTLS = func(host string) *tls.Config {
		before := latest.Load()
		present := before.reload(readAgain)
		latest.CompareAndSwap(before, present) // a slow read must not replace a later one
		c := present.settings.Client(host)
		if !verifies {
			c.VerifyConnection = nil
		}
		return c
	}
	return err
}

// commandStores are the stores that a command has read at one time. They never change, so connections need no lock.
type commandStores struct {
	values   *configs.Values
	settings *tlsconfig.Listener
}

// reload reads the files again. After an error, such as a half-written file, the result has the previous stores.
func (s *commandStores) reload(readAgain func() map[string]string) *commandStores {
	next := &commandStores{withPresentTrust(s.values, readAgain), s.settings.Clone()}
	_, _ = next.settings.Reload(next.values)
	return next
}

// withPresentTrust ignores a file that has lost the key, because the command would then trust the system's authorities.
func withPresentTrust(v *configs.Values, readAgain func() map[string]string) *configs.Values {
	key := prop.SSLTruststoreCertificates.Name()
	old, _ := v.Raw(key)
	if old == "" {
		return v
	}
	present := readAgain()[key]
	if strings.TrimSpace(present) == "" || present == old {
		return v
	}
	return v.Overlay(map[string]string{key: present})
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
