//go:build synctests

package integration

import (
	"context"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// accessSites are two clusters whose users, quotas and ACLs are copied.
type accessSites struct {
	source, destination *backedUp
	from, to            *kgo.Client
}

func securedWith(users ...string) rig.Options {
	o := withTopicT()
	o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}}
	for _, name := range users {
		o.Users = append(o.Users, rig.User{Name: name, Password: "secret"})
		o.ACLs = append(o.ACLs, rig.ACL{User: name, Operation: "describe", Resource: "topic", Name: "t"})
	}
	return o
}

func startAccessSites(t *testing.T, source, destination rig.Options) *accessSites {
	s := &accessSites{source: startBackedUp(t, "", source), destination: startBackedUp(t, "", destination)}
	s.from, s.to = s.source.Client, s.destination.Client
	return s
}

// want compares the changes and the tasks with an expression each.
func (s *accessSites) want(o transfer.AccessOptions, wantChanges, wantToDo string) {
	s.source.T.Helper()
	time.Sleep(time.Second) // all brokers learn of earlier changes
	if o.History == nil {
		o.History = transfer.NewAccessHistory(s.to)
	}
	changes, toDo, err := transfer.CopyAccess(s.source.Ctx, s.from, s.to, o)
	s.source.Must(err)
	for want, lines := range map[string][]string{"^" + wantChanges + "$": changes, "(?s)" + wantToDo: toDo} {
		if got := strings.Join(lines, "\n"); !regexp.MustCompile(want).MatchString(got) {
			s.source.T.Fatalf("want %s:\n%s", want, got)
		}
	}
	time.Sleep(time.Second)
}

func (c *backedUp) clientOf(user, password string) *kgo.Client {
	connect := func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) }
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(connect), kgo.SASL(rig.Scram256(user, password)))
	c.Must(err)
	c.T.Cleanup(cl.Close)
	return cl
}

func (c *backedUp) setPassword(user, password string) {
	c.T.Helper()
	up := kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}
	_, err := c.Admin.AlterUserSCRAMs(c.Ctx, nil, []kadm.UpsertSCRAM{up})
	c.Must(err)
}

func (c *backedUp) addACL(b *kadm.ACLBuilder, pattern kadm.ACLPattern, operations ...kadm.ACLOperation) {
	c.T.Helper()
	results, err := c.Admin.CreateACLs(c.Ctx, b.ResourcePatternType(pattern).Operations(operations...))
	c.Must(err)
	for _, r := range results {
		c.Must(r.Err)
	}
}

func allowed(user string) *kadm.ACLBuilder { return kadm.NewACLs().Allow("User:" + user).AllowHosts() }
func denied(user string) *kadm.ACLBuilder  { return kadm.NewACLs().Deny("User:" + user).DenyHosts() }

var adding, removing = transfer.AccessOptions{Execute: true}, transfer.AccessOptions{Execute: true, Remove: true}

func TestCopyAccessAddsAndRemovesOnRequest(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, securedWith("app", "old"), securedWith("local"))
		s.source.run("quota set --user app producer_byte_rate=1000", 0, ``)
		s.source.addACL(denied("*").Topics("*"), kadm.ACLPatternLiteral, kadm.OpWrite)
		const first = `add the user app\nadd the user old\nset the quota producer_byte_rate of user "app" to 1000\n` +
			`add the ACL ALLOW User:app DESCRIBE on TOPIC t\nadd the ACL ALLOW User:old DESCRIBE on TOPIC t`
		s.want(transfer.AccessOptions{}, first, `DENY User:\* WRITE on TOPIC \* is not copied`)
		s.want(adding, first, ``)
		s.want(adding, ``, `stops the source's producers`)

		s.source.setPassword("app", "new")
		s.source.run("quota set --user app producer_byte_rate=2000", 0, ``)
		s.destination.run("quota set --user local producer_byte_rate=5", 0, ``)
		s.destination.setPassword("app", "own")
		s.want(adding, `set the quota .* to 2000`, `app keeps a password`)
		s.want(removing, `change the password of the user app\nremove the user local\nremove the quota .*"local"\n`+
			`remove the ACL ALLOW User:local DESCRIBE on TOPIC t`, `admin keeps a password.*super user`)
		s.want(removing, ``, ``)
		s.destination.Must(s.destination.clientOf("app", "new").Ping(s.source.Ctx))
	})
}

