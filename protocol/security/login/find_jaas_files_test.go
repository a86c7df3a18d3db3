package login

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// TestMain hides the JAAS files of this machine from the tests.
func TestMain(m *testing.M) {
	os.Setenv("JDK_JAVA_OPTIONS", "-Duser.home="+os.DevNull+" -Djava.home="+os.DevNull)
	os.Exit(m.Run())
}

// The expected files are those that sun.security.provider.ConfigFile reads.
func TestFindJAASFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	for path, text := range map[string]string{
		"home/.java.login.config":            "",
		"a b":                                "",
		"jdk/conf/security/java.security":    "login.config.url.1=file:${java.home}/1\nlogin.config.url.2=file:${java.home}/2",
		"closed/conf/security/java.security": "security.overridePropertiesFile=false",
		"extra":                              "login.config.url.1=file:a%20b\nlogin.config.url.3=file://localhost/3",
		"remote":                             "login.config.url.1=https://example.test/jaas",
		"unset":                              "login.config.url.1=file:${absent}",
	} {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	names := strings.NewReplacer("LOGIN", "-Djava.security.auth.login.config", "SECURITY", "-Djava.security.properties", "JDK", "-Djava.home")
	for options, want := range map[string]string{
		"":                                  "[home/.java.login.config]",
		"-Duser.home=empty":                 "[]",
		"LOGIN=own":                         "[own]",
		"LOGIN=own JDK=jdk":                 "[own jdk/1 jdk/2]",
		"LOGIN==own JDK=jdk":                "[own]",
		"SECURITY=file:extra":               "[a b]",
		"SECURITY=extra JDK=jdk":            "[a b jdk/2 /3]",
		"SECURITY==extra JDK=jdk LOGIN=own": "[a b]", // the file lacks policy.allowSystemProperty
		"SECURITY==absent JDK=jdk":          "[jdk/1 jdk/2]",
		"SECURITY=extra JDK=closed":         "[home/.java.login.config]",
		"SECURITY=remote":                   "login.config.url.1: gregor reads only files",
		"SECURITY=unset":                    "login.config.url.1: the value refers to a system property that is not set",
	} {
		t.Setenv("KAFKA_OPTS", "-Duser.home=home "+names.Replace(options))
		paths, err := findJAASFiles(configs.Environment(os.LookupEnv).JavaProperties())
		got := fmt.Sprint(paths)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s:\ngot  %s\nwant %s", options, got, want)
		}
	}
}
