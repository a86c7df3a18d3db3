package integration

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/setup"
)

// revocationTime covers the period in which a node reads its files, and the review.
const revocationTime = 20 * time.Second

// guardedNode asks for a certificate on all ports, and for a login on all but that of the metrics.
type guardedNode struct {
	*node.Server
	t                 *testing.T
	admin             *kadm.Client
	dir               string
	ownCA, otherCA    *certs.CA
	own, other        *certs.Identity
	issuer            *certs.Issuer
	registry, metrics string
}

const plainUsers = rig.PlainModule + `username="admin" password="secret" user_admin="secret" `

func startGuardedNode(t *testing.T) *guardedNode {
	n := &guardedNode{t: t, dir: t.TempDir()}
	n.ownCA, n.own = rig.NewCA(t)
	var err error
	n.otherCA, err = certs.NewCA("CA of the clients")
	rig.Must(t, err)
	n.other = rig.IssueCertificate(t, n.otherCA, "client", nil)
	n.issuer, err = certs.NewIssuer("1")
	rig.Must(t, err)
	n.write("keys", n.issuer.Keys)
	n.trust(n.ownCA, n.otherCA)
	n.revoke()
	ports, err := rig.Gregor(t).On().FreePorts(2)
	rig.Must(t, err)
	n.registry, n.metrics = fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1])
	props := rig.Secured(t, n.own, "PEM", map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL", "inter.broker.listener.name": "PLAINTEXT",
		"sasl.enabled.mechanisms":              "PLAIN,SCRAM-SHA-256,OAUTHBEARER",
		"sasl.mechanism.inter.broker.protocol": "PLAIN", "sasl.mechanism.controller.protocol": "PLAIN",
		"sasl.oauthbearer.jwks.endpoint.url": "file://" + filepath.Join(n.dir, "keys"),
		"sasl.oauthbearer.expected.issuer":   "https://id.example", "sasl.oauthbearer.expected.audience": "kafka",
		"ssl.truststore.location": filepath.Join(n.dir, "trusted"), "gregor.ssl.crl.location": filepath.Join(n.dir, "lists"),
		"sasl.oauthbearer.clock.skew.seconds": "0",
		"delegation.token.secret.key":         "key", "gregor.registry.listener": "https://" + n.registry,
		"gregor.http.listener": n.metrics, "gregor.http.allow.anonymous": "true", "gregor.http.ssl.enable": "true", "listener.name.http.ssl.client.auth": "required",
	})
	maps.Copy(props, plainLogins(`user_ann="secret" scramUsers="true";`))
	props["listener.name.plaintext.ssl.client.auth"], props["listener.name.controller.ssl.client.auth"] = "required", "required"
	n.Server = rig.StartAt(t, node.Place{TLS: n.own.Client(), Format: []string{
		"--add-scram", "SCRAM-SHA-256=[name=bob,password=secret]", "--add-scram", "SCRAM-SHA-256=[name=carol,password=secret]"}}, props)
	n.admin = n.adminAs("admin")
	_, err = n.admin.CreateTopic(rig.Context(t), 1, 1, nil, "orders")
	rig.Must(t, err)
	return n
}

func plainLogins(options string) map[string]string {
	return map[string]string{"listener.name.plaintext.plain.sasl.jaas.config": plainUsers + options,
		"listener.name.controller.plain.sasl.jaas.config": plainUsers + options}
}

func (n *guardedNode) adminAs(user string) *kadm.Client {
	return kadm.NewClient(rig.Client(n.t, n.Server, loopback.WithTLS(n.own.Client()), kgo.SASL(rig.PlainUser(user, "secret"))))
}

func (n *guardedNode) write(name string, content []byte) {
	rig.Must(n.t, os.WriteFile(filepath.Join(n.dir, name), content, 0o600))
}

func (n *guardedNode) trust(list ...*certs.CA) {
	var text []byte
	for _, ca := range list {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw})...)
	}
	n.write("trusted", text)
}

func (n *guardedNode) revoke(revoked ...*certs.Identity) {
	var lists []byte
	for _, ca := range []*certs.CA{n.ownCA, n.otherCA} {
		path := filepath.Join(n.dir, "list")
		rig.Must(n.t, ca.WriteRevocationList(path, time.Hour, revoked...))
		list, err := os.ReadFile(path)
		rig.Must(n.t, err)
		lists = append(lists, list...)
	}
	n.write("lists", lists)
}

