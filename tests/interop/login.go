package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// logins is the configuration of nodes whose listeners all need a login. Brokers log in to each
// other with SCRAM, and to controllers with PLAIN.
var logins = map[string]string{
	"listener.security.protocol.map":                         "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
	"inter.broker.listener.name":                             "PLAINTEXT",
	"sasl.enabled.mechanisms":                                "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
	"sasl.mechanism.inter.broker.protocol":                   "SCRAM-SHA-512",
	"sasl.mechanism.controller.protocol":                     "PLAIN",
	"listener.name.plaintext.plain.sasl.jaas.config":         plainModule + ` required user_alice="alice-secret";`,
	"listener.name.plaintext.scram-sha-256.sasl.jaas.config": scramModule + ` required username="admin" password="admin-secret";`,
	"listener.name.plaintext.scram-sha-512.sasl.jaas.config": scramModule + ` required username="admin" password="admin-secret";`,
	"listener.name.controller.sasl.enabled.mechanisms":       "PLAIN",
	"listener.name.controller.plain.sasl.jaas.config":        plainModule + ` required username="node" password="node-secret" user_node="node-secret";`,
	"delegation.token.secret.key":                            "token-secret",
}

const (
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"
)

var firstUsers = []string{"--add-scram", "SCRAM-SHA-512=[name=admin,password=admin-secret]", "--add-scram", "SCRAM-SHA-256=[name=admin,password=admin-secret]"}

// login tests logins: clients and tools log in to a node, and nodes of gregor and Apache Kafka log in
// to each other.
func (s *suite) login() {
	s.run("login/tools", loginTools)
	s.run("login/clients", loginClients)
	s.run("login/kerberos", loginKerberos)
	s.run("login/our-broker-under-their-controller", func(t *c) { loginMixed(t, t.home.Light(), t.ours) })
	s.run("login/their-broker-under-our-controller", func(t *c) { loginMixed(t, t.ours, t.home.Light()) })
}

// addLogin starts a node that needs logins. The parameter `security` is SASL_PLAINTEXT or SASL_SSL.
func (k *secured) addLogin(sw node.Software, place node.Place, security string) *node.Server {
	props := maps.Clone(session)
	maps.Copy(props, logins)
	maps.Copy(props, k.more)
	props["listener.security.protocol.map"] = "PLAINTEXT:" + security + ",CONTROLLER:" + security
	if security == "SASL_SSL" {
		maps.Copy(props, k.stores(k.id, "PKCS12"))
		place.TLS = k.ca.Client()
	}
	place.Format = firstUsers
	s := k.formatNode(sw, place, props)
	k.check(s.Start())
	return s
}

// clientConfig writes a configuration file for a client, and returns the arguments that make a tool
// use this file. The parameter `more` contains further properties. If there are some for checking
// certificates, the client uses TLS.
func (t *c) clientConfig(srv *node.Server, module, mechanism, options string, more ...string) []string {
	f, err := os.CreateTemp(srv.Dir(), "client-*.properties")
	t.check(err)
	text := fmt.Sprintf("sasl.mechanism=%s\nsasl.jaas.config=%s required %s;\n%s\nsecurity.protocol=SASL_", mechanism, module, options, strings.Join(more, "\n"))
	if strings.Contains(text, "\nssl.") {
		text += "SSL\n"
	} else {
		text += "PLAINTEXT\n"
	}
	_, err = f.WriteString(text)
	t.check(err)
	t.check(f.Close())
	return []string{"--command-config", f.Name()}
}

func loginTools(t *c) {
	k := t.secured()
	defer k.end()
	t.srv = k.addLogin(t.ours, node.Place{}, "SASL_PLAINTEXT")
	admin := t.clientConfig(t.srv, scramModule, "SCRAM-SHA-512", `username="admin" password="admin-secret"`)
	users := func(args ...string) string {
		return t.admin("kafka-configs.sh", append(append(admin, "--entity-type", "users", "--entity-name", "bob"), args...)...)
	}
	t.wants(users("--alter", "--add-config", "SCRAM-SHA-256=[iterations=8192,password=bob-secret]"), `^Completed updating config for user bob\.$`)
	t.wants(users("--describe"), `^SCRAM credential configs for user-principal 'bob' are SCRAM-SHA-256=iterations=8192$`)
	bob := t.clientConfig(t.srv, scramModule, "SCRAM-SHA-256", `username="bob" password="bob-secret"`)
	tokens := func(as []string, args ...string) string {
		return t.admin("kafka-delegation-tokens.sh", append(as, args...)...)
	}
	out := tokens(bob, "--create", "--max-life-time-period", "-1", "--renewer-principal", "User:admin")
	fields := strings.Fields(t.find(out, `^(\S+ +\S+ +User:bob .*)$`))
	id, mac := fields[0], fields[1]
	with := t.clientConfig(t.srv, scramModule, "SCRAM-SHA-512", fmt.Sprintf(`username="%s" password="%s" tokenauth="true"`, id, mac))
	t.wants(t.admin("kafka-topics.sh", append(with, "--create", "--topic", "by-token")...), `^Created topic by-token\.$`)
	t.wants(t.adminFails("kafka-delegation-tokens.sh", append(with, "--create", "--max-life-time-period", "-1")...), `DelegationToken`)
	t.wants(tokens(admin, "--renew", "--renew-time-period", "-1", "--hmac", mac), `Completed renew operation`)
	t.wants(tokens(bob, "--describe", "--owner-principal", "User:bob"), id+` .*User:bob .*User:admin`)
	t.wants(tokens(bob, "--expire", "--expiry-time-period", "-1", "--hmac", mac), `Completed expire operation`)
	t.wants(users("--alter", "--delete-config", "SCRAM-SHA-256"), `^Completed updating config for user bob\.$`)
	t.wants(t.adminFails("kafka-topics.sh", append(bob, "--list")...), `SaslAuthenticationException: Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256`)
}

