package integration

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
)

func (c registries) as(user, password string) registries {
	return c.with("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

func TestRegistryFollowsTopicACLs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit.log")
		c := startRegistries(t, rig.Options{TLS: true, Properties: map[string]string{"gregor.audit.log.file": file, "delegation.token.secret.key": "key"},
			Users: []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "writer", Password: "secret"}, {Name: "reader", Password: "secret"}},
			ACLs: []rig.ACL{{User: "writer", Operation: "Write", Resource: "Topic", Name: "orders"}, {User: "reader", Operation: "Read", Resource: "Topic", Name: "orders"},
				{User: "writer", Operation: "All", Resource: "Topic", Name: "com.shop.", Prefixed: true}}}, kgo.SASL(rig.Scram256("admin", "secret")))
		c.expect(`GET /subjects → 401 {"error_code":401,…`)
		c.as("admin", "wrong").expect(`GET /subjects → 401 …`)
		c.as("admin", "secret").register(1, "salaries-value", 1)
		c.as("writer", "secret").expect(`POST /subjects/orders-value/versions {"schema":«"int"»,"metadata":{"properties":{"key":"secret"}}} → 200 …
			POST /subjects/com.shop.Item/versions {"schema":«"int"»} → 200 …
			POST /subjects/:.eu:orders-value/versions {"schema":«"int"»} → 403 …
			POST /subjects/orders-key/versions {"schema":«"int"»,"references":[{"name":"s","subject":"salaries-value","version":1}]} → 403 …
			DELETE /subjects/orders-value → 403 …DELETE on the topic orders…
			PUT /config/orders-value {"compatibility":"NONE"} → 403 …
			PUT /config {"compatibility":"NONE"} → 403 …cluster…
			PUT /mode/com.shop.New {"mode":"IMPORT"} → 403 …cluster…
			PUT /config/com.shop.Alias {"alias":"salaries-value","defaultMetadata":{"properties":{"key":"secret"}}} → 200 …
			GET /subjects/com.shop.Alias/versions/1 → 403 …
			DELETE /subjects/com.shop.Item → 200 [1]`)
		c.as("reader", "secret").expect(`GET /subjects?deleted=true → 200 ["orders-value"]
			GET /schemas?offset=1 → 200 []
			GET /schemas/ids/2 → 200 …
			GET /schemas/ids/1?subject=orders-value → 403 …no subject…
			GET /config → 200 …
			POST /subjects/orders-key/versions {"schema":«"int"»} → 403 …`)
		token, err := c.Admin.CreateDelegationToken(c.Ctx, kadm.CreateDelegationToken{})
		c.Must(err)
		c.as(token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC)).expect(`GET /schemas/ids/1 → 200 …`)
		for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
			_, err = c.Admin.AlterUserSCRAMs(c.Ctx, []kadm.DeleteSCRAM{{User: "reader", Mechanism: mechanism}}, nil)
			c.Must(err)
		}
		c.Until("the deleted user is refused", func() bool { return strings.HasPrefix(c.as("reader", "secret").ask(1, "GET /config"), "401") })
		c.Stop(1)
		log, err := os.ReadFile(file)
		c.Must(err)
		for pattern, want := range map[string]bool{`"change".*User:writer.*POST /subjects/orders-value/versions.*"WRITE".*"guid"`: true,
			`"denied".*User:reader.*SchemaRegistry POST`: true, `"failed login".*User:admin.*REGISTRY`: true, `"secret"|wrong`: false} {
			if regexp.MustCompile(pattern).Match(log) != want {
				t.Errorf("want %v for %s in\n%s", want, pattern, log)
			}
		}
	})
}

func TestRegistryAcceptsTheLoginsOfItsListener(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const prefix = "listener.name.client."
		issuer, err := certs.NewIssuer("1")
		rig.Must(t, err)
		keys := filepath.Join(t.TempDir(), "keys")
		rig.Must(t, os.WriteFile(keys, issuer.Keys, 0o600))
		c := registries{Rig: rig.Start(t, rig.Options{Properties: map[string]string{"gregor.registry.listener": "localhost:0",
			"listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT", prefix + "sasl.enabled.mechanisms": "OAUTHBEARER,PLAIN",
			prefix + "plain.sasl.jaas.config":    rig.PlainModule + `user_ann="secret";`,
			"sasl.oauthbearer.jwks.endpoint.url": "file://" + keys, "sasl.oauthbearer.expected.issuer": "https://id.example", "sasl.oauthbearer.expected.audience": "kafka"}},
			kgo.SASL(rig.PlainUser("ann", "secret")))}
		c.expect("GET /subjects → 401 …")
		c.as("ann", "secret").expect("GET /subjects → 200 []")
		for lifetime, want := range map[int64]string{600: "200", -600: "401"} {
			token, err := issuer.Token(map[string]any{"exp": time.Now().Unix() + lifetime})
			c.Must(err)
			c.with("Authorization", "Bearer "+token).expect("GET /subjects → " + want + " …")
		}
		described, err := c.Admin.DescribeBrokerConfigs(c.Ctx, 1)
		c.Must(err)
		if !slices.ContainsFunc(described[0].Configs, func(e kadm.Config) bool { return "http://"+e.MaybeValue() == c.Addresses(1).Registry }) {
			t.Errorf("DescribeConfigs lacks %s", c.Addresses(1).Registry)
		}
	})
}

// Only nodes can log in to the named listener.
func TestRegistryUsesTheNamedListener(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 2, TLS: true, Users: []rig.User{{Name: "ann", Password: "secret"}},
			NodeProperties: map[int]map[string]string{2: {"gregor.registry.broker.listener.name": "INTERNAL", "listener.name.registry.ssl.keystore.type": "PEM"}}})
		c.as("ann", "secret").expect("GET /subjects → 200 []\nGET /subjects → 401 …", 1, 2)
	})
}

func TestRegistryIdentifiesByCertificate(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{TLS: true, Properties: map[string]string{"ssl.client.auth": "required"},
			ACLs: []rig.ACL{{User: "ANONYMOUS", Operation: "All", Resource: "Cluster"}}})
		stores, _ := filepath.Glob(filepath.Join(filepath.Dir(c.CAFile()), "*"))
		with, without := c.TLSConfig(), c.TLSConfig()
		with.Certificates, without.Certificates = nil, nil
		for _, file := range stores {
			if pair, err := tls.LoadX509KeyPair(file, file); err == nil {
				with.Certificates = append(with.Certificates, pair)
			}
		}
		dial := func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) }
		for session, want := range map[*tls.Config]string{with: "User:CN=", without: `Delete "https:`} {
			if got := askRegistry(&http.Transport{DialContext: dial, TLSClientConfig: session}, c.Addresses(1).Registry, nil, "DELETE /config"); !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}
