//go:build synctests

package integration

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

func withTopics(o rig.Options, names ...string) rig.Options {
	for _, name := range names {
		o.Topics = append(o.Topics, rig.Topic{Name: name, Partitions: 1})
	}
	return o
}

func runAs(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { rig.Run(t, test) })
}

func (s *site) send(topic, value string) {
	s.T.Helper()
	s.Must(s.NewClient().ProduceSync(s.Ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
}

// hang leaves a transaction open in a topic.
func (s *site) hang(topic string) {
	s.T.Helper()
	open := s.NewClient(kgo.TransactionalID(topic), kgo.TransactionTimeout(15*time.Minute))
	s.Must(open.BeginTransaction())
	s.Must(open.ProduceSync(s.Ctx, &kgo.Record{Topic: topic, Value: []byte("open")}).FirstErr())
}

func (s *site) awaitOutput(line, want string) {
	s.T.Helper()
	s.Await(func() error {
		if out, err := s.try(s.Ctx, line); err != nil || !regexp.MustCompile("(?s)"+want).MatchString(out) {
			return fmt.Errorf("%s: want %s:\n%s", line, want, out)
		}
		return nil
	})
}

func TestMirrorFollowsALogStartThatHasPassedTheCopy(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT(), "emptied"), rig.Options{})
		old.write(old.Client, "a")
		old.send("emptied", "x")
		_, stop := standby.follow("")
		standby.awaitContent("t", "0 0:a 1")
		standby.awaitContent("emptied", "0 0:x 1")
		stop()
		old.write(old.Client, "b c d")
		old.deleteBefore(3)
		old.send("emptied", "y")
		old.run("topic empty emptied --execute", 0, "")

		const gaps = `emptied: the source deleted 1 offset before.*t: the source deleted 2 offsets before`
		_, stop = standby.follow("")
		standby.awaitContent("t", "3 3:d 4")
		standby.awaitContent("emptied", old.content("emptied"))
		standby.awaitStatus(0, gaps)
		stop()
		standby.follow("")
		time.Sleep(10 * time.Second)
		standby.mirror("status", 0, gaps)
		standby.mirror("promote --source other --execute", 0, `emptied +0 +2 +2 +promoted.*t +0 +4 +4 +promoted`)
	})
}

func TestMirrorKeepsNoKeyWhoseTombstoneWasInAGap(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT("cleanup.policy", "compact,delete"), "results"), rig.Options{})
		old.write(old.Client, "a")
		_, stop := standby.follow("")
		standby.awaitContent("t", "0 0:a 1")
		stop()
		old.write(old.Client, "a- b")
		old.deleteBefore(2)
		old.hang("results")
		old.send("results", "x") // so no round is applied
		standby.follow("")
		standby.awaitContent("t", "2 2:b 3")
	})
}

func TestMirrorCopiesLargeRecordsBesideATrickle(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Topics = append(o.Topics, rig.Topic{Name: "clicks", Partitions: 4})
		old, standby := startSites(t, o, rig.Options{})
		trickle := old.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		old.versions = kversion.V3_9_0()
		old.beforeFetch = func() { // so every response has a small batch
			var records []*kgo.Record
			for p := range int32(4) {
				records = append(records, &kgo.Record{Topic: "clicks", Partition: p})
			}
			trickle.ProduceSync(old.Ctx, records...)
		}
		standby.follow("")
		standby.awaitStatus(0, `\nt +copying +0 +\d`)
		old.write(old.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression())), randomText(400_000)+" a "+randomText(900_000))
		old.commit("g", 3)
		standby.awaitCommitted("g", 3)
	})
}

func TestMirrorCopiesOffsetsBesideTopicsWithoutACopy(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT(), "app-store-changelog", "taken"), withTopics(rig.Options{}, "taken"))
		standby.send("taken", "own")
		old.write(old.Client, "a b c")
		old.commit("app", 1)
		standby.follow("")
		standby.awaitCommitted("app", 1)
		old.run("topic delete app-store-changelog --purge --execute", 0, "")
		old.run("topic create app-store-changelog", 0, "")
		old.send("app-store-changelog", "x")
		standby.awaitStatus(1, `changelog +stopped.*taken +blocked`)
		old.commit("app", 2)
		old.commit("newer", 2)
		standby.awaitCommitted("newer", 2)
		standby.mirror("promote --failover --exclude app-.*|taken", 0, `possible`)
		standby.mirror("promote --failover --execute", 1, `promoted.*are open, but the mirror could not copy these topics: app-store-changelog, taken;`)
		standby.wantCommitted("app", 1)
	})
}

