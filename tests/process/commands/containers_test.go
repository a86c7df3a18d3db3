package commands

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig"
)

// registerInt registers the schema "int" at the registry of a node.
func registerInt(t *testing.T, p *rig.Program, subject, user string) {
	t.Helper()
	base := regexp.MustCompile(`Schema registry.*"url": "([^"]+)"`).FindStringSubmatch(p.Stdout.String())[1]
	req := mustGet(http.NewRequest(http.MethodPost, base+"/subjects/"+subject+"/versions", strings.NewReader(`{"schema": "\"int\""}`)))(t)
	req.SetBasicAuth(user, user+"-secret")
	resp := mustGet(http.DefaultClient.Do(req))(t)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("the registration gets %s", resp.Status)
	}
}

// Nothing listens at the advertised port. The node's own user does not exist either, which a single node does not need.
func TestServicesOfOneNodeWithAPublishedPort(t *testing.T) {
	t.Parallel()
	at, store := freeAddresses(t, 3), filepath.Join(t.TempDir(), "node.pem")
	selfSigned(t, store)
	p := fromEnv(t, t.TempDir(), "KAFKA_LISTENERS=SASL_SSL://"+at[0]+",CONTROLLER://"+at[1], "KAFKA_ADVERTISED_LISTENERS=SASL_SSL://"+at[2],
		"KAFKA_INTER_BROKER_LISTENER_NAME=SASL_SSL", "KAFKA_SSL_KEYSTORE_TYPE=PEM", "KAFKA_SSL_KEYSTORE_LOCATION="+store,
		"KAFKA_SSL_TRUSTSTORE_TYPE=PEM", "KAFKA_SSL_TRUSTSTORE_LOCATION="+store,
		"KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256", "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-256",
		"KAFKA_LISTENER_NAME_SASL_SSL_SCRAM_SHA_256_SASL_JAAS_CONFIG="+rig.ScramModule+`username="nobody" password="x";`,
		"GREGOR_SCRAM_USER_1_NAME=ann", "GREGOR_SCRAM_USER_1_PASSWORD=ann-secret",
		"KAFKA_GREGOR_CONSOLE_LISTENER=127.0.0.1:0", "KAFKA_GREGOR_REGISTRY_LISTENER=127.0.0.1:0")
	tab := newConsoleTab(t, awaitConsole(p), nil)
	registerInt(t, p, "orders-value", "ann")
	tab.await("orders-value", "/login?next=/schemas", "name", "ann", "secret", "ann-secret")
	tab.await("/topics/_schemas", "/topics/_schemas")
}

func TestAuditTopicOfOneNodeWithAPublishedPort(t *testing.T) {
	t.Parallel()
	at := freeAddresses(t, 3)
	p := fromEnv(t, t.TempDir(), "KAFKA_LISTENERS=PLAINTEXT://"+at[0]+",CONTROLLER://"+at[1], "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://"+at[2],
		"KAFKA_GREGOR_AUDIT_LOG_FILE="+filepath.Join(t.TempDir(), "audit.log"), "KAFKA_GREGOR_AUDIT_LOG_TOPIC=audit",
		"KAFKA_GREGOR_CONSOLE_LISTENER=127.0.0.1:0", "KAFKA_GREGOR_REGISTRY_LISTENER=127.0.0.1:0")
	tab := newConsoleTab(t, awaitConsole(p), nil)
	registerInt(t, p, "orders-value", "")
	tab.await("SchemaRegistry POST", "/topics/audit/records")
}

