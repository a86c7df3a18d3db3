package rig

import (
	"context"
	"crypto/rand"
	"io"
	"maps"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/protocol/conn"
	mechanisms "github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// PingController logs in to the controller listener, and returns the error.
func PingController(t *testing.T, srv *node.Server, m sasl.Mechanism) error {
	cl := Client(t, srv, kgo.SeedBrokers(srv.Controller()), kgo.SASL(m), kgo.RequestRetries(0))
	defer cl.Close()
	_, err := cl.SeedBrokers()[0].Request(Context(t), kmsg.NewPtrApiVersionsRequest())
	return err
}

const (
	PlainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	ScramModule = "org.apache.kafka.common.security.scram.ScramLoginModule required "
	TokenModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
)

// WithLogins is the configuration of a node whose listeners all need a login. Every password
// contains the word "secret".
func WithLogins(extra map[string]string) map[string]string {
	p := map[string]string{
		"listener.security.protocol.map":                                  "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"inter.broker.listener.name":                                      "PLAINTEXT",
		"sasl.enabled.mechanisms":                                         "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
		"sasl.mechanism.inter.broker.protocol":                            "SCRAM-SHA-512",
		"sasl.mechanism.controller.protocol":                              "PLAIN",
		"listener.name.plaintext.plain.sasl.jaas.config":                  PlainModule + `user_admin="admin-secret" user_alice="alice-secret";`,
		"listener.name.plaintext.scram-sha-512.sasl.jaas.config":          ScramModule + `username="admin" password="scram-secret";`,
		"listener.name.controller.sasl.enabled.mechanisms":                "PLAIN",
		"listener.name.controller.plain.sasl.jaas.config":                 PlainModule + `username="node" password="node-secret" user_node="node-secret";`,
		"listener.name.plaintext.scram-sha-256.connections.max.reauth.ms": "3600000",
		"connection.failed.authentication.delay.ms":                       "40",
		"sasl.server.max.receive.size":                                    "1024",
		"gregor.http.allow.anonymous":                                     "true",
	}
	maps.Copy(p, extra)
	return p
}

// LoginUsers are the arguments of `gregor format` that add the users admin and bob.
var LoginUsers = []string{"--add-scram", "SCRAM-SHA-512=[name=admin,password=scram-secret]", "--add-scram", "SCRAM-SHA-256=[name=bob,password=bob-secret]"}

// Scram256 returns a login with SCRAM-SHA-256.
func Scram256(name, password string) sasl.Mechanism {
	return scram.Auth{User: name, Pass: password}.AsSha256Mechanism()
}

// Scram512 returns a login with SCRAM-SHA-512.
func Scram512(name, password string) sasl.Mechanism {
	return scram.Auth{User: name, Pass: password}.AsSha512Mechanism()
}

// saltedPasswords maps the arguments of a salting to its result.
var saltedPasswords sync.Map

// ScramLogin returns a SCRAM-SHA-256 login for a conn.Dialer. Like the commands, it does not salt the password again for
// each connection, which takes milliseconds.
func ScramLogin(name, password string) *conn.ClientLogin {
	salter := func(salt []byte, iterations int) ([]byte, error) {
		key := [...]any{password, string(salt), iterations}
		if salted, ok := saltedPasswords.Load(key); ok {
			return salted.([]byte), nil
		}
		salted, err := mechanisms.Hashes[mechanisms.ScramSHA256].SaltPassword(password, salt, iterations)
		if err == nil {
			saltedPasswords.Store(key, salted)
		}
		return salted, err
	}
	start := func(context.Context, string) (mechanisms.Client, error) {
		return mechanisms.NewSaltedScramClient(mechanisms.ScramSHA256, name, salter, false, rand.Reader), nil
	}
	return &conn.ClientLogin{Mechanism: mechanisms.ScramSHA256, Start: start}
}

// Ping logs in, sends a request, and returns the error.
func Ping(t *testing.T, srv *node.Server, m ...sasl.Mechanism) error {
	ctx, cancel := context.WithCancel(Context(t))
	defer cancel()
	cl := Client(t, srv, kgo.SASL(m...), kgo.RequestRetries(0))
	defer cl.Close()
	return cl.Ping(ctx)
}

// RefusedBeforeLogin checks that the node closes a connection if a request arrives before the login.
func RefusedBeforeLogin(t *testing.T, srv *node.Server) {
	for name, req := range map[string]kmsg.Request{"Metadata": kmsg.NewPtrMetadataRequest(), "Produce": kmsg.NewPtrProduceRequest(), "SaslAuthenticate": kmsg.NewPtrSASLAuthenticateRequest()} {
		c, err := loopback.Dial(srv.Addr())
		Must(t, err)
		defer c.Close()
		req.SetVersion(req.MaxVersion())
		if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
			t.Fatal(err)
		}
		if answer, err := io.ReadAll(c); err != nil || len(answer) > 0 {
			t.Errorf("%s: %x, %v", name, answer, err)
		}
	}
}

// EnvProvider is the class of the configuration provider that reads the environment.
const EnvProvider = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"

// PlainUser returns a login with PLAIN.
func PlainUser(name, password string) sasl.Mechanism {
	return plain.Auth{User: name, Pass: password}.AsMechanism()
}