func TestMirrorCopiesOffsetsBesideATransactionThatHidesOnlyItself(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT(), "other"), rig.Options{})
		old.write(old.Client, "a b c")
		old.hang("other")
		old.commit("g", 2)
		standby.follow("")
		standby.awaitStatus(1, `other +behind +1 +- .*\nt +copying.*a transaction has been open`)
		standby.awaitCommitted("g", 2)
	})
}

func TestFailoverSkipsNothingWhileOffsetsAreHeldBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT(), "results"), rig.Options{})
		ctx, cancel := context.WithTimeout(t.Context(), 2*mirror.MaxLag)
		defer cancel()
		old.Ctx, standby.Ctx = ctx, ctx
		old.write(old.Client, "a b c d e")
		old.commit("reset", 5)
		_, stop := standby.follow("")
		standby.awaitCommitted("reset", 5)
		old.hang("results")
		old.send("results", "x")
		old.commit("first", 1)
		standby.awaitCommitted("first", 0)
		old.commit("newer", 3)
		old.commit("reset", 2)
		old.Must(share.SetStarts(old.Ctx, old.Client, "q", []share.Start{{Topic: "t", Start: 3}}))
		time.Sleep(mirror.MaxLag)
		standby.awaitStatus(1, `results +behind.*\nt +offsets-behind`)
		stop()
		standby.follow("")
		time.Sleep(15 * time.Second)
		standby.mirror("status", 1, `\nt +offsets-behind +0 +\S+ +5m`)

		standby.deleteBefore(1) // as its retention does
		old.Kill(1)
		standby.mirror("promote --failover --execute", 0, `offsets of groups were waiting`)
		standby.wantCommitted("newer", 1)
		standby.wantCommitted("reset", 2)
		if q := share.AskOffsets(standby.Ctx, standby.Client, "q")["q"]; len(q.Topics) != 1 || q.Topics[0].Partitions[0].StartOffset > 1 {
			t.Fatalf("the queue has %+v, want the log start", q)
		}
	})
}

func TestMirrorIsBehindWhileTheSourceIsDown(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopicT(), rig.Options{})
		standby.follow("")
		standby.awaitStatus(0, `t +copying +0 +\d`)
		old.Kill(1)
		standby.awaitStatus(1, `t +behind +0 +\d+\.\ds .*the source at`)
		old.Restart(1)
		standby.awaitStatus(0, `t +copying`)
	})
}

func TestMirrorCopiesOrNamesTheDefaultsOfBrokers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Nodes, o.Topics[0].Replicas = 3, 3
		o.Properties = map[string]string{"min.insync.replicas": "2", "unclean.leader.election.enable": "true", "log.segment.bytes": "5000000"}
		old, standby := startSites(t, o, rig.Options{Properties: map[string]string{"min.insync.replicas": "1"}})
		old.write(old.Client, "a")
		standby.mirror("run --source other --dry-run", 0,
			`have segment.bytes=5000000, and copies get.*have unclean.leader.election.enable=true, and.*with 3 replicas get only 1`)
		standby.follow("")
		standby.awaitContent("t", "0 0:a 1")
		if got := standby.setting("t", "min.insync.replicas"); got != "2" {
			t.Errorf("min.insync.replicas is %s, want 2", got)
		}
		setOnAllBrokers(standby.Rig, "log.retention.ms", "3600000")
		time.Sleep(25 * time.Second)
		if got, want := standby.setting("t", "retention.ms"), old.setting("t", "retention.ms"); got != want {
			t.Errorf("retention.ms is %s, want %s", got, want)
		}
	})
}

func TestMirrorIsNotSlowedByTheQuotasThatItCopies(t *testing.T) {
	for _, entity := range []kadm.ClientQuotaEntity{{{Type: "user"}}, {{Type: "client-id"}}, {{Type: "user"}, {Type: "client-id"}}} {
		runAs(t, entity.String(), func(t *testing.T) {
			old, standby := startSites(t, withTopicT(), rig.Options{})
			old.run("quota set --user ANONYMOUS --client-id fast producer_byte_rate=1GB", 0, "")
			old.run("quota set --client-id gregor-mirror producer_byte_rate=10", 0, "")
			_, err := old.Admin.AlterClientQuotas(old.Ctx, []kadm.AlterClientQuotaEntry{
				{Entity: entity, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 77}}}})
			old.Must(err)
			standby.follow("--remove-access")
			standby.awaitOutput("quota list", `77`)
			time.Sleep(25 * time.Second)
			for n := range int64(2) {
				old.write(old.NewClient(kgo.ClientID("fast")), randomText(500_000))
				old.commit("g", n+1)
				standby.awaitCommitted("g", n+1)
			}
		})
	}
}

