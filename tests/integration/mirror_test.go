package integration

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// site is one of two clusters. Its commands know the other one as "other".
type site struct {
	*backedUp
	other *site
}

func startSites(t *testing.T, source, destination rig.Options) (old, standby *site) {
	old = &site{backedUp: startBackedUp(t, t.TempDir(), source)}
	standby = &site{backedUp: startBackedUp(t, t.TempDir(), destination), other: old}
	old.other = standby
	return old, standby
}

func (s *site) connection() dial.Connection {
	return dial.Connection{Brokers: s.Addrs(), Dialer: s.dialer(), Registry: s.registry}
}

func (s *site) tryMirror(ctx context.Context, out *rig.Output, line string) error {
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(cli.MirrorCommandWith(map[string]dial.Connection{"other": s.other.connection(), "itself": s.connection()}))
	root.SetArgs(strings.Fields("mirror " + line))
	root.SetOut(out)
	root.SetErr(out)
	return root.ExecuteContext(cli.WithConnection(ctx, s.connection()))
}

func (s *site) checkMirror(line string, code int, want string) error {
	var out rig.Output
	err := s.tryMirror(s.Ctx, &out, line)
	if text := fmt.Sprint(out.String(), err); (err == nil) != (code == 0) || !regexp.MustCompile("(?s)"+want).MatchString(text) {
		return fmt.Errorf("mirror %s: want exit code %d and %s:\n%s", line, code, want, text)
	}
	return nil
}

func (s *site) mirror(line string, code int, want string) {
	s.T.Helper()
	s.Must(s.checkMirror(line, code, want))
}

func (s *site) awaitStatus(code int, want string) {
	s.T.Helper()
	s.Await(func() error { return s.checkMirror("status", code, want) })
}

// follow runs a mirror until stop is called or the test ends.
func (s *site) follow(flags string) (log *rig.Output, stop func()) {
	ctx, cancel := context.WithCancel(s.Ctx)
	log, ended := &rig.Output{}, make(chan struct{})
	go func() {
		defer close(ended)
		if err := s.tryMirror(ctx, log, "run --source other "+flags); err != nil && ctx.Err() == nil {
			s.T.Errorf("the mirror has ended: %v", err)
		}
	}()
	stop = func() {
		cancel()
		<-ended
	}
	s.T.Cleanup(func() {
		stop()
		if s.T.Failed() {
			s.T.Log("the mirror's log:\n" + log.String())
		}
	})
	return log, stop
}

func (s *site) awaitContent(topic, want string) {
	s.T.Helper()
	s.Await(func() error {
		if found, err := s.Admin.ListTopics(s.Ctx); err != nil || !found.Has(topic) {
			return fmt.Errorf("%s does not exist: %v", topic, err)
		}
		if got := s.content(topic); got != want {
			return fmt.Errorf("%s has %q, want %q", topic, got, want)
		}
		return nil
	})
}

func (s *site) committed(group string) int64 {
	found, err := s.Admin.FetchOffsets(s.Ctx, group)
	if o, has := found.Lookup("t", 0); err == nil && has {
		return o.At
	}
	return -1
}

func (s *site) awaitCommitted(group string, want int64) {
	s.T.Helper()
	s.Until(fmt.Sprint(group, " is at ", want), func() bool { return s.committed(group) == want })
}

func (s *site) commit(group string, offset int64) {
	s.T.Helper()
	s.Await(func() error { return s.Admin.CommitAllOffsets(s.Ctx, group, offsetInT(offset)) })
}

func (s *site) wantClosed() {
	s.T.Helper()
	err := s.NewClient().ProduceSync(s.Ctx, &kgo.Record{Topic: "t", Key: []byte("k")}).FirstErr()
	if err == nil || kerr.IsRetriable(err) {
		s.T.Fatalf("a producer got %v from a closed topic", err)
	}
}

