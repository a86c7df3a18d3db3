package integration

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/protocol/ids"
	diskcheck "github.com/gregorbroker/gregor/storage/check"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/produce"
)

// These tests give a node the disks of macOS and Windows.

func startOnDisk(t *testing.T, rules vfs.Rules, properties ...string) undeleteCluster {
	return startUndelete(t, rig.Options{Nodes: 1, LogDirs: 1, DiskRules: rules}, properties...)
}

func TestNameThatDiffersInCaseIsRefused(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnDisk(t, vfs.APFS, "auto.create.topics.enable", "true")
		c.run("create orders", "")
		c.write("orders", "a")
		c.refused("create Orders", "'orders'.* ignores the case")
		c.refused("create __Cluster_Metadata", "'__cluster_metadata'")
		if _, err := c.CommandAt(1, produce.Command(), "ORDERS"); !strings.Contains(fmt.Sprint(err), "but orders does") {
			t.Errorf("produce says: %v", err)
		}
		both, err := c.Admin.CreateTopics(c.Ctx, 1, 1, nil, "pair", "PAIR")
		if err != nil || both["pair"].Err != nil || both["PAIR"].Err == nil {
			t.Errorf("two names in one request: %v, %v", both, err)
		}
		auto := kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("ORDERS")}}}
		_, err = c.Client.Broker(1).Request(c.Ctx, &auto)
		c.Must(err)
		c.Until("the node's log says why ORDERS is missing", func() bool {
			return strings.Contains(c.LogText(), "'ORDERS' collides with topic 'orders'")
		})
		c.run("delete orders", "")
		c.run("create Orders", "")
		c.expect("Orders", "0!")
		c.refused("undelete orders --execute", "'Orders'")
		c.run("delete Orders --execute", "")
		c.run("undelete orders --execute", "")
		c.expect("orders", "0a 1!")
	})
}

func TestNamesThatDifferInCaseWorkOnLinux(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnDisk(t, vfs.Ext4)
		names := []string{"orders", "Orders", "con.events"}
		for _, name := range names {
			c.run("create "+name, "")
			c.write(name, name[:1])
		}
		c.Restart(1)
		for _, name := range names {
			c.expect(name, "0"+name[:1]+" 1!")
		}
	})
}

// An earlier release has let Orders write to the folder of orders, and replace its topic id.
func TestSharedFolderStaysWithItsFirstTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnDisk(t, vfs.Ext4, "gregor.topic.undelete.ms", "0")
		c.run("create orders", "")
		c.write("orders", "ab")
		second := ids.TopicID(c.CreateTopic("Orders", nil, []int32{1}))
		c.Stop(1)
		c.Must(cluster.SetDiskRules(c.Cluster, rig.Disk{Node: 1}, vfs.APFS))
		c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) error {
			return partlog.ReplaceFile(fsys, dir+"/Orders-0/"+partlog.MetadataFile, partlog.EncodeMetadata(second))
		}))
		c.Restart(1)
		awaitDoctorText(c.Rig, `(?s)refuses to open 1.*Orders-0.*orders-0`)
		c.run("delete Orders --execute", "")
		c.Until("doctor has forgotten the log", func() bool {
			out, _ := c.CommandAt(1, cli.DoctorCommand())
			return !strings.Contains(out, "Orders")
		})
		c.Restart(1)
		c.expect("orders", "0a 1b 2!")
	})
}

func TestNameThatTheDiskRefusesCostsOneTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnDisk(t, vfs.NTFS)
		c.CreateTopic("con.events", nil, []int32{1})
		if c.NewClient(kgo.RecordRetries(1)).ProduceSync(c.Ctx, &kgo.Record{Topic: "con.events"}).FirstErr() == nil {
			t.Error("a log without a folder has accepted a record")
		}
		awaitDoctorText(c.Rig, `(?s)con.events-0.*reserves`)
		c.run("delete con.events", "")
		c.run("create events", "")
		c.expect("events", "0!")
	})
}

// deleteHeldTopic deletes the topic t while another program has its segment open.
func deleteHeldTopic(t *testing.T) (c undeleteCluster, release func()) {
	c = startOnDisk(t, vfs.NTFS)
	c.run("create t", "")
	c.write("t", "ab")
	release, err := cluster.HoldFiles(c.Cluster, rig.Disk{Node: 1, LogDir: 1}, ".log")
	c.Must(err)
	c.run("delete t", "")
	return c, release
}

func TestUndeleteWaitsForAHeldFile(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, release := deleteHeldTopic(t)
		time.AfterFunc(15*time.Second, release)
		c.run("undelete t --execute", "")
		c.expect("t", "0a 1b 2!")
	})
}

func TestCommandsNameAHeldFolder(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, release := deleteHeldTopic(t)
		c.refused("undelete t --execute", "t-0.*open in some program.*Close that program")
		c.run("create t", "")
		awaitDoctorText(c.Rig, `(?s)cannot rename.*t-0.*Close the program`)
		if out, err := c.CommandAt(1, cli.DoctorCommand()); strings.Contains(fmt.Sprint(out, err), "Disk error") {
			t.Errorf("doctor blames the disk: %s%v", out, err)
		}
		release()
		c.expect("t", "0!")
		awaitDoctorText(c.Rig, "Nothing is wrong")
		c.run("undelete t --as old --execute", "")
		c.expect("old", "0a 1b 2!")
	})
}

