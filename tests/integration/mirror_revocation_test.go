//go:build synctests

package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// revoking returns the options of a new mirror, which knows only what the destination has stored.
func (s *accessSites) revoking() transfer.AccessOptions {
	return transfer.AccessOptions{Execute: true, Login: "admin", History: transfer.NewAccessHistory(s.to), Source: "source", Copies: []string{"t"}}
}

func TestCopyAccessRemovesOnlyWhatItHasCreated(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, securedWith("app", "gone", "both"), securedWith("both"))
		s.source.addACL(denied("app").Topics("secret"), kadm.ACLPatternLiteral, kadm.OpRead)
		s.want(s.revoking(), `(add the .*\n?){5}`, `both keeps a password`)

		s.source.setPassword("app", "new")
		for _, line := range []string{"user delete gone", "user delete both", "acl remove User:app --topic t --topic secret", "acl remove User:both --topic t"} {
			s.source.run(line, 0, ``)
		}
		lost := s.revoking()
		lost.SourceIsLost = true
		s.want(lost, ``, ``)
		s.want(s.revoking(), `change the password of the user app\nremove the user gone\nremove the ACL ALLOW User:app DESCRIBE on TOPIC t`,
			`keeps 1 ACL.*User:both`)
		s.destination.run("acl list", 0, `DENY +User:app`)
		s.destination.Must(s.destination.clientOf("app", "new").Ping(s.source.Ctx))
		s.destination.Must(s.destination.clientOf("both", "secret").Ping(s.source.Ctx))

		s.source.addACL(allowed("app").Topics("t"), kadm.ACLPatternLiteral, kadm.OpDescribe)
		s.want(s.revoking(), `add the ACL ALLOW User:app.*`, ``)
		s.source.run("acl remove User:app --topic t", 0, ``)
		s.want(s.revoking(), `remove the ACL ALLOW User:app.*`, ``)
		s.destination.addACL(allowed("app").Topics("t"), kadm.ACLPatternLiteral, kadm.OpDescribe)
		s.want(s.revoking(), ``, `keeps 2 ACLs`)
	})
}

func TestRevocationClosesTheCopiesAndSparesMovedTopics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, securedWith("team"), securedWith())
		s.source.addACL(allowed("backup").Topics("*"), kadm.ACLPatternLiteral, kadm.OpRead)
		s.source.addACL(allowed("team").Topics("m"), kadm.ACLPatternPrefixed, kadm.OpRead)
		s.want(s.revoking(), `(add the .*\n?){4}`, ``)
		for _, line := range []string{"user delete team", "acl remove User:backup --topic *", "acl remove User:team --topic m --prefixed"} {
			s.source.run(line, 0, ``)
		}
		o := s.revoking()
		o.Moved.Topics = []string{"m1"}
		s.want(o, `add the ACL ALLOW User:backup READ on TOPIC m1\n`+
			`remove the ACL ALLOW User:backup READ on TOPIC \*\nremove the ACL ALLOW User:team DESCRIBE on TOPIC t`,
			`deleted the user team, but the destination keeps it`)
		s.want(o, ``, ``)
		s.destination.Must(s.destination.clientOf("team", "secret").Ping(s.source.Ctx))
	})
}

func TestMovedUserFollowsTheSourceWhileItHasTheCopiedKeys(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const second = "app" + sasl.SecondPasswordSuffix
		s := startAccessSites(t, securedWith("app", "own", "deleted"), securedWith())
		s.want(s.revoking(), `(add the .*\n?)+`, ``)
		moved := s.revoking()
		moved.Moved.Topics, moved.Copies = []string{"t"}, nil
		s.destination.setPassword("own", "mine")
		s.destination.run("user delete deleted", 0, ``)
		for _, name := range []string{"app", "own", "deleted"} {
			s.source.setPassword(name, "new")
		}
		s.want(moved, `change the password of the user app`, `deleted differs on the source.*own keeps a password`)
		s.destination.Must(s.destination.clientOf("app", "new").Ping(s.source.Ctx))
		s.destination.Must(s.destination.clientOf("own", "mine").Ping(s.source.Ctx))

		removeSecond := func(site *backedUp) {
			_, err := site.Admin.AlterUserSCRAMs(site.Ctx, []kadm.DeleteSCRAM{{User: second, Mechanism: kadm.ScramSha256}}, nil)
			site.Must(err)
		}
		s.source.setPassword(second, "next")
		s.want(moved, `add the user app.+`, ``)
		removeSecond(s.source)
		s.want(moved, `remove the user app.+`, ``)
		s.source.setPassword(second, "later")
		s.want(moved, `add the user app.+`, ``)
		removeSecond(s.destination)
		s.want(moved, ``, ``)

		s.source.setPassword(second, "last")
		s.want(moved, `add the user app.+`, ``)
		s.source.run("user delete app", 0, ``)
		s.want(moved, ``, `deleted the user app, but the destination keeps it`)
		s.source.setPassword("app", "another person")
		s.want(moved, ``, `app differs on the source`)
	})
}

