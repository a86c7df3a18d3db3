package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestAuditLogNamesWhatAllowsAChange: for each topic of a change, the audit log has the ACL entry or the setting
// that allowed the change. Changes of configurations that are refused are in the log too.
func TestAuditLogNamesWhatAllowsAChange(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit.log")
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"gregor.audit.log.file": file,
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node"}))
		ctx := rig.Context(t)
		bob, admin := kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram256("bob", "bob-secret")))), kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram512("admin", "scram-secret"))))
		if _, err := admin.CreateTopic(ctx, 1, 1, nil, "eu-old"); err != nil {
			t.Fatal(err)
		}
		for name, pattern := range map[string]kadm.ACLPattern{"eu-": kadm.ACLPatternPrefixed, "orders": kadm.ACLPatternLiteral} {
			if _, err := admin.CreateACLs(ctx, kadm.NewACLs().Topics(name).Operations(kadm.OpCreate, kadm.OpDelete).ResourcePatternType(pattern).Allow("User:bob").AllowHosts()); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := bob.CreateTopics(ctx, 1, 1, nil, "eu-1", "eu-old", "orders"); err != nil {
			t.Fatal(err)
		}
		if err := rig.DeleteRecords(ctx, bob, "orders"); err != nil {
			t.Fatal(err)
		}
		if resp, err := bob.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("1")}}, "orders"); err != nil || resp[0].Err == nil {
			t.Fatal("the configuration was changed", err)
		}
		log, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		entry := func(operation, name, pattern string) string {
			return `"acl":{"principal":"User:bob","host":"*","operation":"` + operation + `","permission":"ALLOW","resource":"TOPIC:` + name + `","pattern":"` + pattern + `"}}`
		}
		for _, want := range []string{
			`"request":"CreateTopics","allowed":[{"operation":"CREATE","resource":"CLUSTER:kafka-cluster","setting":"super.users"}],"changes":[`,
			`"request":"CreateTopics","allowed":[{"operation":"CREATE","resource":"TOPIC:eu-1",` + entry("CREATE", "eu-", "PREFIXED") +
				`,{"operation":"CREATE","resource":"TOPIC:orders",` + entry("CREATE", "orders", "LITERAL") + `],"changes":[`,
			`"request":"DeleteRecords","allowed":[{"operation":"DELETE","resource":"TOPIC:orders",` + entry("DELETE", "orders", "LITERAL") + `],"changes":[`,
			`"event":"denied","principal":"User:bob","host":"127.0.0.1","client":"kgo","request":"IncrementalAlterConfigs","operation":"ALTER_CONFIGS","resource":"TOPIC:orders"`,
		} {
			if !strings.Contains(string(log), want) {
				t.Errorf("%s is not in\n%s", want, log)
			}
		}
	})
}