func TestCopiesOfALogWithOffsetsThatNoFetchReturns(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopicT("delete.retention.ms", "1000"), rig.Options{})
		old.write(old.Client, "a hidden b hidden")
		old.commit("g", 4)

		old.versions = kversion.V2_4_0() // Kafka answers like this while its storage is slow
		old.run("backup --execute --wait 10s", 1, `delivers no records`)
		_, stop := standby.follow("")
		standby.awaitStatus(1, `t +behind +1 .*delivers no records`)
		stop()

		old.versions = kversion.V2_4_0()
		old.versions.SetMaxKeyVersion(kmsg.WriteTxnMarkers.Int16(), -1) // as Redpanda
		old.run("backup --execute", 0, ``)
		standby.follow("")
		standby.awaitCommitted("g", 4)
		old.write(old.Client, "hidden c hidden hidden")
		standby.mirror("promote --source other --execute", 0, `t +0 +8 +8 +promoted`)
		standby.want("t", "0 0:a 2:b 5:c 8")
		if out, err := old.try(old.Ctx, "backup --execute"); err != nil || strings.Contains(out, "tombstones") {
			t.Fatalf("want a run that continues the last one:\n%s", out)
		}
		old.versions = nil
		old.run("restore t --as saved --execute", 0, ``)
		old.want("saved", "0 0:a 2:b 5:c 8")
	})
}

func TestMirrorPlanRefusesASourceThatItCannotFetchFrom(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopicT(), rig.Options{})
		old.versions = kversion.V2_1_0()
		old.versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 6)
		standby.mirror("run --source other --dry-run", 1, `t +1 +1 +none.*needs the protocol of Kafka 2.1`)
	})
}

func TestMirrorLeavesTheAccessOfAMovedTeamAlone(t *testing.T) {
	for _, flags := range []string{"", "stays"} {
		runAs(t, "topics="+flags, func(t *testing.T) {
			o := withTopics(securedWith("first"), "stays")
			o.Users = append(o.Users, rig.User{Name: "second", Password: "secret"})
			old, standby := startSites(t, o, rig.Options{Users: o.Users[:1]})
			old.run("acl allow User:first read --group g", 0, "")
			old.run("quota set --user first producer_byte_rate=111", 0, "")
			old.commit("g", 0)
			old.ConfigureGroup("g", "consumer.session.timeout.ms", "50000")
			_, stop := standby.follow("")
			standby.awaitOutput("acl list", `User:first`)
			standby.mirror("promote t --source other --execute", 0, `promoted`)
			stop()

			log, _ := standby.follow(flags)
			_, err := standby.Admin.DeleteACLs(standby.Ctx, allowed("first").AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations())
			standby.Must(err)
			standby.run("quota set --user first producer_byte_rate=222", 0, "")
			standby.ConfigureGroup("g", "consumer.session.timeout.ms", "55000")
			old.run("acl allow User:second read --topic stays", 0, "")
			old.run("quota set --user second producer_byte_rate=333", 0, "")
			standby.awaitOutput("quota list", `333`)
			standby.Until("the mirror names the quota", func() bool { return strings.Contains(log.String(), `"first" differs on the source`) })
			standby.mirror("promote --source other --execute", 0, `stays +0 +0 +0 +promoted`)
			standby.run("quota list", 0, `222`)
			standby.run("config show group g", 0, `55000`)
			if out, _ := standby.try(standby.Ctx, "acl list"); strings.Contains(out, "first") || !strings.Contains(out, "second") {
				t.Errorf("want only the rights of the second team:\n%s", out)
			}
		})
	}
}

func TestMirrorReportsAForgottenProducerOfAMovedTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT(), "stays"), rig.Options{})
		old.write(old.Client, "a")
		_, stop := standby.follow("")
		standby.awaitStatus(0, `stays +copying +0 +\d`)
		standby.mirror("promote t --source other --execute", 0, `promoted`)
		standby.write(standby.NewClient(), "b c d")
		standby.mirror("status", 0, `stays +copying.*\nt +moved`)
		standby.mirror("run --source other --dry-run", 0, `stays +1 +1 +continue\nt +1 +1 +moved`)
		standby.mirror("demote --source other --execute", 0, `TOPIC[^\n]*\nstays +keep[^\n]*\nt has moved`)
		stop()

		old.write(old.Client, "x y")
		standby.follow("")
		standby.awaitStatus(1, `t +split +2 .*has got records since the switch`)
		old.run("topic empty t --execute", 0, "")
		standby.awaitStatus(0, `t +moved +0`)
		old.createAgain([]int32{1})
		old.write(old.NewClient(), "z")
		standby.awaitStatus(1, `t +split +1 `)
		standby.want("t", "0 0:a 1:b 2:c 3:d 4")

		standby.mirror("run --source other --dry-run", 1, `has got records since the switch`)
		standby.mirror("promote --source other --execute", 0, `stays +0 +0 +0 +promoted.*t: the old topic has got records`)
		old.send("stays", "late")
		time.Sleep(time.Minute)
		standby.mirror("status", 1, `stays +split +1 .*\nt +split +1 `)
	})
}

