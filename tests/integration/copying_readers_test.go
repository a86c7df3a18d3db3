//go:build synctests

package integration

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

// withDeniedReader lets bob read the team's topics, except t. The team has one prefix, and no right on the cluster.
func withDeniedReader() rig.Options {
	o := withTopics(withTopicT(), "t.public")
	o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "team", Password: "secret"}}
	o.ACLs = []rig.ACL{
		{User: "team", Operation: "all", Resource: "topic", Name: "t", Prefixed: true},
		{User: "bob", Operation: "read", Resource: "topic", Name: "t", Prefixed: true},
		{User: "bob", Operation: "read", Resource: "topic", Name: "t", Deny: true},
	}
	return o
}

func TestNewNameGetsNoNewReaders(t *testing.T) {
	const refusal = `User:bob could read t2, but not t: run 'gregor acl deny User:bob read --topic t2', or add --confirm-access t2`
	for _, c := range []struct{ name, before, line string }{
		{"copy", "", "topic copy t t2"},
		{"rename", "", "topic rename t t2 --execute"},
		{"undelete", "topic delete t --execute", "topic undelete t --as t2 --execute"},
		{"restore", "backup --execute", "restore t --as t2 --execute"},
	} {
		for _, isConfirmed := range []bool{false, true} {
			runAs(t, c.name, func(t *testing.T) {
				s := startBackedUp(t, t.TempDir(), withDeniedReader())
				s.write(s.Client, "a")
				if c.before != "" {
					s.run(c.before, 0, ``)
				}
				s.run(c.line, 1, refusal)
				s.run(c.line+" --confirm-access t", 1, refusal)
				s.run("topic describe t2", 1, ``)
				if isConfirmed {
					s.run(c.line+" --confirm-access t2", 0, `Access may widen: User:bob could read t2`)
				} else {
					s.run("acl deny User:bob read --topic t2", 0, ``)
					time.Sleep(time.Second)
					s.run(c.line, 0, ``)
				}
				s.want("t2", "0 0:a 1")
			})
		}
	}
}

func TestTeamCopiesWithoutTheRightToListACLs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, _ := startSites(t, withDeniedReader(), rig.Options{})
		s.user = "team"
		s.topic("copy t.public t.second", 0, `^t.second: 0 records copied`)
		s.topic("copy t t2", 1, `^somebody could read t2 who may not read t: [^\n]*acl who[^\n]*--confirm-access t2$`)
		s.topic("copy t t2 --to other --no-schemas", 1, `unknown whether.*may not list the ACLs of t:.*--confirm-access t2`)
		s.topic("copy t t2 --to other --no-schemas --confirm-access t2", 0, `copied`)

		for _, asked := range []extensions.NewName{{From: "foreign", To: "t2"}, {From: "t", To: "foreign"}} {
			answer, _, err := extensions.FindNewReaders.Send(s.Ctx, s.clientOf("team", "secret").Request, asked)
			if err != nil || answer.IsCompared {
				t.Errorf("the team learns %+v about %v: %v", answer, asked, err)
			}
		}
	})
}

// The brokers look like a server that does not know FindNewReaders.
func TestCopyComparesTheACLsItself(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, _ := startSites(t, withDeniedReader(), rig.Options{})
		s.versions = kversion.Stable()
		s.versions.SetMaxKeyVersion(kmsg.DescribeCluster.Int16(), -1)
		s.topic("copy t.public t.second --no-schemas", 0, `copied`)
		s.topic("copy t t2 --no-schemas", 1, `User:bob could read t2`)
		s.topic("copy t u --no-schemas", 1, `no ACL protects u.*if the brokers have allow.everyone.if.no.acl.found=true`)
		s.user = "team"
		s.topic("copy t.public t.third --no-schemas", 1, `unknown whether.*ACLs of t.public cannot be listed`)
	})
}

func TestCopyToAnotherClusterGetsNoNewReaders(t *testing.T) {
	closed := rig.Options{Users: securedWith().Users}
	open, wide := closed, closed
	open.Properties = map[string]string{"allow.everyone.if.no.acl.found": "true"}
	wide.ACLs = []rig.ACL{{User: "bob", Operation: "read", Resource: "topic", Name: "*"}}
	for _, c := range []struct {
		name           string
		source, target rig.Options
		code           int
		want           string
	}{
		{"no ACLs", withDeniedReader(), closed, 0, `copied`},
		{"from no authorizer", withTopicT(), wide, 0, `copied`},
		{"to no authorizer", withDeniedReader(), rig.Options{}, 1, `has no authorizer`},
		{"open without ACLs", withDeniedReader(), open, 1, `no ACL protects t.*gregor acl allow`},
		{"wildcard", withDeniedReader(), wide, 1, `acl deny User:bob read --topic t' in the target's cluster`},
	} {
		runAs(t, c.name, func(t *testing.T) {
			s, _ := startSites(t, c.source, c.target)
			s.topic("copy t t --to other --no-schemas", c.code, c.want)
		})
	}
}
