package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestParseAddresses(t *testing.T) {
	for list, want := range map[string]string{
		"a:1, SASL_SSL://b:2/ ,":  "a:1 b:2",
		`"a:1,b"`:                 "a:1 b:9092",
		"[::1]:1,::1,[::1]":       "[::1]:1 [::1]:9092 [::1]:9092",
		"a:1 b:2":                 `"a:1 b:2" is not an address`,
		"a:1 # production":        `"a:1 # production" is not an address`,
		"a:65536":                 `"a:65536" is not an address`,
		"kafka://ann:secret@a:92": `"a:92" is not an address`,
		" , ":                     "the list is empty",
	} {
		addresses, err := parseAddresses(list)
		got := strings.Join(addresses, " ")
		if err != nil {
			got = strings.Split(err.Error(), ": write")[0]
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", list, got, want)
		}
	}
}

func TestResolvePaths(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("HOME", "/home/ann")
	for _, c := range []struct{ key, value, want string }{
		{"ssl.keystore.location", "keys/a.p12", dir + "/keys/a.p12"},
		{"ssl.keystore.location", "/a.p12", "/a.p12"},
		{"ssl.keystore.location", "~/a.p12", "/home/ann/a.p12"},
		{"ssl.keystore.location", "properties_test.go", "properties_test.go"}, // only the working directory has it
		{"ssl.keystore.location", "${env:STORE}", "${env:STORE}"},
		{"ssl.keystore.password", "${file:secrets:store}", "${file:" + dir + "/secrets:store}"},
		{"ssl.ca.location", "probe", "probe"},
		{"sasl.kerberos.keytab", "a.keytab", dir + "/a.keytab"},
		{"ssl.keystore.password", "file:word", "file:word"},
		{"sasl.oauthbearer.token.endpoint.url", "file:token", "file:" + dir + "/token"},
		{"sasl.jaas.config", `M required keyTab="a.keytab" principal="a";`, `M required keyTab="` + dir + `/a.keytab" principal="a";`},
	} {
		props := map[string]string{c.key: c.value}
		if resolvePaths(props, filepath.Join(dir, "prod.properties")); props[c.key] != c.want {
			t.Errorf("%s=%s became %s, want %s", c.key, c.value, props[c.key], c.want)
		}
	}
}