func (s *site) setting(topic, key string) string {
	found, _ := s.Admin.DescribeTopicConfigs(s.Ctx, topic)
	for _, r := range found {
		for _, c := range r.Configs {
			if c.Key == key {
				return c.MaybeValue()
			}
		}
	}
	return ""
}

func TestMirrorCopiesASecuredClusterAndSwitchesBothWays(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT("segment.ms", "86400000")
		o.Nodes, o.Topics[0].Replicas = 3, 3
		o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "app", Password: "secret"}}
		o.ACLs = []rig.ACL{{User: "app", Operation: "all", Resource: "topic", Name: "t"}}
		old, standby := startSites(t, o, rig.Options{Nodes: 3, Users: o.Users[:1]})
		old.write(old.Client, "a b")
		old.Must(old.begin("x", "aborted").EndTransaction(old.Ctx, kgo.TryAbort))
		old.Must(old.begin("x", "c").EndTransaction(old.Ctx, kgo.TryCommit))
		old.Until("the marker is written", func() bool { return strings.HasSuffix(old.content("t"), " 6") })
		old.deleteBefore(1)
		old.commit("g", 2)
		old.commit("ahead", 99)
		old.Must(share.SetStarts(old.Ctx, old.Client, "q", []share.Start{{Topic: "t", Start: 6}}))

		standby.mirror("run --source other --dry-run", 0, `t +1 +3 +create.*Nothing was changed`)
		standby.mirror("run --source itself", 1, `same cluster id`)
		standby.mirror("run typo --source other", 1, `no topic "typo"`)
		standby.mirror("status", 1, `no mirrored topics`)
		log, stop := standby.follow("")
		standby.awaitContent("t", "1 1:b 4:c 6")
		standby.awaitCommitted("g", 2)
		standby.awaitCommitted("ahead", 6)
		standby.wantClosed()
		standby.awaitStatus(0, `t +copying +0 +\d\.\ds +\d\.\ds`)
		standby.Await(func() error { _, err := standby.try(standby.Ctx, "acl list --topic t"); return err })

		old.run("config set topic t max.message.bytes=70000", 0, "")
		old.run("topic add-partitions t --to 2", 0, "")
		old.run("topic create later", 0, "")
		old.Must(old.NewClient().ProduceSync(old.Ctx, &kgo.Record{Topic: "later", Value: []byte("x")}).FirstErr())
		standby.awaitContent("later", "0 0:x 1")
		standby.Until("the setting follows", func() bool { return standby.setting("t", "max.message.bytes") == "70000" })
		standby.run("acl list --topic t", 0, "User:app")

		standby.mirror("promote --source other --fence", 0, `t +0 +6 +6 +possible.*t +1 +0 +0 +possible.*Nothing was changed`)
		old.write(old.Client, "d")
		old.commit("g", 7)
		standby.mirror("promote --source other --fence --execute", 0, `t +0 +7 +7 +promoted`)
		standby.wantCommitted("g", 7)
		if start := share.AskOffsets(standby.Ctx, standby.Client, "q")["q"].Topics[0].Partitions[0].StartOffset; start != 6 {
			t.Fatalf("the queue begins at %d", start)
		}
		old.wantClosed()
		standby.write(standby.NewClient(), "e")
		standby.commit("g", 8)
		standby.Until("the mirror notices", func() bool { return strings.Contains(log.String(), "nothing is copied") })

		old.follow("")
		old.awaitCommitted("g", 8)
		old.want("t", "1 1:b 2:aborted 4:c 6:d 7:e 8") // the aborted record shows that nothing was copied twice
		stop()
		old.mirror("promote --source other --fence --execute", 0, `t +0 +8 +8 +promoted`)
		old.write(old.NewClient(), "f")
		standby.follow("")
		standby.awaitContent("t", "1 1:b 4:c 6:d 7:e 8:f 9")
	})
}

