package login

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// The users and passwords are those with which Apache Kafka 4.3.1 accepts and makes logins.
func TestOptionsOfAJAASFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "jaas.conf")
	t.Setenv("JAVA_TOOL_OPTIONS", "-Djava.security.auth.login.config=="+file+" -Dsecret=overridden")
	t.Setenv("KAFKA_OPTS", "-Dsecret=pw")
	classes := strings.NewReplacer("PLAIN", modules[sasl.Plain]+" required", "SCRAM", modules[sasl.ScramSHA256]+" required")
	v, _ := configs.Resolve(nil)
	for section, want := range map[string]string{
		`PLAIN user_b=x; PLAIN user_a=y user_b=z;`:                           "map[user_a:y user_b:x]",
		`SCRAM username=a password=x; PLAIN username=b password=y user_a=x;`: "map[password:x user_a:x username:a]",
		`SCRAM user_a=x;`: "map[]",
		`a.Other optional username=a user_a=x; PLAIN user_b=y;`:  "map[user_b:y]",
		`PLAIN user_a="x${/}${secret}" user_b="${{secret}}${x";`: "map[user_a:x" + string(os.PathSeparator) + "pw user_b:${{secret}}${x]",
		`PLAIN user_a="${absent}";`:                              file + ": the option user_a refers to a system property that is not set",
		`a.Other required user_a=x;`:                             file + ": gregor loads no Java classes",
		jdkModules + `UnixLoginModule required user_a=x;`:        "map[]",
		``: "listener.name.clients.plain.sasl.jaas.config is missing",
	} {
		if err := os.WriteFile(file, []byte("KafkaServer{"+classes.Replace(section)+"};"), 0o600); err != nil {
			t.Fatal(err)
		}
		m, err := scope{values: v, listener: "CLIENTS", mechanism: sasl.Plain}.module()
		got := fmt.Sprint(m.Options)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s:\ngot  %s\nwant %s", section, got, want)
		}
	}
}

// Apache Kafka 4.3.1 starts with these properties, and clients log in with PLAIN.
func TestSettingsThatKafkaIgnores(t *testing.T) {
	const prefix = "listener.name.clients."
	for key, value := range map[string]string{
		"sasl.enabled.mechanisms":                     "PLAIN,scram-sha-256",
		"sasl.server.callback.handler.class":          serverHandlers[sasl.OAuthBearer][0],
		prefix + "sasl.server.callback.handler.class": unsecuredValidator,
		prefix + "plain.sasl.jaas.config":             modules[sasl.ScramSHA256] + " required;",
	} {
		props := map[string]string{"sasl.enabled.mechanisms": "PLAIN", prefix + "plain.sasl.jaas.config": modules[sasl.Plain] + " required user_a=x;"}
		props[key] = value
		v, _ := configs.Resolve(props)
		if server, err := (&Builder{Logger: zap.NewNop()}).Server(v, "CLIENTS"); err != nil || len(server.Mechanisms) != 1 {
			t.Errorf("%s: %v, %v", key, server, err)
		}
	}
}

func TestTokensThatWouldGoUnchecked(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"sasl.oauthbearer.jwks.endpoint.url", "", "Kafka's unsecured validator"},
		{"listener.name.clients.oauthbearer.sasl.server.callback.handler.class", unsecuredValidator, "Kafka's unsecured validator"},
		{"sasl.oauthbearer.jwt.validator.class", "io.example.Validator", "would accept tokens that this class refuses"},
	} {
		v, _ := configs.Resolve(map[string]string{"sasl.enabled.mechanisms": "OAUTHBEARER", c.key: c.value})
		if _, err := (&Builder{Logger: zap.NewNop()}).Server(v, "CLIENTS"); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.key, err)
		}
	}
}
