package system

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"

	krbclient "github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/kdc"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// brokerPrincipal is the principal of all nodes. Nodes connect to 127.0.0.1, and look up the name of this address.
func brokerPrincipal(t *testing.T) string {
	names, err := net.LookupAddr("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return "kafka/" + strings.TrimSuffix(names[0], ".")
}

func kerberosModule(principal, keytab string) string {
	return fmt.Sprintf(`com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal=%q;`, keytab, principal)
}

// withKerberos starts a KDC, and returns the configuration of nodes that use it on all listeners. No key names the
// mechanism, because GSSAPI is the default.
func withKerberos(t *testing.T, more map[string]string) (*kdc.KDC, map[string]string) {
	k := kdc.Start(t)
	t.Setenv("KAFKA_OPTS", "-Djava.security.krb5.conf="+k.Config)
	module := kerberosModule(brokerPrincipal(t)+"@"+kdc.Realm, k.NewKey(brokerPrincipal(t)))
	props := map[string]string{
		"listener.security.protocol.map":                   "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"inter.broker.listener.name":                       "PLAINTEXT",
		"sasl.kerberos.service.name":                       "kafka",
		"listener.name.plaintext.gssapi.sasl.jaas.config":  module,
		"listener.name.controller.gssapi.sasl.jaas.config": module,
	}
	maps.Copy(props, more)
	return k, props
}

// atHost makes franz-go request tickets for a host name instead of the address that it connects to.
type atHost struct {
	sasl.Mechanism
	host string
}

func (m atHost) Authenticate(ctx context.Context, _ string) (sasl.Session, []byte, error) {
	return m.Mechanism.Authenticate(ctx, m.host+":9092")
}

// kerberosUser adds a user to the KDC. Its login keeps the first ticket that it gets.
func kerberosUser(t *testing.T, k *kdc.KDC, name string) sasl.Mechanism {
	keys, err := keytab.Load(k.NewKey(name))
	conf, confErr := config.Load(k.Config)
	if err = errors.Join(err, confErr); err != nil {
		t.Fatal(err)
	}
	cl := krbclient.NewWithKeytab(name, kdc.Realm, keys, conf)
	t.Cleanup(cl.Destroy)
	service, host, _ := strings.Cut(brokerPrincipal(t), "/")
	return atHost{kerberos.Auth{Client: cl, Service: service, PersistAfterAuth: true}.AsMechanism(), host}
}

// Brokers log in to the controller and to each other. The authorizer knows principals by the names that the rules give.
func TestClusterWithKerberos(t *testing.T) {
	k, props := withKerberos(t, map[string]string{
		"sasl.kerberos.principal.to.local.rules": "RULE:[2:$1](kafka)s/.*/node/,RULE:[1:$1](Ad.*|bob)/L",
		"authorizer.class.name":                  "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                            "User:node;User:admin",
	})
	ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, props)
	nodes := []*node.Server{rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, props), rig.StartAt(t, node.Place{ID: 2, Roles: "broker", Controller: ctrl}, props)}
	ctx := rig.Context(t)
	if _, err := kadm.NewClient(rig.ClusterClient(t, nodes, kgo.SASL(kerberosUser(t, k, "bob")))).CreateTopic(ctx, 1, 2, nil, "t"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("bob may create topics: %v", err)
	}
	if err := rig.Ping(t, nodes[0], kerberosUser(t, k, "eve")); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a principal to which no rule applies: %v", err)
	}
	commandLogsIn(t, nodes[0], "sasl.jaas.config="+kerberosModule("Adam", k.NewKey("Adam")), "sasl.kerberos.service.name=kafka")
	commandLogsIn(t, nodes[0], "sasl.kerberos.principal=Ada", "sasl.kerberos.keytab="+k.NewKey("Ada"))
	admin := kerberosUser(t, k, "Admin")
	cl := rig.ClusterClient(t, nodes, kgo.SASL(admin), kgo.DefaultProduceTopic("t"))
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 2, map[string]*string{"min.insync.replicas": new("2")}, "t"); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	old := kversion.Stable()
	old.SetMaxKeyVersion(17, 0) // the messages of the login have no Kafka request around them
	if err := rig.Client(t, nodes[0], kgo.SASL(admin), kgo.MaxVersions(old)).Ping(ctx); err != nil {
		t.Errorf("SaslHandshake version 0: %v", err)
	}
}

// The key of the nodes is replaced while they run. Then the KDC stops, and a change of the configuration keeps the tickets.
func TestKerberosKeyIsReplaced(t *testing.T) {
	k, props := withKerberos(t, map[string]string{"sasl.kerberos.min.time.before.relogin": "0"})
	ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, props)
	broker := rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, props)
	alice := kerberosUser(t, k, "alice")
	if err := rig.Ping(t, broker, alice); err != nil {
		t.Fatal(err)
	}
	k.NewKey(brokerPrincipal(t))
	if err := rig.Ping(t, broker, alice); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a ticket for the old key: %v", err)
	}
	adm := kadm.NewClient(rig.Client(t, broker, kgo.SASL(kerberosUser(t, k, "bob"))))
	createAfterRestart := func(topic string) { // the broker must log in to the controller again
		ctrl.Kill()
		if err := ctrl.Start(); err != nil {
			t.Fatal(err)
		}
		if err := rig.TopicCreated(adm.CreateTopic(rig.Context(t), 1, 1, nil, topic)); err != nil {
			t.Fatalf("%s: %v", topic, err)
		}
	}
	createAfterRestart("with-a-new-ticket")
	k.Stop()
	if resp, err := adm.AlterBrokerConfigs(rig.Context(t), []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("1000000")}}, 1); err != nil || resp[0].Err != nil {
		t.Fatal(err, resp)
	}
	createAfterRestart("without-the-kdc")
}

// As Kafka does, a node starts if a listener has the mechanism GSSAPI and a service name, but no keytab.
func TestKerberosWithoutKeytab(t *testing.T) {
	t.Parallel()
	k := kdc.Start(t)
	srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"sasl.enabled.mechanisms": "GSSAPI,SCRAM-SHA-512", "sasl.kerberos.service.name": "kafka"}))
	k.NewKey(brokerPrincipal(t))
	if err := rig.Ping(t, srv, kerberosUser(t, k, "alice")); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("Kerberos: %v", err)
	}
	if err := rig.Ping(t, srv, rig.Scram512("admin", "scram-secret")); err != nil {
		t.Errorf("SCRAM: %v", err)
	}
	if out := srv.Output(); !strings.Contains(out, "it has no keytab") {
		t.Errorf("no warning:\n%s", out)
	}
}
