package properties

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const kafkaProviders = "org.apache.kafka.common.config.provider."

// secrets returns the path of a new directory with the files `password` and `secrets.properties`, and
// the properties of the providers file, dir and env. They may only read this directory, and environment
// variables that begin with GREGOR_TEST.
func secrets(t *testing.T) (dir string, props map[string]string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range map[string]string{"password": "pässword\n", "secrets.properties": "password = größe\\u0021\nrack=${env:HOME}\n", "latin1": "a=\xe4"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("GREGOR_TEST_RACK", "r1")
	return dir, map[string]string{
		"config.providers":                             "file,dir, env,vault,classless",
		"config.providers.file.class":                  kafkaProviders + "FileConfigProvider",
		"config.providers.file.param.allowed.paths":    dir,
		"config.providers.dir.class":                   kafkaProviders + "DirectoryConfigProvider",
		"config.providers.dir.param.allowed.paths":     dir + "/secrets.properties," + dir,
		"config.providers.env.class":                   kafkaProviders + "EnvVarConfigProvider",
		"config.providers.env.param.allowlist.pattern": "(?=GREGOR_TEST).*",
		"config.providers.vault.class":                 "io.example.VaultConfigProvider",
	}
}

// Kafka 4.3.1 returns the same values for the accepted placeholders. It leaves the others as they are,
// or does not start.
func TestProviders(t *testing.T) {
	dir, props := secrets(t)
	for value, want := range map[string]string{
		"plain": "plain",
		"${env:GREGOR_TEST_RACK}-${env:GREGOR_TEST_RACK}": "r1-r1",
		"${file:DIR/secrets.properties:password}":         "größe!",
		"${file:DIR/secrets.properties:rack}":             "${env:HOME}", // values are not expanded again
		"${dir:DIR:password}":                             "pässword\n",
		"${other:a:b} ${} ${x}":                           "${other:a:b} ${} ${x}",
		"${env:GREGOR_TEST_ABSENT}":                       "error: broker.rack: ${env:GREGOR_TEST_ABSENT}: the environment variable is not set",
		"${env:PATH}":                                     "error: broker.rack: ${env:PATH}: allowlist.pattern does not allow the environment variable",
		"${env:/a:GREGOR_TEST_RACK}":                      "error: broker.rack: ${env:/a:GREGOR_TEST_RACK}: environment variables have no path",
		"${file:DIR/secrets.properties:none}":             "error: broker.rack: ${file:DIR/secrets.properties:none}: the file has no key none",
		"${file:DIR/../x:a}":                              "error: broker.rack: ${file:DIR/../x:a}: allowed.paths does not allow the path",
		"${file:DIR:a}":                                   "error: broker.rack: ${file:DIR:a}: read DIR: not a regular file",
		"${file:DIR/latin1:a}":                            "error: broker.rack: ${file:DIR/latin1:a}: the file is not UTF-8",
		"${dir:DIR:none}":                                 "error: broker.rack: ${dir:DIR:none}: stat DIR/none: no such file or directory",
		"${dir:DIR:../x}":                                 "error: broker.rack: ${dir:DIR:../x}: write the directory before the last colon, and the name of a file after it",
		"${vault:a:b}":                                    "error: broker.rack: ${vault:a:b}: config.providers.vault.class is \"io.example.VaultConfigProvider\": gregor has",
		"${classless:b}":                                  "error: broker.rack: ${classless:b}: config.providers.classless.class is \"\"",
	} {
		all := maps.Clone(props)
		all["broker.rack"] = strings.ReplaceAll(value, "DIR", dir)
		out, _, err := Expand(all)
		got := out["broker.rack"]
		if err != nil {
			got = "error: " + err.Error()
		}
		want = strings.ReplaceAll(want, "DIR", dir)
		if got != want && !(strings.HasPrefix(want, "error: ") && strings.HasPrefix(got, want)) {
			t.Errorf("%s:\ngot  %s\nwant %s", value, got, want)
		}
	}
}

// The text that replaces a missing password must not be predictable.
func TestMissingPasswordsAreRandom(t *testing.T) {
	const key = "listener.name.plaintext.plain.sasl.jaas.config"
	_, props := secrets(t)
	props[key] = "${env:GREGOR_TEST_ABSENT} ${env:GREGOR_TEST_ABSENT}"
	out, _, _, err := ExpandForNode(props, os.LookupEnv)
	if first, second, _ := strings.Cut(out[key], " "); err != nil || first == second {
		t.Errorf("%q, %v", out[key], err)
	}
}

// Parameters of providers that restrict access must be valid.
func TestProvidersRefuseTheirParameters(t *testing.T) {
	for key, c := range map[string]struct{ value, want string }{
		"config.providers.file.param.allowed.paths":    {"secrets", "config.providers.file.param.allowed.paths: the path secrets is not absolute"},
		"config.providers.dir.param.allowed.paths":     {"/no/such/folder", "config.providers.dir.param.allowed.paths: stat /no/such/folder: no such file"},
		"config.providers.env.param.allowlist.pattern": {"(", "config.providers.env.param.allowlist.pattern: regular expression ("},
	} {
		_, props := secrets(t)
		props[key] = c.value
		if _, _, err := Expand(props); err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s=%s: %v", key, c.value, err)
		}
	}
}

