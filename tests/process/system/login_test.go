package system

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// This test covers the classes of these vulnerabilities of Kafka:
//   - CVE-2026-33558: passwords are in the debug log.
//   - CVE-2017-12610: a login with PLAIN or SCRAM acts for another user.
func TestLogin(t *testing.T) {
	t.Parallel()
	sw := rig.Gregor(t)
	quiet := sw.Server
	sw.Server = func(config string, overrides ...string) *exec.Cmd {
		cmd := quiet(config, overrides...)
		cmd.Args = append(cmd.Args, "--log-level", "debug")
		return cmd
	}
	srv, err := node.NewAt(sw, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"connection.failed.authentication.delay.ms": "200"}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(srv.Close)
	if err := srv.Start(); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		login sasl.Mechanism
		want  error
	}{
		"PLAIN":                     {plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism(), nil},
		"PLAIN, authzid":            {plain.Auth{User: "alice", Pass: "alice-secret", Zid: "alice"}.AsMechanism(), nil},
		"SCRAM-SHA-256":             {rig.Scram256("bob", "bob-secret"), nil},
		"SCRAM-SHA-512":             {rig.Scram512("admin", "scram-secret"), nil},
		"PLAIN, wrong":              {plain.Auth{User: "alice", Pass: "wrong-secret"}.AsMechanism(), kerr.SaslAuthenticationFailed},
		"PLAIN, other authzid":      {plain.Auth{User: "alice", Pass: "alice-secret", Zid: "admin"}.AsMechanism(), kerr.SaslAuthenticationFailed},
		"SCRAM-SHA-256, wrong":      {rig.Scram256("bob", "wrong-secret"), kerr.SaslAuthenticationFailed},
		"SCRAM-SHA-256, nobody":     {rig.Scram256("eve", "bob-secret"), kerr.SaslAuthenticationFailed},
		"SCRAM-SHA-512, other hash": {rig.Scram512("bob", "bob-secret"), kerr.SaslAuthenticationFailed},
	} {
		began := time.Now()
		if err := rig.Ping(t, srv, tt.login); !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, want %v", name, err, tt.want)
		}
		if took := time.Since(began); tt.want != nil && took < 200*time.Millisecond {
			t.Errorf("%s: the login was refused after %v", name, took)
		}
	}
	t.Run("the first request", func(t *testing.T) { rig.RefusedBeforeLogin(t, srv) })
	t.Run("a large request", func(t *testing.T) {
		c, err := loopback.Dial(srv.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		handshake := []byte{0, 0, 8, 0, 0, 17, 0, 1, 0, 0, 0, 1, 255, 255} // the first four bytes announce a request of 2,048 bytes
		if _, err := c.Write(handshake); err != nil {
			t.Fatal(err)
		}
		if answer, err := io.ReadAll(c); err != nil && !neterr.Is(err, syscall.ECONNRESET) || len(answer) > 0 {
			t.Errorf("%x, %v", answer, err)
		}
	})
	t.Run("commands", func(t *testing.T) {
		commandLogsIn(t, srv, "sasl.mechanism=PLAIN", "sasl.jaas.config="+rig.PlainModule+`username="alice" password="alice-secret";`)
		commandLogsIn(t, srv, "sasl.mechanism=SCRAM-SHA-256", "sasl.jaas.config="+rig.ScramModule+`username="bob" password="bob-secret";`)
	})
	t.Run("secrets", func(t *testing.T) {
		adm := kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram256("bob", "bob-secret"))))
		configs, err := adm.DescribeBrokerConfigs(rig.Context(t), 1)
		if err != nil || len(configs) != 1 {
			t.Fatal(err)
		}
		for _, c := range configs[0].Configs {
			if strings.Contains(c.MaybeValue(), "secret") && !strings.Contains(c.Key, "secret") {
				t.Errorf("DescribeConfigs shows %s", c.Key)
			}
		}
		rig.Until(t, "a failed login in the log", func() bool { return strings.Contains(srv.Output(), "Failed authentication") })
		if out := srv.Output(); strings.Contains(out, "-secret") {
			t.Errorf("the log has a password:\n%s", out)
		}
	})
}

// commandLogsIn runs a gregor command that logs in with a configuration file for Java clients.
func commandLogsIn(t *testing.T, srv *node.Server, lines ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte("security.protocol=SASL_PLAINTEXT\n"+strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := gregorCommand(t, "group", "list", "-b", srv.Addr(), "--command-config", file); err != nil {
		t.Errorf("%s: %v\n%s", lines[0], err, out)
	}
}