func TestMirrorCommitsOffsetsOnlyAfterTheirResults(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Topics = append(o.Topics, rig.Topic{Name: "results", Partitions: 1})
		old, standby := startSites(t, o, rig.Options{})
		old.write(old.Client, "a b c")
		old.commit("g", 1)
		standby.follow("")
		standby.awaitCommitted("g", 1)

		open := old.NewClient(kgo.TransactionalID("slow"), kgo.TransactionTimeout(10*time.Minute))
		old.Must(open.BeginTransaction())
		old.Must(open.ProduceSync(old.Ctx, &kgo.Record{Topic: "results", Value: []byte("open")}).FirstErr())
		old.Must(old.Client.ProduceSync(old.Ctx, &kgo.Record{Topic: "results", Value: []byte("B")}).FirstErr())
		old.commit("g", 2)
		old.deleteBefore(2)
		standby.awaitStatus(0, `results +copying +2 .*offsets of groups wait: results-0 is behind: a transaction has been open`)
		time.Sleep(90 * time.Second) // the mirror scans the hidden records meanwhile
		standby.wantCommitted("g", 1)
		standby.want("t", "0 0:a 1:b 2:c 3")
		standby.mirror("promote --source other --wait 5s --execute", 1, `no switch within 5s: results-0 is behind: a transaction.*nothing was promoted`)

		old.Must(open.EndTransaction(old.Ctx, kgo.TryAbort))
		standby.awaitCommitted("g", 2)
		standby.want("results", "0 1:B 3")
		standby.awaitContent("t", "2 2:c 3")
	})
}

func TestMirrorFollowsAResetButLeavesAConsumerThatHasMoved(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopicT(), rig.Options{})
		old.write(old.Client, "a b c")
		old.commit("moved", 1)
		old.commit("plain", 1)
		old.commit("reset", 3)
		_, stop := standby.follow("")
		standby.awaitCommitted("plain", 1)
		standby.awaitCommitted("moved", 1)
		standby.awaitCommitted("reset", 3)
		stop()
		standby.Must(standby.Admin.CommitAllOffsets(standby.Ctx, "moved", kadm.Offsets{"t": {0: {Topic: "t", At: 3, LeaderEpoch: 1000}}}))
		standby.Must(standby.Admin.CommitAllOffsets(standby.Ctx, "plain", kadm.Offsets{"t": {0: {Topic: "t", At: 2, LeaderEpoch: -1}}}))
		old.commit("reset", 0)
		standby.awaitStatus(1, `t +silent.*no mirror has reported`)
		standby.follow("")
		standby.awaitCommitted("reset", 0)
		standby.mirror("promote --failover", 0, `groups have read the copies.*: moved, plain\.`)
		standby.mirror("promote --source other --execute", 0, `promoted`)
		standby.wantCommitted("moved", 3)
		standby.wantCommitted("plain", 2)
		moved := standby.NewClient(kgo.ConsumerGroup("plain"), kgo.ConsumeTopics("t"))
		if next := moved.PollRecords(standby.Ctx, 1).Records(); len(next) != 1 || next[0].Offset != 2 {
			t.Fatalf("the group continues with %v", next)
		}
	})
}

func TestMirrorSwitchWaitsForTheSourcesClients(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopicT(), rig.Options{})
		old.write(old.Client, "a")
		standby.mirror("promote --source other --execute", 1, `t: it has no copy`)
		standby.follow("")
		consumer := old.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
		old.Must(consumer.CommitRecords(old.Ctx, consumer.PollRecords(old.Ctx, 1).Records()...))
		standby.awaitCommitted("g", 1)
		standby.mirror("promote --source other", 0, `would wait, because these groups have members.*: g`)
		standby.mirror("promote --source other --wait 3s --execute", 1, `have members on the source.*nothing was promoted`)
		consumer.Close()

		producing, stop := context.WithCancel(old.Ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for producing.Err() == nil {
				old.write(old.Client, "b")
				time.Sleep(700 * time.Millisecond)
			}
		}()
		standby.mirror("promote --source other --wait 5s --execute", 1, `still gets records.*nothing was promoted`)
		stop()
		<-ended
		standby.wantClosed()
		standby.awaitContent("t", old.content("t"))
		standby.mirror("promote --source other --execute", 0, `promoted`)
		standby.mirror("promote --source other --execute", 1, `no chosen topic is a closed copy`)
	})
}