func (n *guardedNode) configure(props map[string]string) {
	var changes []kadm.AlterConfig
	for name, value := range props {
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	results, err := n.admin.AlterBrokerConfigs(rig.Context(n.t), changes, 1)
	rig.Must(n.t, err)
	rig.Must(n.t, results[0].Err)
}

func alterUser(t *testing.T, admin *kadm.Client, name, password string) {
	deletions := []kadm.DeleteSCRAM{{User: name, Mechanism: kadm.ScramSha256}}
	upserts := []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}}
	if password == "" {
		upserts = nil
	} else {
		deletions = nil
	}
	results, err := admin.AlterUserSCRAMs(rig.Context(t), deletions, upserts)
	rig.Must(t, err)
	rig.Must(t, results.Error())
}

// credentials are what a client has besides its certificate.
type credentials struct {
	mechanism, name, secret string
	hmac                    []byte // of a delegation token
}

func (c credentials) start(context.Context, string) (sasl.Client, error) {
	switch c.mechanism {
	case sasl.Plain:
		return sasl.NewPlainClient(c.name, c.secret), nil
	case sasl.OAuthBearer:
		return sasl.NewOAuthBearerClient(c.secret), nil
	}
	return sasl.NewScramClient(c.mechanism, c.name, c.secret, c.hmac != nil, strings.NewReader(strings.Repeat("x", 99))), nil
}

func (c credentials) authorization() string {
	if c.mechanism == sasl.OAuthBearer {
		return "Bearer " + c.secret
	}
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(c.name+":"+c.secret))
}

func (n *guardedNode) tokenOf(user string) credentials {
	owner := n.adminAs(user)
	defer owner.Close()
	token, err := owner.CreateDelegationToken(rig.Context(n.t), kadm.CreateDelegationToken{})
	rig.Must(n.t, err)
	return credentials{sasl.ScramSHA256, token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC), token.HMAC}
}

// isClosed sends nothing.
func isClosed(nc net.Conn) bool {
	_ = nc.SetReadDeadline(time.Now().Add(time.Millisecond))
	defer nc.SetReadDeadline(time.Time{})
	_, err := nc.Read(make([]byte, 1))
	return !conn.IsTimeout(err)
}

