//go:build synctests

package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

func TestRenameKeepsRecordsSettingsAndOffsets(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT("retention.ms", "123456789")
		o.SchemaRegistry = true
		o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "app", Password: "secret"}}
		o.ACLs = []rig.ACL{{User: "app", Operation: "all", Resource: "topic", Name: "t"}, {User: "app", Operation: "describe", Resource: "topic", Name: "*"}}
		s, _ := startSites(t, o, rig.Options{})
		registries{Rig: s.Rig}.with("Authorization", dial.BasicAuthorization("admin:secret")).register(1, "t-value", 1)
		s.write(s.Client, "a b")
		s.commit("g", 1)
		s.run("config set group q errors.deadletterqueue.topic.name=t", 0, "")
		s.user = "app"
		s.topic("rename t u --execute", 1, `ALTER on the cluster`)
		s.user = "admin"
		s.topic("rename t u", 0, `does not follow: ALLOW User:app ALL on TOPIC t\nThe subject t-value.*queue q.*last seconds.*would be renamed`)
		s.topic("rename t u --execute", 0, `Waiting.*t: renamed to u`)
		s.topic("rename t u --execute", 0, `t: renamed to u`)
		s.wantValues("u", "a b")
		offsets, err := s.Admin.FetchOffsets(s.Ctx, "g")
		if at, _ := offsets.Lookup("u", 0); err != nil || at.At != 1 || s.setting("u", "retention.ms") != "123456789" {
			t.Errorf("the offsets are %v (%v), and retention.ms is %s", offsets, err, s.setting("u", "retention.ms"))
		}
	})
}

func TestRenameRefusesATopicInUse(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, _ := startSites(t, rig.Options{Nodes: 3}, rig.Options{})
		s.CreateTopic("t", nil, []int32{1, 2, 3})
		s.topic("create taken", 0, "")
		refused := func(want string) {
			t.Helper()
			time.Sleep(time.Second)
			s.topic("rename t u --execute", 1, want)
		}
		s.topic("rename t taken --execute", 1, `already exists`)
		s.topic("rename t a/b --execute", 1, `a/b`)
		s.topic("rename missing u --execute", 1, `missing does not exist`)
		s.run("config set topic t gregor.deletion.protection=true", 0, "")
		refused(`protected`)
		s.run("config set topic t gregor.deletion.protection=false", 0, "")

		for _, member := range []kgo.Opt{kgo.ConsumerGroup("g"), kgo.ShareGroup("q")} {
			cl := s.NewClient(member, kgo.ConsumeTopics("t"))
			ctx, cancel := context.WithTimeout(s.Ctx, 15*time.Second)
			for ctx.Err() == nil {
				cl.PollFetches(ctx)
			}
			cancel()
			refused(`read by the members of [gq]:`)
			cl.Close()
		}

		ctx, stop := context.WithCancel(s.Ctx)
		go func(cl *kgo.Client) {
			for cl.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr() == nil && ctx.Err() == nil {
				time.Sleep(3 * time.Second)
			}
		}(s.NewClient(kgo.ClientID("shop")))
		refused(`used by .*shop`)
		stop()

		s.Stop(3)
		refused(`out of sync`)
		s.topic("describe t", 0, "")
	})
}

// The consumers of the deleted topic would keep their offsets in the other log.
func TestNameOfADeletedTopicIsRefusedWhileItsGroupRuns(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s, _ := startSites(t, rig.Options{Topics: []rig.Topic{{Name: "t"}, {Name: "next"}, {Name: "other"}}}, rig.Options{})
		s.write(s.Client, "a")
		member := s.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
		s.Must(member.PollFetches(s.Ctx).Err())
		s.topic("delete t other --execute", 0, ``)
		s.topic("rename next t --execute", 1, `members of g subscribe to a deleted topic`)
		s.topic("undelete other --as t --execute", 1, `members of g subscribe to a deleted topic`)
		s.topic("undelete t", 0, ``)
		member.Close()
		s.topic("rename next t --execute", 0, `renamed to t`)
	})
}

