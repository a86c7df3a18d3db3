package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/cli"
)

const kafkasAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

func awaitFinding(t *testing.T, srv *node.Server, texts ...string) {
	t.Helper()
	rig.Until(t, "doctor to find "+texts[0], func() bool {
		out, err := rig.Command(t, cli.DoctorCommand(), srv.Addr())
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return false
			}
		}
		return err != nil
	})
}

func TestUnenforcedRestrictionStopsEveryNode(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const plugin, line = "client.quota.callback.class=io.example.Mine", "io.example.Mine is not enforced"
		srv := rig.NewNode(t, node.Place{}, nil)
		for range 2 { // a refused start does not count as a run
			if err := srv.Start(plugin); err == nil || !strings.Contains(srv.Output(), line) {
				t.Fatalf("the first start: %v\n%s", err, srv.Output())
			}
		}
		rig.Must(t, srv.Start())
		rig.Must(t, srv.Kill())
		_ = os.Remove(filepath.Join(srv.MetadataDir(), privatefile.RestrictionsEnforced)) // no file decides the refusal
		if err := srv.Start(plugin); err == nil || !strings.Contains(srv.Output(), line) {
			t.Fatalf("a node that has run before: %v\n%s", err, srv.Output())
		}
	})
}

// storeUnchecked stores a dynamic value of node 1, as Apache Kafka could have. A controller accepts every value.
func storeUnchecked(t *testing.T, controller *rig.Session, key, value string) {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker,
		ResourceName: "1", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}
	_, err := controller.Do(rig.Context(t), &kmsg.IncrementalAlterConfigsRequest{Version: 1,
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}})
	rig.Must(t, err)
}

// removePrivateFiles makes the metadata log look like one of Apache Kafka.
func removePrivateFiles(t *testing.T, srv *node.Server) {
	for _, name := range []string{privatefile.HighWatermark, privatefile.LastCommitted} {
		rig.Must(t, os.Remove(filepath.Join(srv.MetadataDir(), name)))
	}
}

func TestUnusableStoredLoginsStopTheFirstStart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(nil))
		controller := rig.OpenSession(t, srv.Controller())
		_, err := controller.LogIn(sasl.Plain, sasl.NewPlainClient("node", "node-secret"))
		rig.Must(t, err)
		storeUnchecked(t, controller, "listener.name.plaintext.plain.sasl.jaas.config", "io.example.Mine required;")
		rig.AwaitLine(t, srv, "Cannot use the new SASL settings")
		rig.Stop(t, srv)
		removePrivateFiles(t, srv)
		if err := srv.Start(); err == nil || !strings.Contains(srv.Output(), "with the dynamic configuration") {
			t.Errorf("%v\n%s", err, srv.Output())
		}
	})
}

func TestStoredRestrictionStopsTheFirstStart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const key = "listener.name.plaintext.sasl.oauthbearer.expected.audience"
		srv := rig.StartNode(t, nil)
		err := rig.SetBrokerConfigs(t, rig.AdminOf(t, srv), key+"=kafka")
		if err == nil || !strings.Contains(err.Error(), "would have no effect") {
			t.Errorf("the broker's answer: %v", err)
		}
		storeUnchecked(t, rig.OpenSession(t, srv.Controller()), key, "kafka")
		rig.AwaitLine(t, srv, "ERROR.*"+key)
		rig.Stop(t, srv)
		rig.Must(t, srv.Start()) // otherwise nobody could delete the value
		awaitFinding(t, srv, key, "[restriction-ignored]")
		rig.Stop(t, srv)
		removePrivateFiles(t, srv)
		if err := srv.Start(); err == nil {
			t.Fatal("the node has started")
		}
		rig.Must(t, srv.Start(key+"=kafka"))
	})
}

func TestDoctorFindsACLsWithoutAnAuthorizer(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, map[string]string{"authorizer.class.name": kafkasAuthorizer,
			"super.users": "User:ANONYMOUS"})
		rule := kadm.NewACLs().Allow("User:ann").Topics("t").Operations(kadm.OpRead).
			ResourcePatternType(kadm.ACLPatternLiteral)
		_, err := rig.AdminOf(t, srv).CreateACLs(rig.Context(t), rule)
		rig.Must(t, err)
		rig.Stop(t, srv)
		rig.Must(t, srv.Start("authorizer.class.name="))
		awaitFinding(t, srv, "this broker has no authorizer", "[restriction-ignored]")
	})
}

func TestRevocationListIsReloadedAndExpires(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, id := rig.NewCA(t)
		ann, bob := rig.IssueCertificate(t, ca, "ann", nil), rig.IssueCertificate(t, ca, "bob", nil)
		lists := filepath.Join(t.TempDir(), "ca.crl")
		rig.Must(t, ca.WriteRevocationList(lists, time.Hour))
		stores, err := id.Properties(t.TempDir(), "PEM")
		rig.Must(t, err)
		srv := rig.StartTLSListeners(t, "", stores,
			map[string]map[string]string{"MUTUAL": {"ssl.client.auth": "required", "gregor.ssl.crl.location": lists}})
		isAccepted := func(client *certs.Identity) bool {
			_, err := srv.Request("MUTUAL", rig.AlwaysSend(client))
			return err == nil
		}
		if !isAccepted(bob) {
			t.Fatal("bob is rejected before the revocation")
		}
		rig.Must(t, ca.WriteRevocationList(lists, time.Hour, bob))
		rig.Until(t, "the revocation", func() bool { return !isAccepted(bob) })
		if !isAccepted(ann) {
			t.Error("ann is rejected too")
		}
		rig.AwaitLine(t, srv.Server, "New revocation lists are in use")
		rig.Must(t, os.Remove(lists))
		rig.AwaitLine(t, srv.Server, "ERROR.*Cannot use the new revocation lists")
		rig.Must(t, ca.WriteRevocationList(lists+".2", time.Second))
		rig.Must(t, rig.SetBrokerConfigs(t, rig.AdminOf(t, srv.Server),
			"listener.name.mutual.gregor.ssl.crl.location="+lists+".2"))
		awaitFinding(t, srv.Server, "a revocation list of listener MUTUAL has expired", "[certificate-expires]")
		rig.AwaitLine(t, srv.Server, "ERROR.*a revocation list has expired")
		const key = "listener.name.mutual.ssl.trustmanager.algorithm"
		if err := rig.SetBrokerConfigs(t, rig.AdminOf(t, srv.Server), key+"=Spiffe"); err == nil {
			t.Error("a trust manager that would be ignored is accepted")
		}
	})
}