func TestMirrorFailsOverAndSavesTheOldSitesOwnRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Topics = append(o.Topics, rig.Topic{Name: "same", Partitions: 1})
		old, standby := startSites(t, o, rig.Options{})
		old.write(old.Client, "a b")
		old.Must(old.Client.ProduceSync(old.Ctx, &kgo.Record{Topic: "same", Value: []byte("x")}).FirstErr())
		_, stop := standby.follow("")
		standby.awaitContent("t", "0 0:a 1:b 2")
		standby.awaitContent("same", "0 0:x 1")
		standby.awaitStatus(0, `t +copying +0 +\d`)
		stop()
		old.write(old.Client, "lost")
		old.Must(old.Admin.CommitAllOffsets(old.Ctx, "g", kadm.Offsets{"same": {0: {Topic: "same", At: 1, LeaderEpoch: 0}}}))

		standby.mirror("promote --failover", 0, `t +0 +2 +- +possible.*may be missing`)
		standby.wantClosed()
		standby.mirror("promote --failover --execute", 0, `t +0 +2 +- +promoted`)
		standby.write(standby.NewClient(), "c d")

		old.run("topic create new", 0, "")
		log, stop := standby.follow("")
		standby.Until("the late mirror notices", func() bool { return strings.Contains(log.String(), "nothing is copied") })
		stop()
		standby.want("t", "0 0:a 1:b 2:c 3:d 4")
		standby.run("topic describe new", 1, "")

		old.mirror("demote --source other --execute", 1, `same +keep.*t +replace +possible +partition 0 has other records.*--save-to`)
		old.mirror("demote --source other", 1, `stay open, because the source does not have them: new\.`)
		old.run("config set topic t gregor.deletion.protection=true", 0, "")
		old.Await(func() error {
			return old.checkMirror("demote --source other --save-to x", 1, `t must be replaced, but is protected`)
		})
		old.run("config unset topic t gregor.deletion.protection --execute", 0, "")
		old.mirror("demote --source other --execute --save-to "+old.folder, 0, `same +keep +demoted.*t +replace +demoted`)
		old.wantClosed()
		old.follow("")
		old.awaitContent("t", "0 0:a 1:b 2:c 3:d 4")
		old.run("restore t --as own --execute", 0, "")
		old.want("own", "0 0:a 1:b 2:lost 3")
		if found, err := old.Admin.FetchOffsets(old.Ctx, "g"); err != nil || found["same"][0].At != 0 {
			t.Fatalf("a group whose results were replaced stays at %v: %v", found, err)
		}
		standby.mirror("demote --source other --execute", 1, `itself a copy of this one`)
	})
}

func TestMirrorStopsAfterAnUncleanElection(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, rig.Options{Nodes: 2, Controllers: 1}, rig.Options{})
		brokers, err := old.Admin.BrokerMetadata(old.Ctx)
		old.Must(err)
		first, second := brokers.Brokers[0].NodeID, brokers.Brokers[1].NodeID
		old.CreateTopic("t", map[string]string{"unclean.leader.election.enable": "true", "min.insync.replicas": "1",
			"gregor.deletion.protection": "true"}, []int32{first, second})
		old.write(old.Client, "a")
		old.Stop(int(second))
		old.write(old.Client, "dropped")
		_, stop := standby.follow("--no-groups")
		standby.awaitContent("t", "0 0:a 1:dropped 2")
		stop()
		old.Kill(int(first))
		old.Restart(int(second))
		old.write(old.NewClient(), "b c")

		_, stop = standby.follow("--no-groups")
		standby.awaitStatus(1, `t +stopped.*no longer has the records that were copied last`)
		stop()
		old.deleteBefore(2) // now the logs no longer show it
		standby.follow("--no-groups")
		time.Sleep(10 * time.Second)
		standby.mirror("status", 1, `t +stopped`)
		standby.want("t", "0 0:a 1:dropped 2")
		standby.mirror("run --source other --dry-run --no-groups", 1, `t +1 +1 +none.*no longer has the records`)
		standby.mirror("demote --source other --execute --save-to "+standby.folder, 0, `t +replace +demoted`)
		standby.awaitContent("t", "2 2:c 3")
	})
}