func TestInterruptedRenameLeavesTheTopicWithOneName(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Properties = map[string]string{"gregor.topic.undelete.ms": "0"} // the topic is never deleted
		s, _ := startSites(t, o, rig.Options{})
		s.write(s.Client, "a b")
		time.Sleep(30 * time.Second)
		name := "t"
		for n, isDone := 1, false; !isDone; n++ {
			line := fmt.Sprintf("rename %s t%d --execute", name, n)
			_, isDone = s.interruptAt(n, line)
			if listed, err := s.Admin.ListTopics(s.Ctx); err != nil || len(listed) != 1 {
				t.Fatalf("after request %d, the topics are %v (%v)", n, listed.Names(), err)
			}
			s.topic(line, 0, "renamed to")
			name = fmt.Sprint("t", n)
		}
		s.wantValues(name, "a b")
		s.topic("rename "+name+" u --id AAAAAAAAAAAAAAAAAAAAAg --execute", 1, `has the id`)
		s.topic("delete "+name+" --execute", 0, "")
		s.topic("rename "+name+" u --execute", 1, `does not exist.*undelete`)
	})
}

// renameAtOnce sends the requests of renames such as "a b", without the checks of the command.
func (s *site) renameAtOnce(renames ...string) {
	s.T.Helper()
	broker := s.NewClient(kgo.SeedBrokers(s.Addr(1))).SeedBrokers()[0]
	for _, names := range renames {
		from, to, _ := strings.Cut(names, " ")
		found, err := admin.Metadata(s.Ctx, broker, []string{from})
		s.Must(err)
		s.Must(topic.Rename(s.Ctx, broker, found.Topics[0], to, topic.How{}))
		s.Until("the broker knows the new name", func() bool {
			renamed, err := admin.Metadata(s.Ctx, broker, []string{to})
			return err == nil && renamed.Topics[0].TopicID == found.Topics[0].TopicID
		})
	}
}

// The controller still counts the killed broker as the leader, so that broker finds the renames when it starts.
func TestRenameKeepsTheReplicasOfABrokerThatHasJustCrashed(t *testing.T) {
	for want, renames := range map[string][]string{
		"c b":   {"a c"},
		"d b":   {"a c", "c d"},
		"b a":   {"a c", "b a", "c b"},
		"a b":   {"a c", "c a"},
		"new a": {"a c", "c new", "b a"},
	} {
		t.Run(strings.Join(renames, ","), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				s, _ := startSites(t, rig.Options{Nodes: 3, Controllers: 1}, rig.Options{})
				s.CreateTopic("a", nil, []int32{3}, []int32{3}) // partition 1 has no folder
				s.CreateTopic("b", nil, []int32{3, 1, 2})
				for _, name := range []string{"a", "b"} {
					s.produce(&kgo.Record{Topic: name, Value: []byte(name)})
				}
				s.Must(s.Isolate(3))
				s.renameAtOnce(renames...)
				s.Kill(3)
				s.Must(s.Heal())
				s.Restart(3)
				s.Must(s.WaitInSync(s.Ctx))
				for i, name := range strings.Fields(want) {
					s.wantValues(name, "ab"[i:i+1])
				}
			})
		})
	}
}

// The command cannot see a producer that is idle within its transaction.
func TestTransactionEndsInTheRenamedTopic(t *testing.T) {
	for _, isCreatedAgain := range []bool{false, true} {
		t.Run(fmt.Sprint("createdAgain=", isCreatedAgain), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				s, _ := startSites(t, rig.Options{Nodes: 3}, rig.Options{})
				s.CreateTopic("t", nil, []int32{1, 2, 3})
				aborted, committed := s.begin("x", "a"), s.begin("y", "b")
				s.renameAtOnce("t u", "u v")
				if isCreatedAgain {
					s.CreateTopic("t", nil, []int32{2})
				}
				s.Must(aborted.EndTransaction(s.Ctx, kgo.TryAbort))
				s.Must(committed.EndTransaction(s.Ctx, kgo.TryCommit))
				time.Sleep(time.Second)
				s.wantValues("v", "b")
			})
		})
	}
}