// isServedByHTTP sends a request on an open connection.
func isServedByHTTP(nc net.Conn, path, authorization string) bool {
	fmt.Fprintf(nc, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\n\r\n", path, authorization)
	resp, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		return false
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err == nil && resp.StatusCode == http.StatusOK
}

// connectEverywhere returns, for each kind of connection, a function that reports whether it still gives access.
func (n *guardedNode) connectEverywhere(id *certs.Identity, c credentials) map[string]func() bool {
	t, ctx := n.t, n.t.Context()
	opened := func(nc net.Conn, err error) net.Conn {
		t.Helper()
		rig.Must(t, err)
		t.Cleanup(func() { nc.Close() })
		return nc
	}
	login := &conn.ClientLogin{Mechanism: c.mechanism, Start: c.start}
	d := &conn.Dialer{Timeout: time.Minute, Connect: rig.Connect,
		Security: &conn.Security{ClientTLS: func(string) *tls.Config { return rig.AlwaysSend(id) }, Login: login.LogIn}}
	idle := func(address string) func() bool {
		nc := opened(d.Dial(ctx, address))
		if c.mechanism != sasl.OAuthBearer {
			return func() bool { return !isClosed(nc) }
		}
		return func() bool { // the connection of an ended session stays open for the next authentication
			_, err := conn.NewExchange(struct{ net.Conn }{nc}, "idle").Do(ctx, kmsg.NewPtrApiVersionsRequest())
			return err == nil
		}
	}
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.MaxWaitMillis, fetch.MinBytes = 11, 300_000, 1
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "orders",
		Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	fetcher, fetched := conn.NewExchange(opened(d.Dial(ctx, n.Addr())), "fetcher"), make(chan error, 1)
	go func() {
		_, err := fetcher.Do(ctx, fetch)
		fetched <- err
	}()
	overHTTP := func(nc net.Conn) func() bool {
		return func() bool { return isServedByHTTP(nc, "/subjects", c.authorization()) }
	}
	return map[string]func() bool{
		"idle client":             idle(n.Addr()),
		"controller":              idle(n.Controller()),
		"long fetch":              func() bool { return len(fetched) == 0 },
		"registry":                overHTTP(opened(loopback.DialTLS(n.registry, rig.AlwaysSend(id)))),
		"registry via the broker": overHTTP(opened(d.DialRegistry(ctx, n.Addr()))),
	}
}

func TestAccessEndsWithItsCredential(t *testing.T) {
	password := func(mechanism, user string) func(*guardedNode) credentials {
		return func(*guardedNode) credentials { return credentials{mechanism: mechanism, name: user, secret: "secret"} }
	}
	scram := password(sasl.ScramSHA256, "bob")
	token := func(n *guardedNode) credentials { return n.tokenOf("bob") }
	accessToken := func(n *guardedNode) credentials {
		text, err := n.issuer.Token(map[string]any{"exp": time.Now().Unix() + 10})
		rig.Must(n.t, err)
		return credentials{mechanism: sasl.OAuthBearer, secret: text}
	}
	deleteUser := func(n *guardedNode, _ credentials) { alterUser(n.t, n.admin, "bob", "") }
	expireAfter := func(period time.Duration) func(*guardedNode, credentials) {
		return func(n *guardedNode, c credentials) {
			_, err := n.adminAs("bob").ExpireDelegationToken(rig.Context(n.t), c.hmac, period)
			rig.Must(n.t, err)
		}
	}
	for name, test := range map[string]struct {
		logIn      func(*guardedNode) credentials
		change     func(*guardedNode, credentials)
		isHarmless bool
	}{
		"deleted user":         {logIn: scram, change: deleteUser},
		"deleted user, PLAIN":  {logIn: password(sasl.Plain, "bob"), change: deleteUser},
		"own password changed": {logIn: scram, change: func(n *guardedNode, _ credentials) { alterUser(n.t, n.adminAs("bob"), "bob", "new") }},
		"password of a module": {logIn: password(sasl.Plain, "ann"), change: func(n *guardedNode, _ credentials) {
			n.configure(plainLogins(`user_ann="new" scramUsers="true";`))
		}},
		"deleted token":          {logIn: token, change: expireAfter(-time.Millisecond)},
		"shortened token":        {logIn: token, change: expireAfter(10 * time.Second)},
		"deleted owner of token": {logIn: token, change: deleteUser},
		"expired access token":   {logIn: accessToken, change: func(*guardedNode, credentials) {}},
		"revoked certificate":    {logIn: scram, change: func(n *guardedNode, _ credentials) { n.revoke(n.other) }},
		"removed CA":             {logIn: scram, change: func(n *guardedNode, _ credentials) { n.trust(n.ownCA) }},
		"half-written trust store": {logIn: scram, isHarmless: true, change: func(n *guardedNode, _ credentials) {
			n.trust(n.ownCA)
			rig.Until(n.t, "the store is read", func() bool { return strings.Contains(n.Output(), "New certificates are in use") })
			n.trust(n.ownCA, n.otherCA)
		}},
		"unreadable files": {logIn: scram, isHarmless: true, change: func(n *guardedNode, _ credentials) {
			n.write("trusted", nil)
			n.write("lists", nil)
		}},
		"another user of a module": {logIn: password(sasl.Plain, "ann"), isHarmless: true, change: func(n *guardedNode, _ credentials) {
			n.configure(plainLogins(`user_ann="secret" user_dan="secret" scramUsers="true";`))
		}},
		"new password of the token's owner": {logIn: token, isHarmless: true, change: func(n *guardedNode, _ credentials) {
			alterUser(n.t, n.admin, "bob", "new")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				n := startGuardedNode(t)
				used := test.logIn(n)
				affected := n.connectEverywhere(n.other, used)
				bystander := n.connectEverywhere(n.own, password(sasl.ScramSHA256, "carol")(n))
				want := func(when string, connections map[string]func() bool, hasAccess bool) {
					for _, port := range slices.Sorted(maps.Keys(connections)) {
						if connections[port]() != hasAccess {
							t.Errorf("%s, %s: want access=%v", when, port, hasAccess)
						}
					}
				}
				time.Sleep(time.Second)
				want("before", affected, true)
				want("bystander before", bystander, true)
				test.change(n, used)
				for range 2 { // the registry closes a connection that is idle for 30 s
					time.Sleep(revocationTime / 2)
					want("bystander", bystander, true)
				}
				want("after", affected, test.isHarmless)
				isRevoked := !test.isHarmless && used.mechanism != sasl.OAuthBearer
				if strings.Contains(n.Output(), "credential-revoked") != isRevoked {
					t.Errorf("want the reason in the log: %v\n%s", isRevoked, n.Output())
				}
			})
		})
	}
}

func TestMetricsPortChecksTheCertificateOfEachScrape(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		n := startGuardedNode(t)
		nc, err := loopback.DialTLS(n.metrics, rig.AlwaysSend(n.other))
		rig.Must(t, err)
		defer nc.Close()
		if !isServedByHTTP(nc, "/metrics", "") {
			t.Fatal("the first scrape fails")
		}
		n.revoke(n.other)
		time.Sleep(revocationTime)
		if isServedByHTTP(nc, "/metrics", "") {
			t.Error("the revoked client reads the metrics")
		}
	})
}

