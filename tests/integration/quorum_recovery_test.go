package integration

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/node/recovery"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

// lostQuorum is a cluster that remembers the acknowledged values of each topic. Topics have one partition.
type lostQuorum struct {
	*rig.Rig
	acknowledged map[string][]string
}

func startLostQuorum(t *testing.T, brokers, controllers int) *lostQuorum {
	return &lostQuorum{rig.Start(t, rig.Options{Nodes: brokers, Controllers: controllers}), map[string][]string{}}
}

// write uses a new producer. If it got the id of an earlier one, its records would be dropped as duplicates.
func (c *lostQuorum) write(topic string) {
	c.T.Helper()
	producer := c.NewClient()
	defer producer.Close()
	for range 3 {
		value := fmt.Sprint(len(c.acknowledged[topic]))
		c.Must(producer.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
		c.acknowledged[topic] = append(c.acknowledged[topic], value)
	}
}

// verify writes to each topic, and expects all that was ever acknowledged.
func (c *lostQuorum) verify() {
	c.T.Helper()
	for topic := range c.acknowledged {
		c.write(topic)
		reader, want := c.NewClient(kgo.ConsumeTopics(topic)), c.acknowledged[topic]
		var got []string
		for !slices.Contains(got, want[len(want)-1]) && c.Ctx.Err() == nil {
			reader.PollFetches(c.Ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		}
		if reader.Close(); !slices.Equal(got, want) {
			c.T.Fatalf("%s has %v, want %v", topic, got, want)
		}
	}
}

// savedDisk has the files of a directory, by relative name.
type savedDisk map[string][]byte

func (c *lostQuorum) save(node, logDir int) savedDisk {
	files := savedDisk{}
	c.Must(c.WithFiles(rig.Disk{Node: node, LogDir: logDir}, func(fsys vfs.FS, dir string) error {
		for queue := []string{""}; len(queue) > 0; queue = queue[1:] {
			entries, err := fsys.ReadDir(filepath.Join(dir, queue[0]))
			c.Must(err)
			for _, e := range entries {
				if name := filepath.Join(queue[0], e.Name); e.IsDir {
					queue = append(queue, name)
				} else if b, err := vfs.ReadFile(fsys, filepath.Join(dir, name), 1<<20); err == nil { // a running node renames files
					files[name] = b
				}
			}
		}
		return nil
	}))
	return files
}

func (c *lostQuorum) metadataOf(nodes ...int) (copies []savedDisk) {
	for _, id := range nodes {
		copies = append(copies, c.save(id, cluster.MetadataDir))
	}
	return copies
}

// recoverOn runs the recovery, and returns what it prints.
func (c *lostQuorum) recoverOn(node int, from []savedDisk, adopt ...savedDisk) string {
	c.T.Helper()
	var out strings.Builder
	c.Must(c.WithFiles(rig.Disk{Node: node, LogDir: cluster.MetadataDir}, func(fsys vfs.FS, dir string) error {
		place := func(disks []savedDisk) (dirs []string) {
			for _, files := range disks {
				to := filepath.Join(dir, format.NewID().String())
				for name, b := range files {
					name = filepath.Join(to, name)
					c.Must(errors.Join(fsys.MkdirAll(filepath.Dir(name)), partlog.ReplaceFile(fsys, name, b)))
				}
				dirs = append(dirs, to)
			}
			return dirs
		}
		address := c.Addresses(node).Controller
		cfg, err := config.Load(map[string]string{"process.roles": "controller", "node.id": fmt.Sprint(node), "log.dirs": dir,
			"listeners": "CONTROLLER://" + address, "controller.listener.names": "CONTROLLER", "controller.quorum.bootstrap.servers": address})
		c.Must(err)
		return recovery.Run(recovery.Options{FS: fsys, Config: cfg, From: place(from), Adopt: place(adopt), Execute: true, Now: time.Now(),
			Ask: func(string, []string) ([]format.QuorumView, error) { return nil, nil }}, &out)
	}))
	c.T.Log(out.String())
	return out.String()
}

// resumeRetention is the last step of a recovery.
func (c *lostQuorum) resumeRetention(broker int) {
	c.T.Helper()
	c.Await(func() error {
		_, err := c.CommandAt(broker, cli.ConfigCommand(), "unset", "broker", "gregor.retention.suspended", "--execute")
		return err
	})
}

// replaceDisks gives nodes empty disks with new directory ids.
func (c *lostQuorum) replaceDisks(nodes ...int) {
	for _, id := range nodes {
		c.Must(c.WithFiles(rig.Disk{Node: id}, func(fsys vfs.FS, dir string) error {
			meta, err := logdir.ReadMeta(fsys, dir)
			c.Must(err)
			entries, err := fsys.ReadDir(dir)
			for _, e := range entries {
				c.Must(fsys.RemoveAll(filepath.Join(dir, e.Name)))
			}
			meta.DirectoryID = ids.DirectoryID(format.NewID())
			return errors.Join(err, logdir.WriteMeta(fsys, dir, meta))
		}))
	}
}

func (c *lostQuorum) dropMetadata(nodes ...int) {
	for _, id := range nodes {
		c.Must(c.WithFiles(rig.Disk{Node: id, LogDir: cluster.MetadataDir}, func(fsys vfs.FS, dir string) error {
			return fsys.RemoveAll(filepath.Join(dir, format.MetadataFolder))
		}))
	}
}

func (c *lostQuorum) launch(nodes ...int) { c.Must(c.Launch(nodes)) }

func (c *lostQuorum) move(topic string, replicas ...int32) {
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, replicas)
	resp, err := c.Admin.AlterPartitionAssignments(c.Ctx, req)
	c.Must(errors.Join(err, resp.Error()))
}

// votersOf returns the number of voters if a controller leads, and otherwise 0.
func (c *lostQuorum) votersOf(node int) int {
	client := c.NewClient(kgo.SeedBrokers(c.Addresses(node).Controller))
	defer client.Close()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	resp, err := req.RequestWith(c.Ctx, client.SeedBrokers()[0])
	if err != nil || len(resp.Topics) == 0 {
		return 0
	}
	return len(resp.Topics[0].Partitions[0].CurrentVoters)
}

func TestRecoveryAfterTwoOfThreeCombinedNodesAreLost(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLostQuorum(t, 3, 0)
		c.CreateTopic("t", nil, []int32{2, 3, 1})
		c.CreateTopic("single", nil, []int32{1})
		c.write("t")
		c.write("single")
		c.Kill(1, 2, 3)
		c.replaceDisks(2, 3)
		c.recoverOn(1, nil)
		c.launch(1, 2, 3)
		c.verify()
		c.Until("all are voters", func() bool { return c.votersOf(1) == 3 })
		c.Must(c.WaitInSync(c.Ctx))
		c.Kill(1)
		delete(c.acknowledged, "single")
		c.verify()
	})
}

