package console_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin/quota"
)

// submitShown sends the form of an action as a browser does: with its hidden and filled fields, except those that are given.
func (p *page) submitShown(changed ...string) *page {
	p.b.t.Helper()
	fields := slices.Clone(changed)
	for _, input := range p.elements("input") {
		if name := attribute(input, "name"); !slices.Contains(changed, name) && attribute(input, "type") != "checkbox" {
			fields = append(fields, name, attribute(input, "value"))
		}
	}
	return p.submit(fields...)
}

func TestTwoAdministratorsChangeAccess(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Users: []gregortest.User{{Name: "root", Super: true}, {Name: "clerk"}},
		ACLs: []gregortest.ACL{{User: "clerk", Operation: "Alter", Resource: "Cluster"}}})
	ann, bob := open(t, c, "root"), open(t, c, "root")
	t.Run("quotas", func(t *testing.T) { testQuotasOfTwo(open(t, c, "root"), open(t, c, "root")) })
	t.Run("acls", func(t *testing.T) { testACLsOfTwo(open(t, c, "root"), open(t, c, "root")) })

	create := func(b *browser, name string) *page {
		t.Helper()
		return b.post("/users/create", "name", name, "password", "p", "repeat", "p", "SCRAM-SHA-512", "on")
	}
	late := create(ann, "app").has("the user needs ACLs")
	create(bob, "app").confirm()
	bob.await("/users", "app no password")
	late.finish().has("Failed", "it exists")

	deletion := ann.get("/users/delete?user=app").lacks("remain")
	password := ann.post("/users/password?user=app", "password", "q", "repeat", "q")
	bob.post("/users/password?user=app", "password", "r", "repeat", "r", "SCRAM-SHA-256", "on").confirm()
	bob.await("/users", "app 4,096 iterations 4,096 iterations")
	deletion.finish("confirm", "app").has("nothing was changed", "credentials were changed after the preview")
	password.finish().has("nothing was changed", "credentials were changed after the preview")

	// The ACLs and quotas of a name outlast its user.
	unaware := create(ann, "next")
	for _, name := range []string{"app", "next"} {
		bob.post("/acls/allow", "principal", "User:"+name, "resource", "TOPIC", "name", "payroll", "read", "on").confirm()
	}
	bob.post("/quotas/add", "user", "app", "client-id", "batch", quota.ProducerRate, "1MB").confirm()
	left := []string{"User:app allow read topic payroll", "user app client id batch producer_byte_rate 1 MB/s"}
	bob.await("/users/delete?user=app", left...).has("apply to a new user with this name").confirm("confirm", "app")
	unaware.finish().has("nothing was changed", "ACLs or quotas were changed after the preview")
	waitUntil(t, "the deletion", func() bool { return !strings.Contains(bob.get("/users").text(), "app 4,096") })
	create(open(t, c, "clerk"), "app").has(left[0], "its quotas are not known")
	create(ann, "app").has("The new user gets these ACLs").has(left...).lacks("needs ACLs").
		finish().has("the new user gets these ACLs and quotas", "ALLOW User:app READ TOPIC payroll", "producer_byte_rate 1 MB/s", "app: created")
}

func testQuotasOfTwo(ann, bob *browser) {
	const edit = "/quotas/edit?user=shop"
	ann.post("/quotas/add", "user", "shop", quota.ProducerRate, "1MB", quota.ConsumerRate, "2MB", quota.MutationRate, "7").confirm()
	ann.await("/quotas", "user shop 1 MB/s 2 MB/s 7/s")
	older := ann.get(edit)
	bob.get(edit).submitShown(quota.ConsumerRate, "20MB", quota.RequestTime, "50", quota.MutationRate, "").confirm()
	bob.await("/quotas", "Request time Actions user shop 1 MB/s 20 MB/s 50%")

	// The form keeps what it first showed through a wrong input, and through the way back from the preview.
	preview := older.submitShown(quota.ProducerRate, "wrong").is(http.StatusBadRequest).submitShown(quota.ProducerRate, "4MB").
		click("Edit").submitShown(quota.ProducerRate, "3MB")
	preview.has("Produce 1 MB/s 3 MB/s").lacks("Consume", "Request time", "Partition changes").confirm()
	ann.await("/quotas", "Request time Actions user shop 3 MB/s 20 MB/s 50%")

	outdated := []*page{ann.get(edit).submitShown(quota.ProducerRate, "5MB"), ann.get("/quotas/remove?user=shop"),
		ann.post("/quotas/add", "user", "shop", quota.ProducerRate, "5MB")}
	unaffected := ann.get(edit).submitShown(quota.RequestTime, "60")
	bob.get(edit).submitShown(quota.ProducerRate, "9MB").confirm()
	bob.await("/quotas", "user shop 9 MB/s")
	for _, preview := range outdated {
		preview.finish().has("nothing was changed", "producer_byte_rate was changed after the preview, from 3 MB/s to 9 MB/s")
	}
	unaffected.confirm()
	ann.await("/quotas", "user shop 9 MB/s 20 MB/s 60%")
}

func testACLsOfTwo(ann, bob *browser) {
	allow := func(b *browser, operations ...string) *page {
		b.t.Helper()
		return b.post("/acls/allow", append(operations, "principal", "User:shop", "resource", "TOPIC", "name", "orders")...)
	}
	allow(ann, "read", "on").confirm()
	removal := ann.await("/acls", "User:shop allow read").inRow("User:shop").click("Remove").has("removes 1 entry")
	allow(bob, "all", "on").confirm()
	row := bob.await("/acls", "User:shop allow all, read").inRow("User:shop")
	removal.finish().has("nothing was changed", "now have these operations: all, read")

	addition := allow(ann, "read", "on", "write", "on").has("adds 1 entry")
	row.click("Remove").submit("all", "on", "read", "on").confirm()
	bob.await("/acls?q=shop", "Nothing matches")
	addition.finish().has("nothing was changed", "now have these operations: none")
}

func TestUserNeedsAMechanismThatAListenerOffers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Properties: map[string]string{"listener.name.client.sasl.enabled.mechanisms": "SCRAM-SHA-512,PLAIN"}})
	form := open(t, c, "").get("/users/create")
	fields := []string{"name", "app", "password", "p", "repeat", "p", "SCRAM-SHA-256", "on"}
	form.submit(fields...).is(http.StatusBadRequest).has("no listener offers SCRAM-SHA-256: add the mechanism SCRAM-SHA-512")
	form.submit(append(fields, "SCRAM-SHA-512", "on")...).finish().has("app: created")
}
