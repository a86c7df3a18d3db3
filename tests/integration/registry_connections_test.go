package integration

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/consume"
	"github.com/gregorbroker/gregor/tools/cli/produce"
)

// outsider returns the dialer of a user who reaches the brokers' ports, but no other.
func (c registries) outsider(user string) *conn.Dialer {
	login := rig.ScramLogin(user, "secret")
	trust := func(host string) *tls.Config {
		config := c.TLSConfig()
		config.ServerName = host
		return config
	}
	connect := func(ctx context.Context, address string) (net.Conn, error) {
		if !slices.Contains(c.Addrs(), address) {
			return nil, errors.New("this port is not published")
		}
		return c.Dial(ctx, address)
	}
	return &conn.Dialer{Timeout: dial.Timeout, Connect: connect, Security: &conn.Security{ClientTLS: trust, Login: login.LogIn}}
}

// runAs runs a command as an outsider. The expression must match its output, followed by "error: " and its error.
func (c registries) runAs(user string, cmd *cobra.Command, line, input, want string) {
	c.T.Helper()
	var out rig.Output
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(append([]string{}, strings.Fields(line)...))
	cmd.SetIn(strings.NewReader(input))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := cmd.ExecuteContext(cli.WithConnection(c.Ctx, dial.Connection{Brokers: c.Addrs(), Dialer: c.outsider(user)}))
	got := out.String()
	if err != nil {
		got += "error: " + err.Error()
	}
	if !regexp.MustCompile("(?s)"+want).MatchString(got) || (err != nil) != strings.Contains(want, "error: ") {
		c.T.Errorf("%s runs %s %s: want %s, got %s", user, cmd.Name(), line, want, got)
	}
}

// securedRegistries has a reader and a writer of the topic orders.
func securedRegistries(t *testing.T, o rig.Options) registries {
	o.Nodes, o.TLS, o.Topics = 3, true, []rig.Topic{{Name: "orders"}}
	o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "writer", Password: "secret"}, {Name: "reader", Password: "secret"}}
	o.ACLs = []rig.ACL{{User: "writer", Operation: "Write", Resource: "Topic", Name: "orders"}, {User: "reader", Operation: "Read", Resource: "Topic", Name: "orders"}}
	return startRegistries(t, o, kgo.SASL(rig.Scram256("admin", "secret")))
}

func TestReaderOfATopicSeesItDecoded(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		audit := filepath.Join(t.TempDir(), "audit.log")
		c := securedRegistries(t, rig.Options{Controllers: 1,
			NodeProperties: map[int]map[string]string{
				1: {"gregor.audit.log.file": audit + "1", "gregor.registry.listener": ""}, 2: {"gregor.audit.log.file": audit + "2", "gregor.registry.listener": ""},
				3: {"gregor.audit.log.file": audit}, 4: {"gregor.audit.log.file": audit + "4"}}})
		const proto = `syntax="proto3"; `
		c.runAs("admin", cli.SchemaCommand(), "register cents -", proto+"message Cents { int32 n=1; }", "id 1")
		c.runAs("admin", cli.SchemaCommand(), "register money - --reference c.proto=cents", proto+`import "c.proto"; message Money { Cents c=1; }`, "id 2")
		c.runAs("admin", cli.SchemaCommand(), "register orders-value - --reference m.proto=money", proto+`import "m.proto"; message Order { Money sum=1; }`, "id 3")
		c.runAs("admin", cli.SchemaCommand(), "register cents -", proto+"message Cents { int32 n=1; int32 hidden=2; }", "version 2")
		c.runAs("writer", produce.Command(), "orders --schema orders-value", `{"sum":{"c":{"n":7}}}`, "1 record written")
		c.runAs("reader", consume.Command(), "orders --decode", "", regexp.QuoteMeta(`{"sum":{"c":{"n":7}}}`))

		c.runAs("reader", cli.SchemaCommand(), "get cents --version 2", "", "error: .*User:reader is missing")
		c.runAs("reader", cli.SchemaCommand(), "get money", "", "error: .*User:reader is missing")
		c.runAs("reader", cli.SchemaCommand(), "register orders-key -", orderKey, "error: .*User:reader is missing the permission WRITE")
		c.runAs("writer", cli.SchemaCommand(), "register orders-key -", orderKey, "id 5")
		c.runAs("reader", cli.DoctorCommand(), "", "", "no permission: .*schema registry.*No problem found in what was checked")
		c.runAs("admin", cli.DoctorCommand(), "", "", "^Nothing is wrong")
		c.Stop(3)
		log, err := os.ReadFile(audit)
		c.Must(err)
		if !regexp.MustCompile(`"change".*User:writer.*POST /subjects/orders-key/versions`).Match(log) {
			t.Errorf("the audit log does not name the writer:\n%s", log)
		}
	})
}

const orderKey = `{"type":"record","name":"Key","fields":[]}`

