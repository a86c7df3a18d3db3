package integration

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

func TestMirrorSwitchWaitsForAGroupThatHasNotCommitted(t *testing.T) {
	for protocol, opts := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(protocol, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				o := withTopicT()
				o.Topics = append(o.Topics, rig.Topic{Name: "stays", Partitions: 1})
				old, standby := startSites(t, o, rig.Options{})
				old.write(old.Client, "a")
				old.Must(old.Client.ProduceSync(old.Ctx, &kgo.Record{Topic: "stays", Value: []byte("x")}).FirstErr())
				standby.follow("t")
				standby.awaitContent("t", "0 0:a 1")
				read := func(topic string) *kgo.Client {
					cl := old.NewClient(append(opts, kgo.ConsumerGroup("of-"+topic), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
					old.Must(cl.PollRecords(old.Ctx, 1).Err())
					return cl
				}
				consumer := read("t")
				read("stays")
				standby.mirror("promote t --source other --wait 3s --execute", 1, `must stop: of-t\n.*nothing was promoted`)
				old.Must(consumer.CommitUncommittedOffsets(old.Ctx))
				consumer.Close()
				standby.mirror("promote t --source other --execute", 0, `promoted`)
				standby.wantCommitted("of-t", 1)
			})
		})
	}
}

func TestMirrorSwitchesAQueueAtItsFirstUnfinishedJob(t *testing.T) {
	for name, later := range map[string]string{"empty": "", "backlog": "d e"} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				old, standby := startSites(t, withTopicT(), rig.Options{})
				old.Must(share.SetStarts(old.Ctx, old.Client, "q", []share.Start{{Topic: "t"}}))
				old.write(old.Client, "a b c")
				worker := old.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("t"))
				for finished := 0; finished < 3; old.Must(worker.FlushAcks(old.Ctx)) {
					old.Must(old.Ctx.Err())
					worker.PollFetches(old.Ctx).EachRecord(func(r *kgo.Record) {
						r.Ack(kgo.AckAccept)
						finished++
					})
				}
				worker.Close()
				if later != "" {
					old.write(old.Client, later)
				}
				standby.follow("")
				standby.awaitContent("t", old.content("t"))
				standby.mirror("promote --source other --execute", 0, `promoted`)
				if start := share.AskOffsets(standby.Ctx, standby.Client, "q")["q"].Topics[0].Partitions[0].StartOffset; start != 3 {
					t.Fatalf("the queue begins at %d", start)
				}
			})
		})
	}
}

func TestMirrorGivesACopyReplicasOnABrokerThatIsDown(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Nodes, o.Topics[0].Replicas = 3, 3
		old, standby := startSites(t, o, rig.Options{Nodes: 3})
		old.write(old.Client, "a")
		standby.Stop(3)
		standby.Await(func() error {
			cluster, err := standby.Admin.BrokerMetadata(standby.Ctx)
			if err != nil || len(cluster.Brokers) != 2 {
				return fmt.Errorf("brokers %v: %v", cluster.Brokers, err)
			}
			return nil
		})
		standby.follow("")
		standby.awaitContent("t", "0 0:a 1")
		found, err := standby.Admin.ListTopics(standby.Ctx, "t")
		if replicas := found["t"].Partitions[0].Replicas; err != nil || len(replicas) != 3 {
			t.Fatalf("the copy has the replicas %v: %v", replicas, err)
		}
	})
}

func TestMirrorReportsATopicThatAFailoverHasLeftBehind(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Topics = append(o.Topics, rig.Topic{Name: "left", Partitions: 1})
		old, standby := startSites(t, o, rig.Options{})
		_, stop := standby.follow("")
		standby.awaitStatus(0, `left +copying.*t +copying`)
		stop()
		const key = "gregor.mirror.source"
		interrupted := standby.setting("left", key) + " promoting-word"
		_, err := standby.Admin.AlterTopicConfigs(standby.Ctx, []kadm.AlterConfig{{Name: key, Value: &interrupted}}, "left")
		standby.Must(err)
		standby.mirror("promote t --failover --execute", 0, `promoted`)
		m, err := mirror.New(standby.Ctx, mirror.Options{Source: mirror.Cluster{Client: old.Client},
			Destination: mirror.Cluster{Client: standby.Client}, Notice: func(line string) { t.Log(line) }})
		standby.Must(err)
		if list := m.Status(); len(list) != 1 || list[0].Topic != "left" || list[0].State != mirror.Switching {
			t.Fatalf("the metrics would have %+v", list)
		}
	})
}

func TestMirrorBringsBackAGroupThatWasResetOnTheStandby(t *testing.T) {
	for _, how := range []string{"--failover", "--source other --fence"} {
		t.Run(how, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				old, standby := startSites(t, withTopicT(), rig.Options{})
				old.write(old.Client, "a b c")
				withEpoch := kadm.Offsets{"t": {0: {Topic: "t", At: 3, LeaderEpoch: 0}}} // as Java and librdkafka commit
				old.Await(func() error { return old.Admin.CommitAllOffsets(old.Ctx, "g", withEpoch) })
				_, stop := standby.follow("")
				standby.awaitCommitted("g", 3)
				stop()
				standby.mirror("promote --execute "+how, 0, `promoted`)
				standby.commit("g", 1)
				if how == "--failover" {
					old.mirror("demote --source other --execute", 0, `t +keep +demoted`)
				}
				old.wantCommitted("g", 3)
				old.mirror("promote --source other --fence --execute", 0, `promoted`)
				old.wantCommitted("g", 1)
			})
		})
	}
}

func TestMirrorNamesAQueueThatItSetsBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopicT(), rig.Options{})
		old.write(old.Client, "a b c")
		old.Must(share.SetStarts(old.Ctx, old.Client, "q", []share.Start{{Topic: "t", Start: 1}}))
		_, stop := standby.follow("")
		standby.awaitContent("t", "0 0:a 1:b 2:c 3")
		stop()
		standby.Must(share.SetStarts(standby.Ctx, standby.Client, "q", []share.Start{{Topic: "t", Start: 3}}))
		standby.mirror("promote --source other --execute", 0, `queue q was ahead on the destination`)
	})
}
