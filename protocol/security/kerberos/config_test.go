package kerberos

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestReadConfig(t *testing.T) {
	dir := t.TempDir()
	for file, text := range map[string]string{
		"site.conf":        "[libdefaults]\r\n default_realm = A.TEST\r\n[realms]\r\n A.TEST =\r\n {\r\n kdc = first\r\n }\r\n",
		"site.conf.rpmnew": "[libdefaults]\n clockskew = 1\n",
	} {
		must(0, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	}
	c := must(ReadConfig(writeFile(t, []byte("includedir "+dir+`
[libdefaults]
    # default_realm = COMMENT
    default_realm = SECOND
    dns_canonicalize_hostname = fallback
    qualify_shortname = ""
    A.TEST = {
        clockskew = 2
    }
    clockskew = 120
[realms]
    A.TEST = {
        auth_to_local_names = {
            kdc = nobody
        }
        kdc = second:750
        kdc = [::1]
    }
[domain_realm]
    .B.test = B.TEST
    c.test = C.TEST
`))))
	got := []any{c.DefaultRealm(), c.clockSkew(), c.kdcs, c.realmsOf("host.b.test", "OWN"), c.realmsOf("host.c.test", "OWN"), c.realmsOf("b.test", "OWN")}
	want := []any{"A.TEST", 2 * time.Minute, map[string][]string{"A.TEST": {"first:88", "second:750", "[::1]:88"}},
		[]string{"B.TEST"}, []string{"C.TEST"}, []string{"OWN", "A.TEST"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestConfigThatIncludesItself(t *testing.T) {
	path := writeFile(t, nil)
	must(0, os.WriteFile(path, []byte("include "+path), 0o600))
	if _, err := ReadConfig(path); err == nil {
		t.Error("no error")
	}
}

func FuzzConfig(f *testing.F) {
	f.Add("[realms]\nA = {\nkdc = a b:1\n}\n}\n[libdefaults]\nclockskew = 3m\n")
	f.Fuzz(func(t *testing.T, text string) {
		c := ConfigOfRealm(realm, nil)
		c.domains = map[string]string{}
		if c.parse(text, maxIncludeDepth) == nil && c.forLibrary().LibDefaults.DefaultRealm != realm { // at this depth, no file is read
			t.Errorf("the default realm has changed to %q", c.DefaultRealm())
		}
	})
}
