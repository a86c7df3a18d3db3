//go:build synctests

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

func startUses(t *testing.T, o rig.Options) *site {
	o.Properties = rig.WithDefaults(o.Properties, "min.insync.replicas", "1")
	s := &site{backedUp: startBackedUp(t, t.TempDir(), o)}
	s.other = s
	s.Ctx = t.Context() // the tests take longer than the usual limit
	return s
}

func (s *site) writeAs(clientID, topic string) {
	cl := s.NewClient(kgo.ClientID(clientID))
	defer cl.Close()
	s.Must(cl.ProduceSync(s.Ctx, &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr())
}

// wantUnused compares the listed topics with `topics`, and the notes with a pattern.
func (s *site) wantUnused(period, topics string, code int, notes string) {
	s.T.Helper()
	rows := ""
	for name := range strings.FieldsSeq(topics) {
		rows += name + ` [^\n]*\n`
	}
	s.topic("list --unused "+period, code, `^(TOPIC[^\n]*\n)?`+rows+notes)
}

const nothingElse = `(<nil>)?\s*$`

func TestUsesOfATopicSurviveARestartAFailoverAndACrash(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startUses(t, rig.Options{Nodes: 3})
		s.CreateTopic("t", nil, []int32{1, 2})
		s.CreateTopic("idle", nil, []int32{3})
		s.writeAs("first\x1b[2J", "t")
		s.commit("g", 0)
		s.Stop(1)
		s.writeAs("second", "t")
		s.topic("describe t", 0, `second.*Clients may be missing: broker 1 is down`)
		s.wantUnused("1ms", "idle", 1, `Cannot judge 1 topic \(t\): broker 1 is down`)
		s.Restart(1)
		s.Must(s.WaitInSync(s.Ctx))
		s.topic("describe t", 0, `SIZE\nt [^\n]* B\n.*LAG\ng +classic +0 +2\n.*second +\d+s ago +-\n[^\n\x1b]*first[^\n\x1b]* ago +-\n\nThe brokers have observed all`)
		s.topic("delete t --dry-run", 0, `\nIt was written \d+s ago by user ANONYMOUS with client id second.*groups are g \(0 members, lag 2\).*would be deleted`)

		time.Sleep(6 * time.Minute)
		s.wantUnused("5m", "idle t", 0, nothingElse)
		s.PowerOff(1)
		s.Restart(1)
		s.Must(s.WaitInSync(s.Ctx))
		s.wantUnused("5m", "idle", 0, `Cannot judge 1 topic \(t\): the brokers have not observed`)
		s.topic("delete t --dry-run", 0, `Clients may be missing: a crash`)
		s.PowerOff(2) // it has saved only in the background
		s.Restart(2)
		s.Must(s.WaitInSync(s.Ctx))
		s.topic("rename t u --execute", 0, ``)
		s.topic("describe u -o json", 0, `"clientId":"second","lastWrite":"2[^"]*Z","lastRead":null.*"clientId":"first`)
		time.Sleep(20 * time.Second)
		s.wantUnused("15s", "idle u", 0, nothingElse)
	})
}

func TestUnusedListsNoTopicThatMayBeInUse(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startUses(t, rig.Options{})
		for _, name := range []string{"backed-up", "future", "paused", "t", "waited"} {
			s.CreateTopic(name, nil, []int32{1})
		}
		s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "future", Timestamp: time.Now().Add(time.Minute)}).FirstErr())
		consumers := []*kgo.Client{
			s.NewClient(kgo.ConsumeTopics("paused"), kgo.ConsumerGroup("g")),
			s.NewClient(kgo.ConsumeTopics("backed-up"), kgo.ClientID("gregor-backup")),
			s.NewClient(kgo.ConsumeTopics("waited")),
		}
		consumers[0].PauseFetchTopics("paused")
		time.Sleep(40 * time.Second)
		s.CreateTopic("young", nil, []int32{1})
		time.Sleep(2 * time.Second)
		s.wantUnused("20s", "backed-up t", 0, `Cannot judge 1 topic \(young\): the brokers have not observed`)
		s.topic("list --unused 0", 1, `positive duration`)

		s.Must(s.AdvanceClock(40 * 24 * time.Hour))
		s.wantUnused("30d", "", 0, `Cannot judge`)
		for _, cl := range consumers {
			cl.Close()
		}
		s.Stop(1)
		time.Sleep(10 * time.Minute)
		s.Restart(1)
		s.wantUnused("5m", "", 0, `Cannot judge[^\n]*not observed them for that long. --unused \d+s can`)
	})
}

