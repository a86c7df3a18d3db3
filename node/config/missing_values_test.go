package config

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Kafka 4.3.1 starts if a provider has no value. gregor does too.
func TestNodeWithMissingValues(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "secrets.properties"), []byte("password=x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const kafkaProviders = "org.apache.kafka.common.config.provider."
	providers := map[string]string{
		"config.providers":                             "file,dir, env,vault,classless",
		"config.providers.file.class":                  kafkaProviders + "FileConfigProvider",
		"config.providers.file.param.allowed.paths":    dir,
		"config.providers.dir.class":                   kafkaProviders + "DirectoryConfigProvider",
		"config.providers.env.class":                   kafkaProviders + "EnvVarConfigProvider",
		"config.providers.env.param.allowlist.pattern": "GREGOR_TEST.*",
		"config.providers.vault.class":                 "io.example.VaultConfigProvider",
	}
	const absent = "${env:GREGOR_TEST_ABSENT}"
	for _, c := range []struct {
		key, value string
		starts     bool
	}{
		{"broker.rack", absent, true},
		{"broker.rack", "${env:PATH}${classless:a}${file:a}${file:/etc/passwd:a}${file:DIR/secrets.properties:none}${dir:DIR:none}", true},
		{"ssl.keystore.password", absent, true},
		{"broker.rack", "${file:DIR/none:a}", false},
		{"broker.rack", "${vault:a:b}", false},
	} {
		props := combined()
		maps.Copy(props, providers)
		props[c.key] = strings.ReplaceAll(c.value, "DIR", dir)
		n, err := Load(props)
		if (err == nil) != c.starts {
			t.Errorf("%s=%s: %v", c.key, c.value, err)
		}
		if err != nil {
			continue
		}
		if got, _ := n.Values.Raw(c.key); got != props[c.key] || len(n.MissingValues()) != strings.Count(c.value, "$") {
			t.Errorf("%s is %q, with the warnings %q", c.key, got, n.MissingValues())
		}
	}
}
