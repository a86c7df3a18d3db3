package authz

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// randomACL returns an entry with values from a small set, so that many entries apply to a request.
func randomACL(r *rand.Rand, id int) *image.ACL {
	a := &image.ACL{ResourceType: int8(2 + r.IntN(3)), ResourceName: randomName(r), PatternType: int8(3 + r.IntN(2)),
		Principal: pick(r, "User:alice", "User:bob", "User:*", "Group:alice"), Host: pick(r, "*", "*", "10.0.0.1", "::1", "10.0.0.0/8", "example.com"),
		Operation: int8(2 + r.IntN(11)), Permission: int8(pick(r, 2, 3, 3, 3))}
	a.ID[0], a.ID[1] = byte(id), byte(id>>8)
	return a
}

func randomName(r *rand.Rand) string {
	return pick(r, "*", "a", "ab", "abc", "abd", "b", "ba", "bab", "c")
}

// naive implements Kafka's rules in the simplest way: it compares every entry with the request.
func naive(acls map[ids.UUID]*image.ACL, allowOthers bool, c *Client, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) bool {
	found, allowed, denied := false, false, false
	for _, a := range acls {
		if a.ResourceType != int8(t) || a.PatternType == 3 && a.ResourceName != name && a.ResourceName != "*" ||
			a.PatternType == 4 && !strings.HasPrefix(name, a.ResourceName) {
			continue
		}
		found = true
		host := a.Host == "*" || a.Host == c.Host.String() || a.Host == "10.0.0.0/8" && strings.HasPrefix(c.Host.String(), "10.")
		if a.Principal != "User:*" && a.Principal != c.Principal.String() || !host {
			continue
		}
		same := a.Operation == 2 || a.Operation == int8(op)
		switch {
		case a.Permission == 2:
			denied = denied || same
		case op == kmsg.ACLOperationDescribe && (a.Operation == 3 || a.Operation == 4 || a.Operation == 6 || a.Operation == 7),
			op == kmsg.ACLOperationDescribeConfigs && a.Operation == 11, same:
			allowed = true
		}
	}
	return !denied && (allowed || !found && allowOthers)
}

// This test covers the class of Kafka's CVE-2024-27309: an entry that denies is lost when others are removed.
func TestRulesAgreeWithNaiveModel(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		others := r.IntN(2) == 0
		rules, err := New("User:admin; User:CN=root,O=x", others)
		if err != nil {
			t.Fatal(err)
		}
		acls := map[ids.UUID]*image.ACL{}
		for step := range 12 {
			var changes []image.Change[*image.ACL]
			for id, a := range acls {
				if r.IntN(3) == 0 {
					changes = append(changes, image.Change[*image.ACL]{Old: a})
					delete(acls, id)
				}
			}
			for n := range r.IntN(12) {
				a := randomACL(r, step*100+n)
				acls[a.ID] = a
				changes = append(changes, image.Change[*image.ACL]{New: a})
			}
			before := rules
			rules = rules.Apply(changes)
			if before == rules && len(changes) > 0 {
				t.Fatal("Apply changed the rules in place")
			}
			for range 60 {
				c := &Client{Principal: principal.Principal{Type: pick(r, "User", "User", "Group"), Name: pick(r, "alice", "bob", "carol"), TokenAuthenticated: r.IntN(2) == 0},
					Host: netip.MustParseAddr(pick(r, "10.0.0.1", "10.9.9.9", "192.168.0.1", "::1"))}
				op, typ, name := kmsg.ACLOperation(3+r.IntN(10)), kmsg.ACLResourceType(2+r.IntN(3)), randomName(r)+pick(r, "", "", "x")
				if same := rules.Subject(c); rules.Allows(&same, op, typ, name) != rules.Allows(c, op, typ, name) {
					t.Fatalf("seed %d step %d: %v and %v have different permissions\n%s", seed, step, c, same, list(acls))
				}
				if got, want := rules.Allows(c, op, typ, name), naive(acls, others, c, op, typ, name); got != want {
					t.Fatalf("seed %d step %d: %v from %v: %v %v %q: %v, want %v\n%s", seed, step, c.Principal, c.Host, op, typ, name, got, want, list(acls))
				}
			}
		}
	}
}

func list(acls map[ids.UUID]*image.ACL) (out string) {
	for _, a := range acls {
		out += fmt.Sprintf("%+v\n", *a)
	}
	return out
}