// loginClients logs in through librdkafka, aiokafka, kafkajs, franz-go and the Java client, with and without
// TLS. How the Java client is refused is tested in loginTools.
func loginClients(t *c) {
	k := t.secured()
	defer k.end()
	py, err := clients.PythonInterpreter(t.cache)
	t.check(err)
	js, err := clients.NodeModules(t.cache)
	t.check(err)
	trust, token := k.stores(k.id, "PEM")["ssl.truststore.location"], ""
	k.more, token = k.accessTokens()
	for security, ca := range map[string]string{"SASL_PLAINTEXT": "", "SASL_SSL": trust} {
		srv := k.addLogin(t.ours, node.Place{}, security)
		for _, m := range []struct{ mechanism, user, password, want string }{
			{"PLAIN", "alice", "alice-secret", "ok"}, {"SCRAM-SHA-256", "admin", "admin-secret", "ok"}, {"SCRAM-SHA-512", "admin", "admin-secret", "ok"}, {"OAUTHBEARER", "alice", token, "ok"},
			{"PLAIN", "alice", "wrong", "refused"}, {"SCRAM-SHA-512", "nobody", "admin-secret", "refused"},
		} {
			args := []string{srv.Addr(), "logins", m.mechanism, m.user, m.password, ca}
			script := filepath.Join(t.cache, "clients", "python", "login.py")
			for _, client := range []struct {
				name string
				cmd  *exec.Cmd
			}{ // aiokafka must be the first client, because it waits until the topic is created
				{"aiokafka", exec.Command(py, append([]string{script, "aiokafka"}, args...)...)},
				{"confluent-python", exec.Command(py, append([]string{script, "confluent"}, args...)...)},
				{"kafkajs", exec.Command("node", append([]string{filepath.Join(js, "login.js")}, args...)...)},
			} {
				out, err := t.exec(client.cmd, "")
				lines := strings.Split(strings.TrimSpace(out), "\n") // the output has warnings first and the result in the last line
				if t.check(err); lines[len(lines)-1] != m.want {
					t.fatalf("%s with %s and %s as %s: %s, want %s", client.name, security, m.mechanism, m.user, out, m.want)
				}
			}
			if got := k.franzLogin(srv, m.mechanism, m.user, m.password, ca); got != m.want {
				t.fatalf("franz-go with %s and %s as %s: %s, want %s", security, m.mechanism, m.user, got, m.want)
			}
			if m.want == "ok" {
				k.javaLogin(srv, m.mechanism, m.user, m.password, ca)
			}
		}
	}
}

// loginMixed creates a topic through a broker and a controller that run different software. The broker
// logs in to the controller, and forwards the request with the principal of its client. A second broker
// runs the software of the controller: the two brokers log in to each other to replicate their
// partitions. All connections use TLS.
func loginMixed(t *c, controller, broker node.Software) {
	k := t.secured()
	defer k.end()
	ctrl := k.addLogin(controller, node.Place{ID: 100, Roles: "controller"}, "SASL_SSL")
	t.srv = k.addLogin(broker, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, "SASL_SSL")
	k.addLogin(controller, node.Place{ID: 2, Roles: "broker", Controller: ctrl}, "SASL_SSL")
	admin := t.clientConfig(t.srv, scramModule, "SCRAM-SHA-512", `username="admin" password="admin-secret"`,
		"ssl.truststore.type=PEM", "ssl.truststore.location="+k.stores(k.id, "PEM")["ssl.truststore.location"])
	k.replicates(admin[1])
	out := t.admin("kafka-delegation-tokens.sh", append(admin, "--create", "--max-life-time-period", "-1")...)
	t.find(out, `^(\S+ +\S+ +User:admin .*)$`)
}