// In a dynamic configuration, only passwords are replaced.
func TestProvidersOfADynamicConfiguration(t *testing.T) {
	_, props := secrets(t)
	_, p, err := Expand(props)
	if err != nil {
		t.Fatal(err)
	}
	const rack = "${env:GREGOR_TEST_RACK}"
	got, err := p.ExpandPasswords(map[string]string{"listener.name.a.ssl.keystore.password": rack, "sasl.kerberos.kinit.cmd": rack, "no.such.key": rack})
	want := map[string]string{"listener.name.a.ssl.keystore.password": "r1", "sasl.kerberos.kinit.cmd": rack, "no.such.key": rack}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestSecretsWithPlaceholdersNeedTheirProviders(t *testing.T) {
	const jaas = "listener.name.a.plain.sasl.jaas.config"
	_, props := secrets(t)
	t.Setenv("GREGOR_TEST_ODD", "${other:S3CRET}")
	for _, c := range []struct {
		key, value string
		isRejected bool
	}{
		{jaas, `M required user_a="${env:GREGOR_TEST_RACK}" user_b="${other:S3CRET}";`, true},
		{jaas, `M required user_a="${S3CRET}" user_b=${S3CRET};`, true},
		{jaas, `M required user_a="x${secrets:/etc/a.properties:S3CRET}y";`, true},
		{"delegation.token.secret.key", "${other:/schlüssel+1:S3CRET}", true},
		{"ssl.key.password", "${S3CRET:-default}", true},
		{"gregor.format.scram", "SCRAM-SHA-512=[name=a,password=${S3CRET}]", true},
		{"rsm.config.storage.aws.secret.access.key", "${other:S3CRET}", true},
		{jaas, `M required user_a="x${q:(!}7" user_b="a${b}c" user_c="${" user_d="d:}";`, false},
		{jaas, `M required user_a="${env:GREGOR_TEST_ODD}";`, false},
		{"broker.rack", "${other:S3CRET}", false},
	} {
		all := maps.Clone(props)
		all[c.key] = c.value
		_, _, _, err := ExpandForNode(all, os.LookupEnv)
		if (err != nil) != c.isRejected || err != nil && strings.Contains(err.Error(), "S3CRET") {
			t.Errorf("%s=%s: %v", c.key, c.value, err)
		}
		if c.key != jaas {
			continue
		}
		p, _ := newProviders(props, os.LookupEnv)
		stored, err := p.ExpandPasswords(map[string]string{jaas: c.value})
		if (err != nil) != c.isRejected || c.isRejected && strings.Contains(stored[jaas], "S3CRET") {
			t.Errorf("as a dynamic value, %s becomes %s: %v", c.value, stored[jaas], err)
		}
	}
}
