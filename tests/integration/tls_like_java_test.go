package integration

import (
	"crypto/tls"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// Each store has the key of CN=ec, written by Java, OpenSSL or BouncyCastle.
func TestRareKeyStores(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		racetest.Skip(t, "the keys of ten stores take long to derive")
		dir, err := filepath.Abs("../../protocol/security/tlsconfig/testdata/stores")
		if err != nil {
			t.Fatal(err)
		}
		store := func(kind, file, password, keyPassword string) map[string]string {
			p := map[string]string{"ssl.keystore.type": kind, "ssl.keystore.location": filepath.Join(dir, file), "ssl.keystore.password": password, "ssl.key.password": keyPassword}
			maps.DeleteFunc(p, func(_, value string) bool { return value == "" })
			return p
		}
		listeners := map[string]map[string]string{
			"BER":          store("PKCS12", "ber_of_bouncycastle.p12", "secret", ""),
			"RC4":          store("PKCS12", "rc4.p12", "secret", ""),
			"RC2":          store("PKCS12", "rc2_40.p12", "secret", ""),
			"NO_CHECKSUM":  store("PKCS12", "no_checksum.p12", "secret", ""),
			"TWO_KEYS":     store("PKCS12", "two_keys.p12", "secret", ""),
			"SECRET_KEY":   store("PKCS12", "secret_key.p12", "secret", ""),
			"KEY_PASSWORD": store("PKCS12", "key_password.p12", "secret", "another"),
			"JCEKS":        store("JCEKS", "key_and_ca.jceks", "secret", "another"),
			"JCEKS_SECRET": store("JCEKS", "secret_keys.jceks", "secret", ""),
			"PEM":          store("PEM", "md5_des.pem", "", "secret"),
		}
		srv := rig.StartTLSListeners(t, "", nil, listeners)
		onlyEC := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}}
		for name := range listeners {
			if state, err := srv.Request(name, onlyEC); err != nil || state.PeerCertificates[0].Subject.CommonName != "ec" {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// A listener whose versions or suites Go lacks uses others that are at least as strong.
func TestReplacedVersionsAndSuites(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const aes128, aes256 = tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384
		const cbc = tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA
		ca, id := rig.NewCA(t)
		common, err := id.Properties(t.TempDir(), "JKS")
		if err != nil {
			t.Fatal(err)
		}
		srv := rig.StartTLSListeners(t, "", common, map[string]map[string]string{
			"OLD": {"ssl.enabled.protocols": "TLSv1,TLSv1.1"},
			"DHE": {"ssl.cipher.suites": "TLS_DHE_RSA_WITH_AES_128_GCM_SHA256,TLS_DHE_RSA_WITH_AES_256_GCM_SHA384"},
			"CBC": {"ssl.cipher.suites": "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA384"},
		})
		for _, c := range []struct {
			listener       string
			version, suite uint16
			works          bool
		}{
			{"OLD", tls.VersionTLS11, cbc, false}, {"OLD", tls.VersionTLS12, aes128, true}, {"OLD", tls.VersionTLS13, 0, true},
			{"DHE", tls.VersionTLS12, aes128, true}, {"DHE", tls.VersionTLS12, aes256, true}, {"DHE", tls.VersionTLS12, cbc, false},
			{"CBC", tls.VersionTLS12, aes256, true}, {"CBC", tls.VersionTLS12, cbc, false},
			{"CBC", tls.VersionTLS12, aes128, false}, {"CBC", tls.VersionTLS13, 0, false}, // both would allow keys of 128 bits
		} {
			config := ca.Client()
			config.MinVersion, config.MaxVersion, config.CipherSuites = c.version, c.version, []uint16{c.suite}
			if _, err := srv.Request(c.listener, config); (err == nil) != c.works {
				t.Errorf("%s with %s and %s: %v", c.listener, tls.VersionName(c.version), tls.CipherSuiteName(c.suite), err)
			}
		}
		rig.CheckOneWarning(t, srv.Server, "OLD", "the supported versions are used instead")
		rig.CheckOneWarning(t, srv.Server, "DHE", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 are used instead")
		rig.CheckOneWarning(t, srv.Server, "CBC", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 are used instead")
	})
}

// The rule has a lookahead and a possessive quantifier, which Go's package regexp lacks.
func TestMappingRuleInJavasSyntax(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, id := rig.NewCA(t)
		props, err := id.Properties(t.TempDir(), "JKS")
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "audit.log")
		props["gregor.audit.log.file"] = file
		srv := rig.StartTLSListeners(t, "", props, map[string]map[string]string{
			"MAPPED": {"ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=(?!admin)([a-z]++),.*$/$1/U,DEFAULT"},
		})
		for name, want := range map[string]string{"alice": "User:ALICE", "admin": "User:CN=admin,O=gregor"} {
			if _, err := srv.Request("MAPPED", rig.IssueCertificate(t, ca, name, nil).Client()); err != nil {
				t.Fatal(err)
			}
			rig.Until(t, want+" in the audit log", func() bool {
				log, err := os.ReadFile(file)
				return err == nil && strings.Contains(string(log), `"principal":"`+want+`"`)
			})
		}
	})
}

// As in Kafka, a controller starts without a key for its first listener, and serves its other listeners.
func TestControllerListenerWithoutKey(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ports, err := rig.Gregor(t).On().FreePorts(1)
		if err != nil {
			t.Fatal(err)
		}
		srv := rig.NewNode(t, node.Place{Roles: "controller", Static: true}, nil)
		listeners := fmt.Sprintf("listeners=TLS://127.0.0.1:%d,CONTROLLER://%s", ports[0], srv.Controller())
		err = srv.Start(listeners, "advertised."+listeners, "controller.listener.names=TLS,CONTROLLER",
			"listener.security.protocol.map=TLS:SSL,CONTROLLER:PLAINTEXT")
		if err != nil {
			t.Fatal(err)
		}
		rig.CheckOneWarning(t, srv, "TLS", "no client can connect: ssl.keystore.location is not set")
	})
}
