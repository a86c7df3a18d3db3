package kerberos

import (
	"os"
	"strings"
	"testing"
)

// refused is the user in testdata/rules.tsv if Apache Kafka refuses the rules or the principal.
const refused = "(refused)"

func userFor(rules, principal string) string {
	parsed, err := ParseRules(strings.Split(rules, ","), realm)
	if err != nil {
		return refused
	}
	n, err := parseName(principal, realm)
	if err != nil {
		return refused
	}
	user, err := parsed.userOf(n)
	if err != nil {
		return refused
	}
	return user
}

// testdata/rules.tsv has rules, a principal, and the user that KerberosShortNamer of Apache Kafka 4.3.1 has returned.
func TestRulesEqualKafkas(t *testing.T) {
	for line := range strings.Lines(string(must(os.ReadFile("testdata/rules.tsv")))) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if got := userFor(f[0], f[1]); got != f[2] {
			t.Errorf("%s with %s: %q, want %q", f[1], f[0], got, f[2])
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add(`RULE:[2:$1/$2@$0](.*@EXAMPLE\.TEST)s/(\w+).*/$1/g/U,DEFAULT`, "kafka/host@EXAMPLE.TEST")
	f.Fuzz(func(t *testing.T, rules, principal string) {
		if user := userFor(rules, principal); hasSeparator(user) {
			t.Errorf("user %q", user)
		}
	})
}

func TestLowerCaseKeepsNamesApart(t *testing.T) {
	if user := userFor("RULE:[1:$1]/L", "admİn"); user != "admi\u0307n" {
		t.Errorf("user %q", user)
	}
}