func TestMirrorReplacesOnlyAnUnusedTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Topics = append(o.Topics, rig.Topic{Name: "declared", Partitions: 1}, rig.Topic{Name: "again", Partitions: 1})
		old, standby := startSites(t, o, rig.Options{Topics: o.Topics[:2]})
		old.write(old.Client, "a")
		old.Must(old.Client.ProduceSync(old.Ctx, &kgo.Record{Topic: "declared", Value: []byte("x")}).FirstErr())
		standby.write(standby.Client, "own")
		standby.mirror("run --source other --dry-run", 1, `declared +1 +1 +replace.*t +1 +1 +none.*has its own topic`)
		standby.follow("")
		standby.awaitContent("declared", "0 0:x 1")
		standby.want("t", "0 0:own 1")
		standby.awaitStatus(1, `t +blocked.*has its own topic`)

		old.run("topic delete again --purge --execute", 0, "")
		standby.awaitStatus(1, `again +orphaned`)
		old.run("topic create again", 0, "")
		standby.awaitStatus(1, `again +stopped.*created it again`)
		standby.mirror("promote --source other --execute", 1, `again: the source has deleted it.*t: the destination has its own`)
		standby.mirror("promote declared --source other --execute", 0, `declared +0 +1 +1 +promoted`)
	})
}

func TestTwoMirrorsCopyManyPartitionsThroughRestarts(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions, records = 60, 6000
		o := rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "t", Partitions: partitions, Replicas: 3}}}
		old, standby := startSites(t, o, rig.Options{Nodes: 3})
		standby.follow("")
		_, stop := standby.follow("")
		producer := old.NewClient(kgo.ProducerBatchCompression(kgo.Lz4Compression()))
		for i := range records {
			producer.Produce(old.Ctx, &kgo.Record{Topic: "t", Partition: int32(i % partitions), Value: fmt.Append(nil, i)}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
			switch i {
			case 1000:
				old.Restart(1)
			case 2000:
				standby.Kill(2)
			case 3000:
				stop()
				standby.Restart(2)
				standby.follow("")
			}
			if i%200 == 0 {
				time.Sleep(300 * time.Millisecond)
			}
		}
		old.Must(producer.Flush(old.Ctx))
		var out rig.Output
		standby.Must(standby.tryMirror(standby.Ctx, &out, "promote --source other --execute -o json"))
		var first mirror.End
		standby.Must(json.Unmarshal([]byte(regexp.MustCompile(`\{.*\}`).FindString(out.String())), &first))
		if first != (mirror.End{Topic: "t", End: records / partitions, SourceEnd: records / partitions, Result: mirror.Promoted}) {
			t.Errorf("the first partition has %+v", first)
		}
		for p := range partitions {
			_, _, copies := standby.read("t", int32(p))
			if len(copies) != records/partitions {
				t.Fatalf("partition %d has %d records", p, len(copies))
			}
			for i, r := range copies {
				if r.Offset != int64(i) || string(r.Value) != fmt.Sprint(i*partitions+p) {
					t.Fatalf("partition %d has %s at %d", p, r.Value, r.Offset)
				}
			}
		}
	})
}