func TestRequiredClaimsAndDynamicSessionLimit(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		issuer, err := certs.NewIssuer("1")
		rig.Must(t, err)
		keys := filepath.Join(t.TempDir(), "keys")
		rig.Must(t, os.WriteFile(keys, issuer.Keys, 0o600))
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{
			"sasl.enabled.mechanisms":            "PLAIN,SCRAM-SHA-512,OAUTHBEARER",
			"sasl.oauthbearer.jwks.endpoint.url": "file://" + keys,
			"sasl.oauthbearer.expected.issuer":   "https://id.example", "sasl.oauthbearer.expected.audience": "kafka",
			"listener.name.plaintext.oauthbearer.gregor.oauthbearer.required.claims": "tenant=ours"}))
		logIn := func(tenant string) (time.Duration, error) {
			token, err := issuer.Token(map[string]any{"tenant": tenant})
			rig.Must(t, err)
			return rig.OpenSession(t, srv.Addr()).LogIn(sasl.OAuthBearer, sasl.NewOAuthBearerClient(token))
		}
		if _, err := logIn("theirs"); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("another tenant: %v", err)
		}
		admin := kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.PlainUser("admin", "admin-secret"))))
		rig.Must(t, rig.SetBrokerConfigs(t, admin, "listener.name.plaintext.connections.max.reauth.ms=60000"))
		rig.Until(t, "a session of one minute", func() bool {
			life, err := logIn("ours")
			rig.Must(t, err)
			return life == time.Minute
		})
	})
}

// Keycloak's token for a service has no user name, and may have an empty scope.
func TestTokenOfAServiceLogsInByStrimzisFallbackClaim(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		issuer, err := certs.NewIssuer("1")
		rig.Must(t, err)
		keys := filepath.Join(t.TempDir(), "keys")
		rig.Must(t, os.WriteFile(keys, issuer.Keys, 0o600))
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{
			"sasl.enabled.mechanisms":            "PLAIN,SCRAM-SHA-512,OAUTHBEARER",
			"sasl.oauthbearer.jwks.endpoint.url": "file://" + keys, "sasl.oauthbearer.sub.claim.name": "username",
			"sasl.oauthbearer.expected.issuer": "https://id.example", "sasl.oauthbearer.expected.audience": "kafka",
			"gregor.oauthbearer.required.claims": `sub="auth0|1"`,
			"listener.name.plaintext.oauthbearer.sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer." +
				`OAuthBearerLoginModule required oauth.fallback.username.claim="client_id";`}))
		for subject, want := range map[string]error{"auth0|1": nil, "1": kerr.SaslAuthenticationFailed} {
			token, err := issuer.Token(map[string]any{"sub": subject, "client_id": "shop", "scope": ""})
			rig.Must(t, err)
			_, err = rig.OpenSession(t, srv.Addr()).LogIn(sasl.OAuthBearer, sasl.NewOAuthBearerClient(token))
			if !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", subject, err, want)
			}
		}
	})
}

func TestDynamicMappingRulesNameTheClients(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, id := rig.NewCA(t)
		srv := rig.StartAt(t, node.Place{TLS: id.Client()},
			rig.Secured(t, id, "PEM", map[string]string{"ssl.client.auth": "required",
				"authorizer.class.name": kafkasAuthorizer, "super.users": "User:CN=node,O=gregor;User:ann"}))
		adminOf := func(client *certs.Identity) *kadm.Client {
			return kadm.NewClient(rig.Client(t, srv, loopback.WithTLS(client.Client())))
		}
		ann := rig.IssueCertificate(t, ca, "ann", nil)
		mayDescribe := func() bool {
			described, err := adminOf(ann).DescribeBrokerConfigs(rig.Context(t), 1)
			return err == nil && described[0].Err == nil
		}
		if mayDescribe() {
			t.Fatal("ann is a super user without the rule")
		}
		const key = "listener.name.plaintext.ssl.principal.mapping.rules="
		if rig.SetBrokerConfigs(t, adminOf(id), key+"RULE:(") == nil {
			t.Error("an invalid rule is accepted")
		}
		rig.Must(t, rig.SetBrokerConfigs(t, adminOf(id), key+"RULE:^CN=(ann),.*$/$1/,DEFAULT"))
		rig.Until(t, "the rule", mayDescribe)
		rig.Stop(t, srv)
		rig.Must(t, srv.Start())
		rig.Until(t, "the rule after a restart", mayDescribe)
	})
}