// The brokers and a producer run through the recovery. The controllers have begun another history meanwhile.
func TestRecoveryFromRunningBrokers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLostQuorum(t, 3, 1)
		c.CreateTopic("t", map[string]string{"min.insync.replicas": "2"}, []int32{1, 2, 3})
		writeWithOldProducer := func(value string) {
			c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
			c.acknowledged["t"] = append(c.acknowledged["t"], value)
		}
		writeWithOldProducer("before")
		c.Kill(4)
		c.Must(c.FormatAgain([]int{4}))
		c.launch(4)
		c.Until("the log names the fix", func() bool { return c.Logged("gregor quorum recover") > 1 })
		c.Kill(4)
		c.recoverOn(4, c.metadataOf(1, 2, 3))
		c.launch(4)
		c.createWhenReady("later")
		writeWithOldProducer("after")
		c.verify()
		c.Must(c.WaitInSync(c.Ctx))
	})
}

// createWhenReady creates a topic with three replicas, which needs a controller and three unfenced brokers.
func (c *lostQuorum) createWhenReady(name string) {
	c.Await(func() error {
		_, err := c.Admin.CreateTopic(c.Ctx, 1, 3, nil, name)
		return err
	})
	c.write(name)
}

// The backup names an outdated leader, has a move that was cancelled, and lacks a move, a topic, a broker and producer ids.
func TestRecoveryFromAnOldBackupKeepsAllRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLostQuorum(t, 3, 1)
		c.CreateTopic("stale", nil, []int32{1, 3}) // only broker 1 is in sync in the backup, and only broker 3 at the end
		c.CreateTopic("unclean", map[string]string{"unclean.leader.election.enable": "true"}, []int32{1, 3})
		c.CreateTopic("moved", nil, []int32{1})
		c.CreateTopic("moving", nil, []int32{2})
		c.Stop(3)
		c.move("moving", 3)
		backup := c.metadataOf(4)
		c.move("moving", 2)
		c.Restart(3)
		c.Must(c.WaitInSync(c.Ctx))
		added, err := c.AddBroker()
		c.Must(err)
		c.CreateTopic("new", nil, []int32{1, int32(added)})
		c.move("moved", int32(added))
		c.Until("the move ends", func() bool { return c.LeaderOf("moved", 0) == added })
		for _, topic := range []string{"stale", "unclean", "moved", "moving", "new"} {
			c.write(topic)
		}
		c.Stop(1)
		c.verify()
		c.Kill(2, 3, 4, added)
		c.dropMetadata(c.IDs()...)

		plan := c.recoverOn(4, backup, c.save(1, 1), c.save(added, 1))
		for _, want := range []string{"replicas: moving-0\n", "leaders: unclean\n", ": moved (partitions: 1), new (partitions: 1)\n"} {
			if !strings.Contains(plan, want) {
				t.Errorf("the plan lacks %q", want)
			}
		}
		c.Restart(4, 1, 2)
		time.Sleep(12 * time.Second) // longer than an ordinary election waits for former replicas
		c.PowerOff(4)
		c.launch(c.IDs()...)
		c.verify()
		c.Must(c.WaitInSync(c.Ctx))
	})
}

