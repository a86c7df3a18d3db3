package acl

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCheckRejectsEntriesThatCannotMatch(t *testing.T) {
	const group, user = int8(kmsg.ACLResourceTypeGroup), int8(kmsg.ACLResourceTypeUser)
	standard := map[string]string{
		"authorizer.class.name":   "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"principal.builder.class": "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
	}
	who := func(name string) func(*Binding) { return func(b *Binding) { b.Principal = name } }
	host := func(name string) func(*Binding) { return func(b *Binding) { b.Host = name } }
	topic := func(name string) func(*Binding) { return func(b *Binding) { b.Name = name } }
	for i, c := range []struct {
		change       func(*Binding)
		settings     map[string]string
		warning, err string
	}{
		{change: who("User:*")},
		{change: who("User:CN=*.example.com,O=a b")},
		{change: who(`User:CN=ends\ `)},
		{change: who(`User:CN=a,O=Shop\, B=2`)},
		{change: who("User:CN=a, OU=b"), warning: "matches no certificate"},
		{change: who("User:CN = a"), warning: "matches no certificate"},
		{change: who("User:auth0|1:2")},
		{change: who("User: alice"), err: "as User:alice"},
		{change: who("User:alice\u00a0"), err: "without blanks"},
		{change: who(" User:alice"), err: "without blanks"},
		{change: who("alice"), err: "with its type"},
		{change: who("User:"), err: "with its type"},
		{change: who("user:alice"), err: "exactly User:"},
		{change: who("User:a,User:b"), err: "its own entry"},
		{change: who("User:app-*"), err: "wildcard only on its own"},
		{change: who("Role:ops"), warning: "not checked"},
		{change: who("Role:ops"), settings: standard, err: "exactly User:"},
		{change: who("Role:ops"), settings: map[string]string{"authorizer.class.name": "com.example.Roles"}},
		{change: who("Group:ops"), settings: standard, warning: "until all nodes"},
		{change: host("10.0.0.0/8")},
		{change: host("::1")},
		{change: host("localhost"), err: "IP address"},
		{change: host("10.0.0.1,10.0.0.2"), err: "IP address"},
		{change: topic("*")},
		{change: topic("a, b"), err: "matches no topic"},
		{change: topic("orders*"), err: "not a wildcard"},
		{change: func(b *Binding) { b.Name, b.Pattern = "*", int8(kmsg.ACLResourcePatternTypePrefixed) }, err: "not a wildcard"},
		{change: func(b *Binding) { b.Resource, b.Name = group, "my group" }},
		{change: func(b *Binding) { b.Resource, b.Name = group, "g " }, err: "matches no group"},
		{change: func(b *Binding) { b.Resource, b.Name = group, "a,b" }, warning: "comma"},
		{change: func(b *Binding) {
			b.Resource, b.Name, b.Operation = user, "User:CN=*.a,O=b", int8(kmsg.ACLOperationAll)
		}},
		{change: func(b *Binding) { b.Resource = user }, err: "no operation read"},
		{change: func(b *Binding) { b.Resource, b.Permission = user, int8(kmsg.ACLPermissionTypeAllow) }, warning: "no operation read"},
	} {
		b := Binding{
			Resource: int8(kmsg.ACLResourceTypeTopic), Name: "orders", Pattern: int8(kmsg.ACLResourcePatternTypeLiteral), Principal: "User:alice",
			Host: "*", Operation: int8(kmsg.ACLOperationRead), Permission: int8(kmsg.ACLPermissionTypeDeny),
		}
		c.change(&b)
		warnings, err := Check(b, c.settings)
		if (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%d, %s: the error is %v, want %q", i, b, err, c.err)
		}
		if got := strings.Join(warnings, "\n"); (got != "") != (c.warning != "") || !strings.Contains(got, c.warning) {
			t.Errorf("%d, %s: the warning is %q, want %q", i, b, got, c.warning)
		}
	}
}