// The operator creates the users of a source that reveals no passwords, and may give its clients other names.
func TestCopyAccessKeepsUsersWhosePasswordsAreHidden(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, securedWith("app", "reader"), securedWith("app", "renamed"))
		s.source.addACL(allowed("reader").Clusters(), kadm.ACLPatternLiteral, kadm.OpDescribe, kadm.OpDescribeConfigs)
		s.from = s.source.clientOf("reader", "secret")
		s.want(s.revoking(), `(add the ACL .*\n?){3}`, `does not reveal the password of reader`)
		s.source.run("user delete app", 0, ``)
		s.want(s.revoking(), ``, `keeps 1 ACL.*User:renamed`)
	})
}

func TestCopyAccessKeepsWhatTheMirrorOfAnotherSourceHasCreated(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startAccessSites(t, securedWith("app"), securedWith())
		other := s.revoking()
		other.Source = "other"
		s.want(other, `(add the .*\n?){2}`, ``)
		s.source.run("acl remove User:app --topic t", 0, ``)
		s.want(s.revoking(), ``, `keeps 1 ACL`)
		s.want(other, `remove the ACL ALLOW User:app.*`, ``)
	})
}

func TestMirrorRevokesByDefault(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		own := securedWith("early")
		own.Topics[0].Name = "own"
		old, standby := startSites(t, securedWith("app", "early", "late"), own)
		await := func(line, text string, isListed bool) {
			standby.Until(line+" and "+text, func() bool {
				out, err := standby.try(standby.Ctx, line)
				return err == nil && strings.Contains(out, text) == isListed
			})
		}
		_, stop := standby.follow("")
		await("acl list", "User:late", true)
		old.run("user delete app", 0, ``)
		await("user list", "app", false)

		stop()
		old.run("acl remove User:late --topic t", 0, ``)
		old.run("acl remove User:early --topic t", 0, ``)
		standby.follow("")
		await("acl list", "User:late", false)
		await("acl list", "User:early", true) // the destination has had it before the mirror

		standby.run("topic delete "+transfer.AccessHistoryTopic+" --purge --execute", 0, ``)
		time.Sleep(25 * time.Second)
		old.run("user delete late", 0, ``)
		old.setPassword("next", "secret")
		await("user list", "next", true)
		await("user list", "late", true) // the operator has made the mirror forget it
		old.run("user delete next", 0, ``)
		await("user list", "next", false)
	})
}

func TestPromotionCopiesTheLastChangesOfAccess(t *testing.T) {
	for _, c := range []struct{ run, promote, plan, users string }{
		{"", "", `would remove the user gone`, `app [^\n]*\n<nil>`},
		{"", "--no-access", `possible`, `gone`},
		{"--no-access", "", `users differ`, `admin [^\n]*\n<nil>`},
	} {
		check := func(t *testing.T) {
			old, standby := startSites(t, securedWith("app", "gone"), rig.Options{Users: securedWith().Users})
			_, stop := standby.follow(c.run)
			time.Sleep(25 * time.Second)
			stop()
			old.run("user delete gone", 0, ``)
			standby.mirror("promote --source other "+c.promote, 0, c.plan)
			standby.mirror("promote --source other --execute "+c.promote, 0, `promoted`)
			time.Sleep(time.Second)
			standby.run("user list", 0, c.users)
		}
		t.Run("run "+c.run+", promote "+c.promote, func(t *testing.T) { rig.Run(t, check) })
	}
}
