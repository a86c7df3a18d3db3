//go:build synctests

package integration

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// allowLongWaits lets a test of both sites last until reports and offsets count as old.
func (s *site) allowLongWaits() {
	ctx, cancel := context.WithTimeout(s.T.Context(), 2*mirror.MaxLag)
	s.T.Cleanup(cancel)
	s.Ctx, s.other.Ctx = ctx, ctx
}

func TestMirrorCallsATopicSplitUntilItSeesTheFix(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT(), "last"), rig.Options{})
		standby.allowLongWaits()
		_, stop := standby.follow("")
		standby.awaitStatus(0, `last +copying +0 +\d.*\nt +copying +0 +\d`)
		standby.mirror("promote t --source other --execute", 0, `promoted`)
		old.write(old.Client, "x y")
		standby.awaitStatus(1, `\nt +split +2 `)
		standby.mirror("promote --source other --execute", 0, `promoted`)
		stop()
		time.Sleep(mirror.SilentAfter + time.Second)
		standby.mirror("status t", 1, `\nt +split +2 .*no mirror has checked the old topic since`)
		standby.mirror("status", 1, `OFFSETS\nt +split +2 `)
		standby.mirror("status last", 0, `last +moved +- .*no mirror has checked the old topic since`)

		old.run("topic delete t --purge --execute", 0, "")
		standby.follow("")
		standby.awaitStatus(0, `last +moved +0 .*\nt +moved +0 `)
	})
}

func TestMirrorWatchesOldTopicsBesideOneWithoutALeader(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, rig.Options{Nodes: 2, Controllers: 1}, rig.Options{})
		standby.allowLongWaits()
		brokers, err := old.Admin.BrokerMetadata(old.Ctx)
		old.Must(err)
		healthy, failing := brokers.Brokers[0].NodeID, brokers.Brokers[1].NodeID
		for name, broker := range map[string]int32{"clean": failing, "dirty": failing, "stays": healthy, "t": healthy} {
			old.CreateTopic(name, map[string]string{"min.insync.replicas": "1"}, []int32{broker})
		}
		standby.follow("--no-groups")
		standby.awaitStatus(0, `(copying +0 +\d.*){4}`)
		standby.mirror("promote clean dirty t --source other --no-groups --execute", 0, `promoted`)
		old.send("dirty", "x")
		standby.awaitStatus(1, `dirty +split +1 `)

		old.Stop(int(failing))
		old.send("t", "x")
		standby.awaitStatus(1, `clean +behind +- .*dirty +split +1 .*\nt +split +1 .*clean: the mirror cannot check the old topic: partition 0`)
		if out, _ := standby.CommandAt(1, cli.DoctorCommand()); !strings.Contains(out, "(clean): moved here, but the mirror would miss") {
			t.Errorf("doctor does not name the unchecked topic:\n%s", out)
		}
		old.Restart(int(failing))
		standby.awaitStatus(1, `clean +moved +0 .*dirty +split +1 `)
	})
}

func TestMirrorDoesNotMistakeAHiddenOldTopicForADeletedOne(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(securedWith("reader"), "stays"), rig.Options{})
		standby.allowLongWaits()
		operator := &backedUp{Rig: old.Rig, user: "admin"}
		operator.run("acl allow User:reader all --topic t", 0, "")
		operator.run("acl allow User:reader all --topic stays", 0, "")
		old.user = "reader"
		standby.follow("--no-groups --no-access")
		standby.awaitStatus(0, `(copying +0 +\d.*){2}`)
		standby.mirror("promote t --failover --execute", 0, `promoted`)
		operator.run("acl remove User:reader --topic t", 0, "")
		time.Sleep(mirror.SilentAfter)
		standby.awaitStatus(1, `\nt +behind .*TOPIC_AUTHORIZATION_FAILED`)
		operator.run("acl allow User:reader describe --topic t", 0, "")
		standby.awaitStatus(1, `\nt +behind .*needs DESCRIBE_CONFIGS`)
	})
}

func TestMirrorStatusFailsForACopyThatItMayNotDescribe(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		secured := securedWith("viewer")
		secured.Topics = nil
		_, standby := startSites(t, withTopics(withTopicT(), "hidden"), secured)
		standby.user = "admin"
		standby.follow("--no-groups --no-access")
		standby.awaitStatus(0, `(copying +0 +\d.*){2}`)
		for _, right := range []string{"all --topic t", "describe --topic hidden", "describe --group " + mirror.ReportGroup} {
			standby.run("acl allow User:viewer "+right, 0, "")
		}
		viewer := &site{&backedUp{Rig: standby.Rig, user: "viewer"}, standby.other}
		viewer.mirror("status t", 0, `t +copying`)
		viewer.mirror("status", 1, `topic hidden`)
	})
}

func TestMirrorShowsTheAgeOfAStreamsGroupThatItHoldsBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const changelog = "app-store-changelog"
		old, standby := startSites(t, withTopicT(), withTopics(rig.Options{}, changelog))
		standby.allowLongWaits()
		standby.send(changelog, "own")
		old.write(old.Client, "a b c")
		old.commit("app", 1)
		_, stop := standby.follow("")
		standby.awaitCommitted("app", 1)
		old.run("topic create "+changelog, 0, "")
		standby.awaitStatus(1, `changelog +blocked`)
		old.commit("app", 2)
		time.Sleep(mirror.MaxLag)
		const held = `\nt +offsets-behind +0 +\S+ +5m.*write to a topic without a copy: app\n`
		standby.awaitStatus(1, held)

		stop()
		standby.follow("")
		old.commit("other", 3)
		standby.awaitCommitted("other", 3)
		for range 5 { // the short wait of each round must not replace the cause
			time.Sleep(5 * time.Second)
			standby.mirror("status t", 1, held)
		}
		standby.wantCommitted("app", 1)

		standby.run("topic delete "+changelog+" --purge --execute", 0, "")
		standby.awaitCommitted("app", 2)
		standby.awaitStatus(0, `\nt +copying`)
	})
}