// Nothing listens at the ports that the listener HOST advertises. Only broker 1 has the console, and only broker 2 the registry.
func TestServicesOfASecuredClusterWithPublishedPorts(t *testing.T) {
	t.Parallel()
	at, published, dir := freeAddresses(t, 7), freeAddresses(t, 3), t.TempDir()
	store := filepath.Join(dir, "node.pem")
	trust := trusting(selfSigned(t, store))
	const nodeLogin = rig.PlainModule + `username="node" password="node-secret" user_node="node-secret";`
	common := []string{"KAFKA_CONTROLLER_QUORUM_VOTERS=9@" + at[6], "KAFKA_INTER_BROKER_LISTENER_NAME=NODES",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=HOST:SASL_SSL,NODES:SASL_SSL,CONTROLLER:SASL_SSL",
		"KAFKA_SSL_KEYSTORE_TYPE=PEM", "KAFKA_SSL_KEYSTORE_LOCATION=" + store, "KAFKA_SSL_TRUSTSTORE_TYPE=PEM", "KAFKA_SSL_TRUSTSTORE_LOCATION=" + store,
		"KAFKA_SASL_ENABLED_MECHANISMS=PLAIN", "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN", "KAFKA_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN",
		"KAFKA_LISTENER_NAME_NODES_PLAIN_SASL_JAAS_CONFIG=" + nodeLogin, "KAFKA_LISTENER_NAME_CONTROLLER_PLAIN_SASL_JAAS_CONFIG=" + nodeLogin,
		"KAFKA_LISTENER_NAME_HOST_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256", "KAFKA_LISTENER_NAME_HOST_SCRAM_SHA_256_SASL_JAAS_CONFIG=" + rig.ScramModule + ";",
		"GREGOR_SCRAM_USER_1_NAME=ann", "GREGOR_SCRAM_USER_1_PASSWORD=ann-secret", "GREGOR_SCRAM_USER_2_NAME=admin", "GREGOR_SCRAM_USER_2_PASSWORD=admin-secret",
		"KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "KAFKA_SUPER_USERS=User:node;User:admin"}
	fromEnv(t, t.TempDir(), append(slices.Clone(common), "KAFKA_NODE_ID=9", "KAFKA_PROCESS_ROLES=controller", "KAFKA_LISTENERS=CONTROLLER://"+at[6])...)
	var brokers []*rig.Program
	for i, own := range []string{"KAFKA_GREGOR_CONSOLE_LISTENER=127.0.0.1:0", "KAFKA_GREGOR_REGISTRY_LISTENER=127.0.0.1:0", "KAFKA_GREGOR_AUDIT_LOG_FILE=" + filepath.Join(dir, "audit.log")} {
		brokers = append(brokers, fromEnv(t, t.TempDir(), append(slices.Clone(common), own, fmt.Sprint("KAFKA_NODE_ID=", i+1), "KAFKA_PROCESS_ROLES=broker",
			"KAFKA_LISTENERS=HOST://"+at[i]+",NODES://"+at[3+i], "KAFKA_ADVERTISED_LISTENERS=HOST://"+published[i]+",NODES://"+at[3+i])...))
	}
	for _, p := range brokers {
		p.AwaitOutput("Kafka Server started")
	}
	cl := mustGet(kgo.NewClient(kgo.SeedBrokers(at[3]), kgo.DialTLSConfig(trust), kgo.SASL(rig.PlainUser("node", "node-secret")), kgo.UnknownTopicRetries(-1)))(t)
	defer cl.Close()
	for _, topic := range []string{"orders", "payroll"} {
		mustGet(rig.CreateRequest(topic, 3).RequestWith(t.Context(), cl))(t)
		rig.Must(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: append(schemas.AppendID(nil, 1), 0xe2, 0xa2, 0xf3, 0xad, 0x07)}).FirstErr())
	}
	mustGet(kadm.NewClient(cl).CreateACLs(t.Context(), kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Topics("orders").Allow("User:ann").Operations(kadm.OpRead)))(t)
	registerInt(t, brokers[1], "orders-value", "admin")

	ann, admin := newConsoleTab(t, awaitConsole(brokers[0]), nil), newConsoleTab(t, awaitConsole(brokers[0]), nil)
	ann.await("Log out", "/login", "name", "ann", "secret", "ann-secret")
	ann.await("987654321", "/topics/orders/records")
	ann.expect("Not allowed", "/topics/payroll/records")
	(&securedNode{dir: dir}).awaitAudit(t, "User:ann", "HOST")
	admin.await("Log out", "/login", "name", "admin", "secret", "admin-secret")
	admin.await("987654321", "/topics/payroll/records")
	admin.await("<h2>5 problems", "/overview/findings") // four certificates expire soon, and only one node has an audit log

	brokers[1].Send(syscall.SIGTERM) // it must not wait for the console's connections
	if log := brokers[1].AwaitExit(0); strings.Contains(log, "still in flight") {
		t.Error(log)
	}
	admin.await("broker-fenced", "/overview/findings")
}

// The variables are in the style of public Compose files for Kafka 2 and 3.
func TestBrokerBesideAZooKeeperEnforcesACLs(t *testing.T) {
	t.Parallel()
	jaas := filepath.Join(t.TempDir(), "jaas.conf")
	rig.Must(t, os.WriteFile(jaas, []byte(`KafkaServer { `+rig.PlainModule+`username="admin" password="a" user_admin="a" user_bob="b"; };
		Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="kafka" password="z"; };`), 0o600))
	for _, class := range []string{"kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"} {
		at := freeAddresses(t, 2)
		p := fromEnv(t, t.TempDir(), "KAFKA_BROKER_ID=0", "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181", "KAFKA_ZOOKEEPER_SET_ACL=true",
			"KAFKA_LISTENERS=SASL_PLAINTEXT://"+at[0]+",CONTROLLER://"+at[1], "KAFKA_SECURITY_INTER_BROKER_PROTOCOL=SASL_PLAINTEXT",
			"KAFKA_SASL_ENABLED_MECHANISMS=PLAIN", "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN", "KAFKA_OPTS=-Djava.security.auth.login.config="+jaas,
			"KAFKA_AUTHORIZER_CLASS_NAME="+class, "KAFKA_SUPER_USERS=User:admin", "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND=false")
		p.AwaitOutput("[KafkaServer id=0] started")
		as := func(user string) *kadm.Client {
			cl := mustGet(kgo.NewClient(kgo.SeedBrokers(at[0]), kgo.SASL(rig.PlainUser(user, user[:1]))))(t)
			t.Cleanup(cl.Close)
			return kadm.NewClient(cl)
		}
		if _, err := as("bob").CreateTopic(t.Context(), 1, 1, nil, "orders"); err == nil || !strings.Contains(err.Error(), kerr.TopicAuthorizationFailed.Message) {
			t.Errorf("%s: without an ACL: %v", class, err)
		}
		mustGet(as("admin").CreateACLs(t.Context(), kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Topics("orders").Allow("User:bob").Operations(kadm.OpCreate)))(t)
		mustGet(as("bob").CreateTopic(t.Context(), 1, 1, nil, "orders"))(t)
	}
}

func TestImageInThePlaceOfARegistry(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	out := fromEnv(t, dir, "SCHEMA_REGISTRY_HOST_NAME=registry", "SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS=kafka:29092").AwaitExit(1)
	if left := mustGet(os.ReadDir(dir))(t); len(left) > 0 || strings.Contains(strings.TrimSpace(out), "\n") || !strings.Contains(out, "KAFKA_GREGOR_REGISTRY_LISTENER=:8081") {
		t.Errorf("it has written %v, and printed:\n%s", left, out)
	}
}
