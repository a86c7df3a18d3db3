package console_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin/acl"
)

func testACLPages(t *testing.T, c *gregortest.Cluster) {
	const principal, group = "User:CN=a b,OU=" + markup, "-g, " + markup
	b, cl := open(t, c, "root"), kafkaClient(t, c, "root")
	stored := func(want ...string) {
		t.Helper()
		waitUntil(t, "the stored entries", func() bool {
			entries, _ := acl.List(t.Context(), cl, acl.AnyEntry())
			var got []string
			for _, e := range entries {
				if e.Principal == principal && e.Name == group && e.Resource == "GROUP" {
					got = append(got, e.Permission+" "+e.Operation+" "+e.Pattern+" "+e.Host)
				}
			}
			slices.Sort(got)
			return slices.Equal(got, want)
		})
	}
	add := func(button string, fields ...string) *page {
		t.Helper()
		return b.get("/acls").click(button).submit(append(fields, "principal", principal, "resource", "GROUP", "name", group, "read", "on")...)
	}
	for want, fields := range map[string][]string{
		"principal with its type": {"principal", "alice"},
		"without blanks":          {"principal", "User: alice"},
		"matches no topic":        {"resource", "TOPIC"},
		"as an IP address":        {"host", "example.com"},
		"* is not a wildcard":     {"name", "a*", "prefixed", "on"},
		"at least one operation":  {"read", ""},
		"Write the name":          {"name", ""},
		"cluster has no name":     {"resource", "CLUSTER"},
	} {
		add("Allow", fields...).is(http.StatusBadRequest).has(want)
	}
	add("Deny", "principal", "Group:ops").has("Group:ops matches nobody until")
	add("Deny", "write", "on").is(http.StatusBadRequest).has("has no operation write")
	add("Allow", "describe", "on").has("adds 2 entries", principal+" allow read group "+group+" any host").confirm()
	// These differ from the first entry in one part each, and must outlast its removal.
	add("Allow", "prefixed", "on").has("groups that begin with " + group).confirm()
	add("Allow", "host", "192.0.2.7").confirm()
	add("Deny").confirm()
	stored("ALLOW DESCRIBE LITERAL *", "ALLOW READ LITERAL *", "ALLOW READ LITERAL 192.0.2.7", "ALLOW READ PREFIXED *", "DENY READ LITERAL *")
	add("Allow").has("exist already").offersNothing()

	b.get("/acls?q=deny+onfocus").has(principal+" deny read").lacks("allow", "alice")
	b.get("/acls?principal=User:alice").has("User:alice allow alter the cluster").lacks(principal)
	form := b.get("/acls").inRow("allow describe, read").click("Remove")
	form.submit().is(http.StatusBadRequest).has("at least one operation")
	form.submit("read", "on").has("removes 1 entry", "allow read group").lacks("describe").finish().has("1 entry removed")
	stored("ALLOW DESCRIBE LITERAL *", "ALLOW READ LITERAL 192.0.2.7", "ALLOW READ PREFIXED *", "DENY READ LITERAL *")
	row := b.get("/acls").inRow("deny read")
	row.click("Remove").confirm()
	stored("ALLOW DESCRIBE LITERAL *", "ALLOW READ LITERAL 192.0.2.7", "ALLOW READ PREFIXED *")
	row.click("Remove").is(http.StatusNotFound)
	b.get("/acls/remove?principal=User:alice").is(http.StatusBadRequest)

	if err := acl.Add(t.Context(), cl, []kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t", Principal: "User:blank ", Host: "*",
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow}}); err != nil {
		t.Fatal(err)
	}
	b.await("/acls", `"User:blank "`).inRow("User:blank").click("Remove").finish().has("1 entry removed")
}

func testOwnRights(t *testing.T, c *gregortest.Cluster) {
	alice := openAccessAs(t, c, "alice")
	alice.get("/acls").inRow("User:alice").click("Remove").has("takes away your own rights", "cannot undo this")
	deny := func(principal string) *page {
		return alice.post("/acls/deny", "principal", principal, "resource", "TOPIC", "name", "*", "all", "on").has("deny all all topics")
	}
	deny("User:*").has("takes away your own rights").lacks("cannot undo this")
	deny("User:guest").lacks("takes away")
	deny("Group:*").has("If you are in Group:*")
	root := open(t, c, "root")
	root.post("/acls/deny", "principal", "Group:*", "resource", "TOPIC", "name", "secret", "all", "on").confirm()
	row := root.await("/acls?principal=Group:ops", "members of any group").inRow("Group:*")
	alice.get("/acls?principal=User:guest").lacks("Group:*").click("ACLs of its groups").has("Group:*").lacks("User:alice allow")
	row.click("Remove").confirm()
	alice.get("/users").inRow("alice you").click("Delete").has("your own user")
	alice.post("/users/password?user=alice", "password", "p", "repeat", "p").has("your own user")
	// A console that has its login from a file does not know its principal.
	open(t, c, "alice").get("/acls").inRow("User:alice").click("Remove").has("If this console logs in as User:alice")
}