func TestCopyAccessKeepsItsOwnUser(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, securedWith("mirror"), securedWith("mirror", "root"))
		s.source.addACL(denied("mirror").Clusters(), kadm.ACLPatternLiteral, kadm.OpAlter)
		s.source.addACL(denied("*").Clusters(), kadm.ACLPatternLiteral, kadm.OpAlterConfigs)
		s.destination.addACL(allowed("mirror").Clusters().Topics("*"), kadm.ACLPatternLiteral, kadm.OpAll)
		s.to = s.destination.clientOf("mirror", "secret")
		o := removing
		o.Login = "root"
		s.want(o, ``, `mirror keeps a password.*User:\*.*lock out.*User:mirror.*lock out.*User:mirror keeps ACLs.*User:root keeps ACLs`)
	})
}

func TestCopyAccessCopiesEveryDenyForASuperUser(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, securedWith(), securedWith())
		s.source.addACL(denied("*").Topics("*"), kadm.ACLPatternLiteral, kadm.OpDelete)
		s.want(transfer.AccessOptions{Execute: true, Login: "admin"}, `add the ACL DENY User:\* DELETE on TOPIC \*`, `^$`)
	})
}

func TestCopyAccessFromASourceThatShowsLittle(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, securedWith("reader"), securedWith("local"))
		s.from = s.source.clientOf("reader", "secret")
		s.destination.run("quota set --user local producer_byte_rate=5", 0, ``)
		s.want(removing, ``, `users cannot be read. Allow DESCRIBE on.*quotas cannot be read. Allow DESCRIBE_CONFIGS.*ACLs cannot be read`)

		s.source.addACL(allowed("reader").Clusters(), kadm.ACLPatternLiteral, kadm.OpDescribe, kadm.OpDescribeConfigs)
		s.want(adding, `(add the ACL .*\n?){3}`, `^The source does not reveal the password of reader[^\n]*\nThe destination keeps 1 ACL [^\n]*User:local[^\n]*$`)

		open := startBackedUp(t, "", withTopicT())
		s.from = open.Client
		s.want(removing, `remove the quota .*`, `^$`)
		s.from, s.to = s.source.Client, open.Client
		s.want(adding, `add the user admin\nadd the user reader`, `no authorizer`)
		s.want(adding, ``, `no authorizer`)
	})
}

func TestCopyAccessLeavesOtherTopicsAlone(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, securedWith("app"), securedWith("app"))
		s.destination.run("topic create two", 0, ``)
		s.source.addACL(allowed("app").Topics("other"), kadm.ACLPatternLiteral, kadm.OpRead)
		s.source.addACL(allowed("app").Topics("t", "o"), kadm.ACLPatternPrefixed, kadm.OpRead)
		s.destination.addACL(allowed("app").Topics("t", "two", "*"), kadm.ACLPatternLiteral, kadm.OpWrite)
		o := removing
		o.HasTopic = func(name string) bool { return name == "t" }
		s.want(o, `change the password of the user app\nadd the ACL ALLOW User:app READ on TOPIC t \(prefix\)\n`+
			`remove the ACL ALLOW User:app WRITE on TOPIC t`, ``)
	})
}

func TestCopyGroupSettingsFollowsTheSource(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, withTopicT(), withTopicT())
		s.source.ConfigureGroup("q", "share.record.lock.duration.ms", "20000")
		s.destination.ConfigureGroup("q", "share.auto.offset.reset", "earliest")
		s.destination.ConfigureGroup("local", "share.auto.offset.reset", "earliest")
		for i, want := range []int{1, 1, 0} {
			if changed, err := transfer.CopyGroupSettings(s.source.Ctx, s.from, s.to, transfer.Moved{}, i > 0); changed != want || err != nil {
				t.Fatalf("call %d: %d, %v", i, changed, err)
			}
			time.Sleep(time.Second)
		}
		s.destination.run("config show group q", 0, `^CONFIG[^\n]*\nshare.record.lock.duration.ms +20000[^\n]*\n<nil>`)
		s.destination.run("config show group local", 0, `earliest`)
	})
}

func TestRestorePlansTranslatedSettings(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old := startBackedUp(t, t.TempDir(), withTopicT("leader.replication.throttled.replicas", "0:1"))
		old.run("backup --execute", 0, ``)
		c := startBackedUp(t, old.folder, rig.Options{})
		c.run("restore", 0, `t: leader.replication.throttled.replicas is dropped`)
	})
}