func TestMirrorThatWasCutOffLeavesThePromotedClusterAlone(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "app", Password: "secret"}}
		o.ACLs = []rig.ACL{{User: "app", Operation: "read", Resource: "topic", Name: "t"}}
		old, standby := startSites(t, o, rig.Options{Users: o.Users[:1]})
		log, _ := standby.follow("--remove-access --config segment.ms=7777777")
		standby.Until("the ACL is copied", func() bool {
			out, _ := standby.try(standby.Ctx, "acl list --topic t")
			return strings.Contains(out, "User:app")
		})
		standby.mirror("promote --source other", 0, `t differs from its source in segment.ms`)
		old.Kill(1)
		standby.mirror("promote --failover --execute", 0, `promoted`)
		standby.run("acl allow User:new write --topic t", 0, "")
		time.Sleep(12 * time.Second)
		old.Restart(1)
		standby.Until("the mirror notices", func() bool { return strings.Contains(log.String(), "nothing is copied") })
		time.Sleep(30 * time.Second)
		standby.run("acl list --topic t", 0, "User:new")
	})
}

func TestMirrorLeavesOutTheAuditLogs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		audited := func() rig.Options {
			o := withTopicT()
			o.Properties = map[string]string{"gregor.audit.log.topic": "audit", "gregor.audit.log.file": t.TempDir() + "/audit.log"}
			return o
		}
		old, standby := startSites(t, audited(), audited())
		old.Until("the source has an audit log", func() bool { return old.setting("audit", "retention.ms") != "" })
		standby.mirror("run --source other --dry-run", 0, `^TOPIC[^\n]*\nt +1 +1 +replace\nThe source`)
	})
}

func TestMirrorSwitchWaitsForRecordsThatOnlyTheLeaderHas(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, rig.Options{Nodes: 2, Controllers: 1}, rig.Options{})
		brokers, err := old.Admin.BrokerMetadata(old.Ctx)
		old.Must(err)
		leader, follower := brokers.Brokers[0].NodeID, brokers.Brokers[1].NodeID
		old.CreateTopic("t", map[string]string{"min.insync.replicas": "1"}, []int32{leader, follower})
		old.write(old.Client, "a")
		standby.follow("--no-groups")
		standby.awaitContent("t", "0 0:a 1")
		old.Must(old.SetLink(int(leader), int(follower), faultnet.Link{Latency: 1500 * time.Millisecond}))
		old.write(old.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), "b")
		standby.mirror("promote --source other --no-groups --execute", 0, `t +0 +2 +2 +promoted`)
	})
}

// A queue with members on the destination cannot get the finished jobs.
func TestMirrorSwitchRefusesToRepeatTheJobsOfAQueue(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopicT(), rig.Options{})
		old.Must(old.begin("x", "a b c").EndTransaction(old.Ctx, kgo.TryCommit))
		for _, name := range []string{"idle", "busy"} {
			old.Must(share.SetStarts(old.Ctx, old.Client, name, []share.Start{{Topic: "t"}}))
		}
		standby.follow("")
		standby.awaitContent("t", "0 0:a 1:b 2:c 4")
		time.Sleep(10 * time.Second)
		standby.CreateTopic("other", nil, []int32{1})
		early := standby.NewClient(kgo.ShareGroup("busy"), kgo.ConsumeTopics("other"))
		time.Sleep(10 * time.Second)
		worker := old.NewClient(kgo.ShareGroup("busy"), kgo.ConsumeTopics("t"))
		for answered := 0; answered < 3; old.Must(worker.FlushAcks(old.Ctx)) {
			old.Must(old.Ctx.Err())
			worker.PollFetches(old.Ctx).EachRecord(func(r *kgo.Record) {
				r.Ack(map[bool]kgo.AckStatus{true: kgo.AckRelease, false: kgo.AckAccept}[r.Offset == 0])
				answered++
			})
		}
		worker.Close()
		standby.mirror("promote --source other", 0, `t +0 +4 +4 +possible`)
		standby.mirror("promote --source other --fence --execute", 1, `queue busy may have finished jobs.*nothing was promoted`)
		old.write(old.NewClient(), "open")
		early.Close()
		standby.mirror("promote --source other --execute", 0, `promoted`)
	})
}