func loaded(t testing.TB, superUsers string, acls ...image.ACL) *Rules {
	rules, err := New(superUsers, false)
	if err != nil {
		t.Fatal(err)
	}
	var changes []image.Change[*image.ACL]
	for i := range acls {
		acls[i].ID = ids.UUID{byte(i), byte(i >> 8)}
		changes = append(changes, image.Change[*image.ACL]{New: &acls[i]})
	}
	return rules.Apply(changes)
}

var (
	local = netip.MustParseAddr("127.0.0.1")
	alice = &Client{Principal: principal.Principal{Type: "User", Name: "alice"}, Host: local}
)

func TestSuperUsersBeforeTheFirstImage(t *testing.T) {
	rules, err := New("User:admin", true)
	if err != nil {
		t.Fatal(err)
	}
	admin := &Client{Principal: principal.Principal{Type: "User", Name: "admin"}, Host: local}
	if !rules.Allows(admin, kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, ClusterName) {
		t.Error("a super user is refused")
	}
	if rules.Allows(alice, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t") {
		t.Error("others are allowed before the entries that deny are known")
	}
	if rules = rules.Apply(nil); !rules.Allows(alice, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t") {
		t.Error("allow.everyone.if.no.acl.found has no effect")
	}
	if _, err := New("admin", false); err == nil {
		t.Error("a super user without a type is accepted")
	}
	if !(*Rules)(nil).Allows(alice, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t") {
		t.Error("a request is refused without an authorizer")
	}
}

// TestAllowsAny has the cases of KIP-679.
func TestAllowsAny(t *testing.T) {
	acl := func(pattern int8, name string, permission int8) image.ACL {
		return image.ACL{ResourceType: 2, PatternType: pattern, ResourceName: name, Principal: "User:alice", Host: "*", Operation: 4, Permission: permission}
	}
	const literal, prefixed, deny, allow = 3, 4, 2, 3
	for name, c := range map[string]struct {
		acls []image.ACL
		want bool
	}{
		"none":                        {nil, false},
		"one topic":                   {[]image.ACL{acl(literal, "t", allow)}, true},
		"one topic, also denied":      {[]image.ACL{acl(literal, "t", allow), acl(literal, "t", deny)}, false},
		"a prefix":                    {[]image.ACL{acl(prefixed, "t", allow)}, true},
		"a prefix below a denied one": {[]image.ACL{acl(prefixed, "to", allow), acl(prefixed, "t", deny)}, false},
		"a prefix above a denied one": {[]image.ACL{acl(prefixed, "t", allow), acl(prefixed, "to", deny)}, true},
		"all":                         {[]image.ACL{acl(literal, "*", allow), acl(prefixed, "h", deny)}, true},
		"all denied":                  {[]image.ACL{acl(literal, "*", deny), acl(literal, "t", allow)}, false},
	} {
		if got := loaded(t, "", c.acls...).AllowsAny(alice, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestOperations(t *testing.T) {
	rules := loaded(t, "", image.ACL{ResourceType: 2, PatternType: 3, ResourceName: "t", Principal: "User:alice", Host: "*", Operation: 3, Permission: 3})
	if got := rules.Operations(alice, kmsg.ACLResourceTypeTopic, "t"); got != 1<<3|1<<8 {
		t.Errorf("operations %b, want READ and DESCRIBE", got)
	}
}

// BenchmarkAllows measures one check with 10,000 entries. 5,000 entries are for single topics, and
// 2,500 are for prefixes. The last 2,500 entries apply to all topics, and each of these entries has a
// different user.
func BenchmarkAllows(b *testing.B) {
	var acls []image.ACL
	for i := range 10_000 {
		a := image.ACL{ResourceType: 2, PatternType: 3, ResourceName: fmt.Sprintf("orders-%05d", i), Principal: "User:alice", Host: "*", Operation: 3, Permission: 3}
		switch {
		case i%4 == 1:
			a.PatternType = 4
		case i%4 == 3:
			a.ResourceName, a.Principal = "*", fmt.Sprintf("User:user-%05d", i)
		}
		acls = append(acls, a)
	}
	rules := loaded(b, "User:admin", acls...)
	for name, topic := range map[string]string{"literal": "orders-05000", "prefixed": "orders-05001.eu-west", "refused": "payments"} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				rules.Allows(alice, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, topic)
			}
		})
	}
}