func TestMirrorDoesNotBringBackAMovedTopicThatWasDeleted(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopics(securedWith("first"), "stays")
		old, standby := startSites(t, o, rig.Options{Users: o.Users[:1]})
		old.write(old.Client, "a")
		_, stop := standby.follow("")
		standby.awaitOutput("acl list", `User:first`)
		standby.mirror("promote t --source other --execute", 0, `promoted`)
		time.Sleep(15 * time.Second)
		stop()
		standby.run("acl remove User:first --topic t", 0, "")
		standby.run("topic delete t --purge --execute", 0, "")

		standby.follow("")
		time.Sleep(25 * time.Second)
		standby.run("topic describe t", 1, "")
		if out, _ := standby.try(standby.Ctx, "acl list"); strings.Contains(out, "first") {
			t.Errorf("a revoked right is back:\n%s", out)
		}
		standby.mirror("promote --source other", 0, `stays +0 +0 +0 +possible`)
		standby.run("topic create t", 0, "")
		standby.awaitStatus(0, `\nt +moved`)
		standby.mirror("demote t --source other --execute", 0, `demoted`)
		standby.awaitContent("t", "0 0:a 1")
	})
}

func TestMirrorNamesWhatAStageLeavesBehind(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT(), "jobs"), rig.Options{})
		old.run("share create q jobs --dead-letter-topic dlq.jobs", 0, "")
		old.write(old.Client, "a b")
		old.commit("both", 1)
		standby.follow("")
		standby.awaitCommitted("both", 1)
		standby.mirror("promote jobs --source other --fence --execute", 0, `letters of the queue q wait until you promote dlq.jobs`)
		old.mirror("demote --source other", 1, `itself a copy of this one`)
		standby.send("jobs", "x")
		standby.Must(standby.NewClient(kgo.ConsumerGroup("both"), kgo.ConsumeTopics("jobs")).PollFetches(standby.Ctx).Err())
		old.commit("both", 2)
		standby.awaitStatus(0, `have members on the destination, and are behind the source there: both`)
	})
}

func TestMirrorWatchesATopicThatAnEarlierReleaseHasMoved(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopics(withTopicT(), "stays"), rig.Options{})
		old.write(old.Client, "a")
		standby.follow("")
		standby.awaitStatus(0, `\nt +copying +0 +\d`)
		standby.run("config unset topic t "+closingKey+" --execute", 0, "")
		standby.awaitStatus(0, `t +moved +0`)
		old.write(old.Client, "x")
		standby.awaitStatus(1, `t +split +1 `)
	})
}

func TestSecondPasswordsAreCopiedOnlyWithTheirUsers(t *testing.T) {
	for _, name := range []string{"mirror", "restore"} {
		runAs(t, name, func(t *testing.T) {
			o := withTopicT()
			o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "app", Password: "secret"}}
			old, standby := startSites(t, o, rig.Options{Users: o.Users[:1]})
			for _, u := range o.Users {
				second := kadm.UpsertSCRAM{User: u.Name + sasl.SecondPasswordSuffix, Mechanism: kadm.ScramSha256,
					Iterations: sasl.MinIterations, Password: "next"}
				_, err := old.Admin.AlterUserSCRAMs(old.Ctx, nil, []kadm.UpsertSCRAM{second})
				old.Must(err)
			}
			if name == "mirror" {
				standby.follow("")
			} else {
				standby.folder = old.folder
				old.run("backup --execute", 0, "")
				standby.run("restore --execute", 0, "")
			}
			time.Sleep(30 * time.Second)
			users, err := standby.Admin.DescribeUserSCRAMs(standby.Ctx)
			if _, isCopied := users["app"+sasl.SecondPasswordSuffix]; !isCopied || len(users) != 3 {
				t.Fatalf("want admin, app, and the second password of app, got %v, %v", users, err)
			}
		})
	}
}