func TestMirrorSwitchNeitherDropsNorRepeatsAroundAWaitingJob(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopicT(), rig.Options{})
		old.Must(share.SetStarts(old.Ctx, old.Client, "q", []share.Start{{Topic: "t"}}))
		old.ConfigureGroup("q", "gregor.share.deliver.at.enable", "true")
		later := kgo.RecordHeader{Key: "gregor-deliver-at", Value: fmt.Append(nil, time.Now().Add(time.Minute).UnixMilli())}
		old.Must(old.Client.ProduceSync(old.Ctx, &kgo.Record{Topic: "t", Value: []byte("later"), Headers: []kgo.RecordHeader{later}}).FirstErr())
		old.write(old.Client, "now")
		worker := old.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("t"))
		jobs := worker.PollFetches(old.Ctx).Records()
		if len(jobs) != 1 || jobs[0].Offset != 1 {
			t.Fatalf("the worker got %v", jobs)
		}
		jobs[0].Ack(kgo.AckAccept)
		old.Must(worker.FlushAcks(old.Ctx))
		worker.Close()
		standby.follow("")
		standby.awaitContent("t", "0 0:later 1:now 2")
		standby.mirror("promote --source other --execute", 0, `promoted`)
		worker = standby.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("t"))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		if jobs = worker.PollFetches(ctx).Records(); len(jobs) != 1 || jobs[0].Offset != 0 {
			t.Errorf("the worker got %v, want only the scheduled job", jobs)
		}
	})
}

func TestMirrorInTheWrongDirectionRemovesNoAccess(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "app", Password: "secret"}}
		o.ACLs = []rig.ACL{{User: "app", Operation: "read", Resource: "topic", Name: "t"}}
		main, _ := startSites(t, o, rig.Options{Users: o.Users[:1], Topics: []rig.Topic{{Name: "smoke", Partitions: 1}}})
		log, _ := main.follow("--remove-access --exclude test-*")
		main.Until("the mirror says why", func() bool { return strings.Contains(log.String(), "the destination has open topics: t.") })
		main.run("acl list --topic t", 0, "User:app")
		if !strings.Contains(log.String(), "--exclude matches no topic") {
			t.Error("the pattern has no notice")
		}
	})
}

func TestMirrorNamesAMissingRightAndAQuota(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "reader", Password: "secret"}}
		o.ACLs = []rig.ACL{{User: "reader", Operation: "describe", Resource: "topic", Name: "t"}}
		old, standby := startSites(t, o, rig.Options{})
		old.run("acl allow User:reader describe-configs --topic t", 0, "")
		old.user = "reader"
		standby.mirror("run --source other --no-groups --no-access --dry-run", 1, `t +1 +1 +none.*needs READ on the topic`)
		standby.follow("--no-groups --no-access")
		standby.awaitStatus(1, `t +stopped.*needs READ on the topic`)
		standby.mirror("promote --source other --no-groups --execute", 1, `needs READ on the topic.*nothing was promoted`)
		standby.mirror("promote --source other --no-groups --fence", 1, `log in there as a super user`)
		operator := &backedUp{Rig: old.Rig, user: "admin"}
		operator.run("quota set --user reader consumer_byte_rate=2000", 0, "")
		operator.run("acl allow User:reader read --topic t", 0, "")
		for range 20 {
			old.write(old.Client, randomText(50_000))
		}
		standby.awaitStatus(0, `a quota slows the mirror down`)
	})
}

func randomText(size int) string {
	var text strings.Builder
	for text.Len() < size {
		text.WriteString(rand.Text())
	}
	return text.String()
}