// stallFetch asks for all records of the topic t, and reads only the size of the reply. The result reads the rest.
func stallFetch(c *rig.Rig) (readRest func()) {
	req := kmsg.NewPtrFetchRequest()
	req.Version = 4
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 50 << 20}}}}
	link, err := c.Dial(c.Ctx, c.Addr(1))
	c.Must(err)
	c.T.Cleanup(func() { link.Close() })
	_, err = link.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	c.Must(err)
	var size int32
	c.Must(binary.Read(link, binary.BigEndian, &size))
	return func() {
		reply, err := io.ReadAll(io.LimitReader(link, int64(size)))
		if err != nil || len(reply) != int(size) || size < 5<<20 {
			c.T.Errorf("the slow consumer has got %d of %d bytes: %v", len(reply), size, err)
		}
	}
}

func TestOpenFilesDoNotHurtOnWindows(t *testing.T) {
	for name, command := range map[string]string{
		"compaction": "set topic t cleanup.policy=compact --execute",
		"retention":  "set topic t retention.bytes=1 --execute",
		"deletion":   "delete t --execute",
	} {
		for _, scanned := range []string{"nothing", "checkpoint", ".log", "index"} {
			t.Run(name+"/scanned-"+scanned, func(t *testing.T) {
				rig.Run(t, func(t *testing.T) { shrinkBesideReaders(t, command, scanned) })
			})
		}
	}
}

// shrinkBesideReaders runs a command that frees the first segment, while a slow consumer and a scanner have files open.
func shrinkBesideReaders(t *testing.T, command, scanned string) {
	c := startOnDisk(t, vfs.NTFS, "log.cleaner.backoff.ms", "500", "log.retention.check.interval.ms", "500",
		"log.segment.delete.delay.ms", "0", "gregor.topic.undelete.ms", "0", "log.segment.bytes", "6000000")
	c.run("create t", "")
	producer := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 7 {
		c.Must(producer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: []byte("k"), Value: make([]byte, 900_000)}).FirstErr())
	}
	c.Restart(1) // writes all checkpoints
	readRest := stallFetch(c.Rig)
	released := make(chan struct{})
	release := func() {}
	if scanned != "nothing" {
		var err error
		release, err = cluster.HoldFiles(c.Cluster, rig.Disk{Node: 1, LogDir: 1}, scanned)
		c.Must(err)
	}
	time.AfterFunc(12*time.Second, func() {
		release()
		close(released)
	})
	if strings.HasPrefix(command, "delete t") {
		c.run(command, "")
	} else {
		_, err := c.CommandAt(1, cli.ConfigCommand(), strings.Fields(command)...)
		c.Must(err)
	}
	c.run("create other", "")
	c.expect("other", "0!")
	<-released
	c.Await(func() error {
		return c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) error {
			var bytes int64
			walkDisk(fsys, dir, func(_ string, info vfs.Info) { bytes += info.Size })
			if bytes > 2_000_000 {
				return fmt.Errorf("the disk still has %d bytes", bytes)
			}
			return nil
		})
	})
	readRest()
	c.expect("other", "0! 1!")
	if strings.Contains(c.LogText(), " ERROR ") {
		t.Error("the node has logged an error")
	}
}

// walkDisk visits everything below name, and then name itself.
func walkDisk(fsys vfs.FS, name string, visit func(string, vfs.Info)) {
	entries, _ := fsys.ReadDir(name)
	for _, e := range entries {
		walkDisk(fsys, name+"/"+e.Name, visit)
	}
	if info, err := fsys.Stat(name); err == nil {
		visit(name, info)
	}
}

func TestFilesOfDesktopsAreIgnored(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		home := t.TempDir()
		litter := func(name string, info vfs.Info) {
			files := []string{filepath.Dir(name) + "/._" + filepath.Base(name)}
			if info.IsDir {
				files = []string{name + "/.DS_Store", name + "/Thumbs.db", name + "/desktop.ini", name + "/._t-1"}
			}
			for _, file := range files {
				rig.Must(t, os.WriteFile(file, []byte("not of gregor"), 0o644))
			}
		}
		walkDisk(vfs.OS, home, litter)
		c := startUndelete(t, rig.Options{Nodes: 1, LogDirs: 1, Dir: home})
		c.run("create ._t", "")
		c.write("._t", "a")
		c.Stop(1)
		walkDisk(vfs.OS, home, litter)
		c.Must(c.WithFiles(rig.Disk{Node: 1}, func(fsys vfs.FS, dir string) error {
			_, err := diskcheck.Dirs(fsys, []string{dir}, diskcheck.Options{}, func(f diskcheck.Finding) { t.Error(f) })
			return err
		}))
		c.Restart(1)
		c.expect("._t", "0a 1!")
	})
}