func TestRotationClosesOnlyTheConnectionsWithTheOldPassword(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		clients := []string{"app"}
		p := startInitialized(t, setup.Request{Combined: rig.Hosts(t, 3), Clients: clients})
		p.AwaitOutput("created", cli.UserCommand, "create", "app", "--password-file", filepath.Join(p.Folder, "clients/app/password"))
		connect := func() (all []net.Conn) {
			time.Sleep(time.Second) // all nodes have the password
			c := p.Connection("clients/app/" + setup.JavaFile)
			for _, address := range c.Brokers {
				nc, err := c.Dialer.Dial(rig.Context(t), address)
				rig.Must(t, err)
				t.Cleanup(func() { nc.Close() })
				all = append(all, nc)
			}
			return all
		}
		wantOpen := func(when string, all []net.Conn, want int) {
			time.Sleep(revocationTime)
			if open := slices.DeleteFunc(slices.Clone(all), isClosed); len(open) != want {
				t.Errorf("%s: %d connections are open, want %d", when, len(open), want)
			}
		}
		rotation := setup.Request{Rotate: setup.ClientPassword, Clients: clients}
		finish, cancel := rotation, rotation
		finish.ClientsReady, finish.Force = true, true
		cancel.Cancel, cancel.ClientsReady, cancel.Force = true, true, true

		first := connect()
		p.InitAgain(rotation)
		second := connect()
		wantOpen("both passwords", slices.Concat(first, second), 6)
		p.InitAgain(finish)
		wantOpen("old password", first, 0)
		wantOpen("new password", second, 3)
		p.InitAgain(rotation)
		third := connect()
		p.InitAgain(cancel)
		wantOpen("cancelled password", third, 0)
		wantOpen("kept password", second, 3)
	})
}

// The controllers could not undo the change without their connections.
func TestNodesKeepTheirConnectionsWhenTheirUserChanges(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		nodes := rig.StartThree(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{
			"sasl.mechanism.controller.protocol": "SCRAM-SHA-512", "listener.name.controller.sasl.enabled.mechanisms": "SCRAM-SHA-512",
			"listener.name.controller.scram-sha-512.sasl.jaas.config": rig.ScramModule + `username="admin" password="scram-secret";`}))
		admin := kadm.NewClient(rig.Client(t, nodes[0], kgo.SASL(rig.PlainUser("alice", "alice-secret"))))
		for _, password := range []string{"mistyped", "scram-secret"} {
			change := kadm.UpsertSCRAM{User: "admin", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}
			results, err := admin.AlterUserSCRAMs(rig.Context(t), nil, []kadm.UpsertSCRAM{change})
			rig.Must(t, err)
			rig.Must(t, results.Error())
			time.Sleep(revocationTime)
		}
		for _, n := range nodes {
			if strings.Contains(n.Output(), "credential-revoked") {
				t.Error(n.Output())
			}
		}
	})
}

func TestDenialsAreLoggedWithoutAnAuditLog(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Topics: []rig.Topic{{Name: "orders"}},
			Users: []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "ann", Password: "secret"}},
			ACLs:  []rig.ACL{{User: "ann", Operation: "Describe", Resource: "Topic", Name: "orders"}}},
			kgo.SASL(rig.Scram256("admin", "secret")))
		_, _ = c.Admin.ListTopics(c.Ctx, "missing")
		c.NewClient(kgo.ProducerBatchMaxBytes(9<<20)).ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Value: make([]byte, 2<<20)})
		c.ClientOptions = nil
		ann := c.NewClient(kgo.SASL(rig.Scram256("ann", "secret")), kgo.DisableIdempotentWrite())
		ann.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders"})
		_, _ = kadm.NewClient(ann).FetchOffsets(c.Ctx, "billing")
		_, _ = kadm.NewClient(ann).DeleteTopics(c.Ctx, "orders")
		c.as("ann", "secret").expect("DELETE /subjects/prices-value → 403 …")
		for _, want := range [][]string{
			{"Produce: TOPIC_AUTH", "topic:orders", "operation:WRITE"}, {"group:billing", "operation:DESCRIBE"},
			{"DeleteTopics", "topic:orders", "operation:DELETE"}, {"SchemaRegistry DELETE", "topic:prices", "operation:DELETE"},
			{"MESSAGE_TOO_LARGE", "topic:orders"}, {"UNKNOWN_TOPIC", "topic:missing"},
		} {
			c.Until(fmt.Sprint("a line with ", want), func() bool {
				for _, e := range c.Logs.All() {
					line := fmt.Sprint(e.ContextMap())
					if !slices.ContainsFunc(want, func(part string) bool { return !strings.Contains(line, part) }) {
						return true
					}
				}
				return false
			})
		}
	})
}
