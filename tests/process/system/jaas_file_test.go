package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestJAASFile: the login modules of nodes and commands are in the JAAS file that KAFKA_OPTS names. A listener's own section
// and the properties take precedence over the section KafkaServer.
func TestJAASFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "jaas.conf")
	if err := os.WriteFile(file, []byte(`
		KafkaServer { `+rig.PlainModule+`username="node" password="node-secret" user_node="node-secret" user_eve="eve-secret"; };
		plaintext.KafkaServer { `+rig.PlainModule+`username="node" password="node-secret" user_alice="alice-secret"; };
		KafkaClient { `+rig.PlainModule+`username="alice" password="alice-secret"; };`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KAFKA_OPTS", "-Xmx1g -Djava.security.auth.login.config="+file)
	props := map[string]string{"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "inter.broker.listener.name": "PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN", "sasl.mechanism.controller.protocol": "PLAIN"}
	controller := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, props)
	broker := rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: controller}, props)
	if err := rig.Ping(t, broker, plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism()); err != nil {
		t.Error(err)
	}
	if err := rig.Ping(t, broker, plain.Auth{User: "eve", Pass: "eve-secret"}.AsMechanism()); err == nil {
		t.Error("the listener accepts a user of another section")
	}
	commandLogsIn(t, broker, "sasl.mechanism=PLAIN")
}

// writeFiles writes files into a new folder, and returns its path.
func writeFiles(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Without the system property for it, a node finds the JAAS file in Java's security properties, or else in the home folder.
func TestJAASFileIsFoundAsInJava(t *testing.T) {
	dir := writeFiles(t, map[string]string{
		".java.login.config": `KafkaServer { ` + rig.PlainModule + `user_home="secret"; };`,
		"first":              `KafkaServer { ` + rig.PlainModule + `user_first="secret"; };`,
		"second":             `plaintext.KafkaServer { ` + rig.PlainModule + `user_second="secret"; };`,
		"security":           "login.config.url.1=file:${user.home}/first\nlogin.config.url.2=file:${user.home}/second",
	})
	props := map[string]string{"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name": "PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN", "connection.failed.authentication.delay.ms": "0"}
	security := " -Djava.security.properties=" + filepath.Join(dir, "security")
	var srv *node.Server
	for options, want := range map[string]string{"": "home", security: "second"} {
		t.Setenv("KAFKA_OPTS", "-Duser.home="+dir+options)
		srv = rig.StartNode(t, props)
		for _, user := range []string{"home", "first", "second"} {
			if err := rig.Ping(t, srv, rig.PlainUser(user, "secret")); (err == nil) != (user == want) {
				t.Errorf("options %q, user %s: %v", options, user, err)
			}
		}
	}
	rig.Stop(t, srv)
	t.Setenv("KAFKA_OPTS", "-Duser.home="+dir+security+" -Djava.security.auth.login.config=${user.home}/.java.login.config")
	if err := srv.Start(); err == nil || !strings.Contains(err.Error(), "both have the section KafkaServer") {
		t.Errorf("two files with the same section: %v", err)
	}
}

// A damaged JAAS file does not prevent the start of a node that needs nothing from it.
func TestJAASFileIsNotNeeded(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "-Duser.home="+writeFiles(t, map[string]string{".java.login.config": "damaged"}))
	rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(nil))
}