func TestUnusedWaitsForTheRecordsOfLostDisksAndBrokers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startUses(t, rig.Options{Nodes: 3, Controllers: 1})
		s.CreateTopic("moved", nil, []int32{3, 1})
		s.CreateTopic("wiped", nil, []int32{1, 2})
		time.Sleep(time.Minute)
		_, err := s.Admin.AlterPartitionAssignments(s.Ctx, kadm.AlterPartitionAssignmentsReq{"moved": {0: {1}}})
		s.Must(err)
		time.Sleep(5 * time.Second)
		s.wantUnused("30s", "wiped", 0, `Cannot judge 1 topic \(moved\): the brokers have not observed`)
		s.Stop(2, 3)
		s.Must(s.WipeDisk(rig.Disk{Node: 2}))
		s.Restart(2)
		s.wantUnused("30s", "", 0, `Cannot judge 2 topics \(moved, wiped\): the brokers have not observed`)
		time.Sleep(31 * time.Second)
		s.wantUnused("30s", "moved wiped", 0, nothingElse)
	})
}

func TestUnusedDistrustsADiskFromASnapshot(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		dir, snapshot := t.TempDir(), t.TempDir()
		s := startUses(t, rig.Options{Nodes: 2, Controllers: 1, Dir: dir})
		s.CreateTopic("t", nil, []int32{2})
		folders, _ := filepath.Glob(filepath.Join(dir, "*2"))
		time.Sleep(time.Minute)
		s.Stop(2)
		s.Must(os.CopyFS(snapshot, os.DirFS(folders[0])))
		s.Restart(2)
		s.wantUnused("30s", "t", 0, nothingElse)

		reader := s.NewClient(kgo.ConsumeTopics("t"))
		time.Sleep(10 * time.Second)
		reader.Close()
		s.Stop(2)
		s.Must(os.RemoveAll(folders[0]))
		s.Must(os.CopyFS(folders[0], os.DirFS(snapshot)))
		s.Restart(2)
		s.wantUnused("30s", "", 0, `Cannot judge 1 topic \(t\): the brokers have not observed`)
	})
}

func TestUsesShowOnlyWhatAUserMayDescribe(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := securedWith("team")
		o.ACLs = append(o.ACLs, rig.ACL{User: "team", Operation: "all", Resource: "topic", Name: "t"})
		s := startUses(t, o)
		secret := s.CreateTopic("secret", nil, []int32{1})
		s.writeAs("of-admin", "t")
		s.writeAs("of-admin", "secret")
		s.commit("of-admin", 0)
		team := s.clientOf("team", "secret")
		s.Must(team.ProduceSync(s.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
		s.topic("describe t", 0, `\nadmin +of-admin`)
		s.user = "team"
		s.topic("describe t", 0, `\nteam +kgo .*at least 1 client of other users`)
		for _, line := range []string{"describe t", "describe t -o json", "delete t --dry-run"} {
			if out, err := s.tryTopic(s.Ctx, line); err != nil || strings.Contains(out, "admin") || !strings.Contains(out, "other") {
				t.Errorf("%s: %v\n%s", line, err, out)
			}
		}
		answer, answered, err := extensions.GetLastUses.Send(s.Ctx, team.Broker(1).Request, []ids.TopicID{secret})
		if !answered || len(answer.Topics) > 0 {
			t.Errorf("the user learns %+v, %v", answer, err)
		}
	})
}

func TestUsesAreSavedOnAnotherDiskAndBlockNoStop(t *testing.T) {
	for _, fault := range []faultdisk.Fault{{Hangs: true}, {Full: true}} {
		t.Run(fmt.Sprint("hangs=", fault.Hangs), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				s := startUses(t, rig.Options{Nodes: 1, Controllers: 1, LogDirs: 2})
				s.CreateTopic("t", nil, []int32{1})
				s.writeAs("shop", "t")
				time.Sleep(10 * time.Second)
				s.Must(s.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, fault))
				_ = s.Cluster.Stop([]int{1}) // it reports the disk
				s.Must(s.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, faultdisk.Fault{}))
				s.Restart(1)
				if fault.Hangs {
					s.wantUnused("5s", "", 0, `Cannot judge 1 topic`)
				} else {
					s.topic("describe t", 0, `shop +1\ds ago`)
				}
			})
		})
	}
}