// The operator has reserved the registry's port for the nodes.
func TestClientsOfAnotherListenerOnlyReadTheRegistry(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := securedRegistries(t, rig.Options{Properties: map[string]string{"gregor.registry.broker.listener.name": "INTERNAL"}})
		c.runAs("admin", cli.SchemaCommand(), "list -o json", "", `^(\[\])?\s*$`)
		c.runAs("admin", cli.SchemaCommand(), "register orders-key -", orderKey, "error: .*not published")
		if got := askRegistry(switchedTransport(c.outsider("admin")), "http://"+c.Addr(1), nil, "DELETE /config"); !strings.Contains(got, "may only read") {
			t.Error(got)
		}
	})
}

func switchedTransport(d *conn.Dialer) *http.Transport {
	return &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return d.DialRegistry(ctx, address)
	}}
}

func TestRegistryConnectionEndsWithItsSession(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := securedRegistries(t, rig.Options{Properties: map[string]string{"listener.name.client.scram-sha-256.connections.max.reauth.ms": "3000"}})
		web := &http.Client{Transport: switchedTransport(c.outsider("reader"))}
		defer web.CloseIdleConnections()
		answers := func() bool {
			resp, err := web.Head("http://" + c.Addr(1) + "/subjects")
			return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
		}
		c.Until("the reader is served", answers)
		_, err := c.Admin.AlterUserSCRAMs(c.Ctx, []kadm.DeleteSCRAM{{User: "reader", Mechanism: kadm.ScramSha256}}, nil)
		c.Must(err)
		c.Until("the deleted user is refused", func() bool { return !answers() })
	})
}

func TestDoctorFindsWhyBrokersCannotWriteSchemas(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := securedRegistries(t, rig.Options{Controllers: 1, Properties: map[string]string{"allow.everyone.if.no.acl.found": "true"}})
		for _, id := range c.IDs() {
			c.Must(c.Override(id, "super.users", "User:admin"))
		}
		c.Restart(c.IDs()...)
		c.CreateTopic(ids.SchemasTopic, map[string]string{"cleanup.policy": "compact"}, []int32{1, 2, 3})
		_, err := c.Admin.CreateACLs(c.Ctx, kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Topics(ids.SchemasTopic).Allow("User:*").Operations(kadm.OpRead))
		c.Must(err)
		c.Until("broker 2 may not write", func() bool {
			return strings.Contains(c.as("admin", "secret").ask(2, `PUT /config {"compatibility":"NONE"}`), "is missing an ACL")
		})
		c.runAs("admin", cli.DoctorCommand(), "", "", `registry of broker 2(, 3)?: it refuses changes: the brokers' own user is missing an ACL.*\[registry-cannot-write\].*error: `)
	})
}

func TestOnlyBrokersRelayConnections(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.NewNode(t, node.Place{}, rig.WithLogins(map[string]string{"super.users": "User:admin",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}))
		rig.Must(t, srv.Start())
		rig.Until(t, "the start", func() bool { return strings.Contains(srv.Output(), "Kafka Server started") })
		relay := func(user string, wanted extensions.ListenerRequest) (net.Conn, error) {
			d := conn.Dialer{Timeout: time.Minute, Security: new(conn.Security),
				Connect: func(ctx context.Context, address string) (net.Conn, error) {
					return loopback.DialContext(ctx, "tcp", address)
				}}
			if user != "" {
				start := func(context.Context, string) (sasl.Client, error) {
					return sasl.NewPlainClient(user, user+"-secret"), nil
				}
				d.Security.Login = (&conn.ClientLogin{Mechanism: sasl.Plain, Start: start}).LogIn
			}
			return d.DialListener(rig.Context(t), srv.Addr(), wanted)
		}
		valid := extensions.ListenerRequest{Listener: "PLAINTEXT", Node: 1}
		if _, err := relay("", valid); err == nil {
			t.Error("a client without a login is relayed")
		}
		for _, refused := range []struct {
			user   string
			wanted extensions.ListenerRequest
		}{{"alice", valid}, {"admin", extensions.ListenerRequest{Listener: "PLAINTEXT", Node: 2}}, {"admin", extensions.ListenerRequest{Listener: "CONTROLLER", Node: 1}}} {
			if _, err := relay(refused.user, refused.wanted); !errors.Is(err, conn.ErrNotSwitched) {
				t.Errorf("%+v: %v", refused, err)
			}
		}
		nc, err := relay("admin", valid)
		rig.Must(t, err)
		defer nc.Close()
		inner := conn.NewExchange(nc, "test")
		_, err = inner.Do(rig.Context(t), kmsg.NewPtrApiVersionsRequest())
		rig.Must(t, err)
		if _, err := inner.Do(rig.Context(t), kmsg.NewPtrMetadataRequest()); err == nil {
			t.Error("the relayed connection has kept the broker's login")
		}
	})
}
