package tlsconfig

import (
	"testing"
)

func TestOnlyRevocationsEndTheAccessOfAConnectedClient(t *testing.T) {
	c := generate(generatedChains["leaf-expired"])
	ofRoot, ofCA := listOf(c.root, c.rootKey), listOf(c.ca, c.caKey)
	for name, test := range map[string]struct{ lists, want string }{
		"expired certificate":     {ofRoot + ofCA, ""},
		"expired list":            {ofRoot + listOf(c.ca, c.caKey, until(yesterday())), ""},
		"missing list":            {ofRoot, ""},
		"revoked":                 {ofRoot + listOf(c.ca, c.caKey, revoking(c.leaf)), "is revoked"},
		"revoked CA without list": {listOf(c.root, c.rootKey, revoking(c.ca)), "is revoked"},
	} {
		l := value(Load(valuesWithLists(t, c, test.lists), Options{Name: "SSL"}))
		if err := l.CheckRevoked(c.sent); !hasError(err, test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
		if err := l.CheckRevoked(generate(func(*draft) {}).sent); !hasError(err, "no longer trusted") {
			t.Errorf("%s, another CA: %v", name, err)
		}
	}
}