func TestRecoveryIsRefusedByABrokerWithNewerMetadata(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLostQuorum(t, 2, 1)
		c.CreateTopic("t", nil, []int32{1, 2})
		c.write("t")
		c.Stop(1)
		c.CreateTopic("new", nil, []int32{2})
		c.write("t")
		c.write("new")
		c.Kill(3)
		c.replaceDisks(3)
		c.recoverOn(3, c.metadataOf(1))
		c.launch(1, 3)
		c.Until("broker 2 refuses", func() bool { return c.Logged("another history of the metadata than node 2") > 0 })
		c.Kill(1, 3)
		c.recoverOn(3, c.metadataOf(2))
		c.dropMetadata(1)
		c.launch(1, 3)
		c.Must(c.WaitInSync(c.Ctx))
		c.verify()
	})
}

func TestRecoveryEndsTheQuorumOfReturningControllers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLostQuorum(t, 1, 3)
		c.CreateTopic("t", nil, []int32{1})
		c.write("t")
		c.Kill(1, 2, 3, 4)
		c.recoverOn(2, c.metadataOf(1))
		c.launch(1, 2)
		c.verify()
		c.Must(errors.Join(c.Cut(2, 3), c.Cut(2, 4)))
		c.launch(3, 4)
		oldLeads := func() bool { return c.votersOf(3)+c.votersOf(4) > 0 }
		c.Until("the old majority has a leader", oldLeads)
		time.Sleep(2 * time.Second) // it commits
		c.Must(c.Heal())
		c.Until("the old leader resigns", func() bool { return !oldLeads() })
		for range 20 {
			if time.Sleep(300 * time.Millisecond); oldLeads() {
				t.Fatal("the old majority has a leader again")
			}
		}
		c.verify()
		c.Kill(3, 4)
		c.dropMetadata(3, 4)
		c.Must(errors.Join(c.Override(3, "controller.quorum.auto.join.enable", "true"), c.Override(4, "controller.quorum.auto.join.enable", "true")))
		c.launch(3, 4)
		c.Until("all are voters", func() bool { return c.votersOf(2) == 3 })
	})
}

func TestRecoveryOfTwoControllersIsRefusedOrReported(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLostQuorum(t, 1, 3)
		c.CreateTopic("t", nil, []int32{1})
		c.write("t")
		c.Kill(1, 2, 3, 4)
		c.recoverOn(2, c.metadataOf(1))
		time.Sleep(5 * time.Second)
		c.recoverOn(3, c.metadataOf(1))
		c.launch(1, 2)
		c.verify()
		expectOutput(c.Rig, 1, "doctor", "only 1 voter, and is missing "+c.Addresses(3).Controller+", "+c.Addresses(4).Controller)
		c.launch(3)
		c.Until("the start is refused", func() bool { return strings.Contains(fmt.Sprint(c.Err(3)), "leads a recovered quorum already") })
		c.Must(c.Isolate(3))
		c.launch(3)
		time.Sleep(5 * time.Second)
		c.Must(c.Heal())
		c.Until("both report it", func() bool { return c.Logged("leads a second quorum") == 2 })
		expectOutput(c.Rig, 1, "doctor", "controller 3 at .* leads a second quorum.*Several controllers were recovered")
		c.Kill(3)
		c.dropMetadata(3, 4)
		c.Must(errors.Join(c.Override(3, "controller.quorum.auto.join.enable", "true"), c.Override(4, "controller.quorum.auto.join.enable", "true")))
		c.launch(3, 4)
		c.resumeRetention(1)
		c.Await(func() error { return matchOutput(c.Rig, 1, "doctor", "Nothing is wrong") })
		c.verify()
	})
}
