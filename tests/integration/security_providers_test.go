package integration

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// The passwords of the key stores are in files. Both server.properties and the dynamic configuration
// refer to them through configuration providers.
func TestPasswordsOfConfigurationProviders(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, id := rig.NewCA(t)
		props, err := id.Properties(t.TempDir(), "PKCS12")
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		file := filepath.Join(dir, "tls.properties")
		for path, text := range map[string]string{file: "keys=" + certs.Password, filepath.Join(dir, "keys"): certs.Password} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		const classes = "org.apache.kafka.common.config.provider."
		maps.Copy(props, map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT",
			"config.providers":               "file,dir",
			"config.providers.file.class":    classes + "FileConfigProvider", "config.providers.file.param.allowed.paths": dir,
			"config.providers.dir.class": classes + "DirectoryConfigProvider", "config.providers.dir.param.allowed.paths": dir,
			"ssl.keystore.password": fmt.Sprintf("${file:%s:keys}", file), "ssl.key.password": fmt.Sprintf("${file:%s:keys}", file),
		})
		srv := rig.StartAt(t, node.Place{TLS: id.Client()}, props)

		next := rig.IssueCertificate(t, ca, "node", nil)
		elsewhere, err := next.Properties(t.TempDir(), "PKCS12")
		if err != nil {
			t.Fatal(err)
		}
		adm := kadm.NewClient(rig.Client(t, srv, loopback.WithTLS(id.Client())))
		set := func(password string) error {
			location := elsewhere["ssl.keystore.location"]
			answers, err := adm.AlterBrokerConfigs(rig.Context(t), []kadm.AlterConfig{
				{Op: kadm.SetConfig, Name: "listener.name.plaintext.ssl.keystore.location", Value: &location},
				{Op: kadm.SetConfig, Name: "listener.name.plaintext.ssl.keystore.password", Value: &password},
			}, 1)
			if err != nil {
				t.Fatal(err)
			}
			return answers[0].Err
		}
		if err := set("${dir:/etc:passwd}"); err == nil {
			t.Error("a file outside allowed.paths was accepted")
		}
		if err := set(fmt.Sprintf("${dir:%s:keys}", dir)); err != nil {
			t.Fatal(err)
		}
		for ctx := rig.Context(t); !rig.ServedCertificate(t, srv, id).Equal(next.Cert); time.Sleep(5 * time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatalf("the new certificate is not in use\n%s", srv.Output())
			}
		}
		if strings.Contains(srv.Output(), certs.Password) {
			t.Error("the password is in the log")
		}
	})
}
