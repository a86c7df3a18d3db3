package recovery

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const firstSegment = "/00000000000000000000.log"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// logOf returns a segment that creates topics. Logs with different times have different histories.
func logOf(t *testing.T, began int64, topics int, more ...records.Record) (segment []byte) {
	recs := []records.Record{&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: 21}}
	for i := range topics {
		id := ids.TopicID{1, byte(i)}
		recs = append(recs, &records.TopicRecord{Name: fmt.Sprint("t", i), TopicID: id},
			&records.PartitionRecord{TopicID: id, Replicas: []ids.NodeID{1, 2}, ISR: []ids.NodeID{1}, Leader: 1, LeaderEpoch: 7})
	}
	for i, r := range append(recs, more...) {
		b := batch.NewBuilder(batch.Options{BaseOffset: ids.Offset(i), LeaderEpoch: 1})
		b.Append(began, nil, records.Append(nil, r, 0), nil)
		v, err := b.Bytes()
		must(t, err)
		segment = append(segment, v...)
	}
	return segment
}

func putNode(t *testing.T, fsys vfs.FS, dir, cluster string, node ids.NodeID, segment []byte) {
	folder := dir + "/" + format.MetadataFolder
	must(t, errors.Join(fsys.MkdirAll(folder), partlog.ReplaceFile(fsys, folder+firstSegment, segment), fsys.SyncDir("/"),
		logdir.WriteMeta(fsys, dir, logdir.MetaProperties{Version: 1, ClusterID: cluster, NodeID: node, HasNodeID: true})))
}

func options(t *testing.T, from ...string) Options {
	cfg, err := config.Load(map[string]string{"process.roles": "controller", "node.id": "1", "log.dirs": "/own", "controller.listener.names": "CONTROLLER",
		"listeners": "CONTROLLER://127.0.0.1:23001", "controller.quorum.voters": "1@127.0.0.1:23001,2@127.0.0.1:23002"})
	must(t, err)
	cfg.MetadataDir, cfg.LogDirs = "/own", []string{"/own"} // without the drive of Windows
	return Options{FS: vfs.NewMem(), Config: cfg, From: from, Execute: true, Now: time.Unix(clockOrigin, 0),
		Ask: func(string, []string) ([]format.QuorumView, error) { return nil, nil }}
}

func ownCopy(o Options) *logCopy {
	p := &plan{Options: o}
	return p.readCopy(p.ownFolder())
}

func TestRecoveryCanBeInterruptedAtEveryFileOperation(t *testing.T) {
	rnd, segment, interrupted := rand.New(rand.NewPCG(1, 2)), logOf(t, 1, 2), 0
	// crashes returns the disks after a failure of each operation, with all, some or none of what was not synced.
	crashes := func(o Options, before *vfs.Mem) (after []*vfs.Mem) {
		for op := vfs.OpOpen; op <= vfs.OpReadDir; op++ {
			for skip := 0; ; skip++ {
				disk := before.CrashClone(1, rnd)
				faulty := vfs.NewFaulty(disk)
				faulty.Set(vfs.Fault{Op: op, Skip: skip, Err: syscall.EIO, Short: true})
				if o.FS = faulty; Run(o, io.Discard) == nil {
					if o.FS = disk.CrashClone(0, rnd); ownCopy(o).Voters.Len() != 1 || ownCopy(o).image.Topics.PartitionCount() != 2 {
						t.Fatalf("operation %d, skip %d: the recovery succeeded, but is not on the disk", op, skip)
					}
					break
				}
				if skip > 100 {
					t.Fatal("the recovery never succeeds:", Run(o, io.Discard))
				}
				after = append(after, disk.CrashClone(0, rnd), disk.CrashClone(0.5, rnd), disk.CrashClone(1, rnd))
			}
		}
		return after
	}
	for _, from := range [][]string{nil, {"/other"}} {
		o := options(t, from...)
		dir := append(from, "/own")[0]
		putNode(t, o.FS, dir, "c", 1, segment)
		disks := crashes(o, o.FS.(*vfs.Mem))
		for _, disk := range disks {
			if o.FS = disk; from == nil && ownCopy(o).err != nil { // between the renames: interrupt the repetition too
				disks = append(disks, crashes(o, disk)...)
			}
		}
		for _, o.FS = range disks {
			interrupted++
			must(t, Run(o, io.Discard))
			if c := ownCopy(o); c.err != nil || c.Voters.Len() != 1 || c.image.Topics.PartitionCount() != 2 {
				t.Fatalf("after the repetition: %+v", c)
			}
			entries, _ := o.FS.ReadDir(dir)
			if !slices.ContainsFunc(entries, func(e vfs.Entry) bool {
				b, _ := vfs.ReadFile(o.FS, dir+"/"+e.Name+firstSegment, 1<<20)
				return slices.Equal(b, segment)
			}) {
				t.Fatal("the former log is lost")
			}
		}
	}
	if t.Log(interrupted, "interruptions"); interrupted < 100 {
		t.Error("too few interruptions")
	}
}

func TestChoiceOfTheSource(t *testing.T) {
	damaged := logOf(t, 1, 4)
	damaged[len(logOf(t, 1, 2))+batch.HeaderSize+2] ^= 1
	for name, c := range map[string]struct {
		own, a, b []byte
		topics    int
		says      string
	}{
		"own is newest":           {logOf(t, 1, 3), logOf(t, 1, 1), logOf(t, 1, 2), 3, "kraft.version becomes 1"},
		"named is newest":         {logOf(t, 1, 1), logOf(t, 1, 3), logOf(t, 1, 2), 3, "is kept in"},
		"own has another history": {logOf(t, 2, 5), logOf(t, 1, 1), logOf(t, 1, 2), 2, "another history"},
		"own is damaged":          {damaged, logOf(t, 1, 1), logOf(t, 1, 1), 2, "It is damaged"},
	} {
		o, out := options(t, "/a", "/b/"+format.MetadataFolder), &strings.Builder{}
		putNode(t, o.FS, "/own", "c", 1, c.own)
		putNode(t, o.FS, "/a", "c", 2, c.a)
		putNode(t, o.FS, "/b", "c", 3, c.b)
		must(t, Run(o, out))
		if got := ownCopy(o).image.Topics.Len(); got != c.topics || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s: %d topics, want %d and %q in:\n%s", name, got, c.topics, c.says, out)
		}
	}
}

func TestRefusalsChangeNothing(t *testing.T) {
	for want, change := range map[string]func(*Options){
		"<nil>":                    func(o *Options) { o.Execute = false },
		"is not a controller":      func(o *Options) { o.Config.Controller = false },
		"belongs to node 1":        func(o *Options) { o.Config.ID = 2 },
		"stop the node first":      func(o *Options) { _, _ = o.FS.Lock("/own/.lock") },
		"gregor restore --from":    func(o *Options) { o.From = []string{"/b"}; must(t, o.FS.MkdirAll("/b/gregor-backup")) },
		"has no metadata log":      func(o *Options) { o.From = []string{"s3://bucket/prefix"} },
		"includes its meta":        func(o *Options) { o.From = []string{"/missing"} },
		"belongs to cluster other": func(o *Options) { putNode(t, o.FS, "/a", "other", 2, logOf(t, 1, 1)) },
		"different histories":      func(o *Options) { putNode(t, o.FS, "/a", "c", 2, logOf(t, 2, 1)) },
		"it has no metadata":       func(o *Options) { putNode(t, o.FS, "/a", "c", 2, nil) },
		"23002 still answers": func(o *Options) {
			o.Ask = func(_ string, addresses []string) ([]format.QuorumView, error) {
				return []format.QuorumView{{Address: addresses[1], Epoch: 1, Leader: ids.NoNode}}, nil
			}
		},
	} {
		o := options(t, "/a", "/own")
		putNode(t, o.FS, "/own", "c", 1, logOf(t, 1, 1))
		putNode(t, o.FS, "/a", "c", 2, logOf(t, 1, 1))
		change(&o)
		if err := Run(o, io.Discard); !strings.Contains(fmt.Sprint(err), want) || ownCopy(o).Epoch != 1 {
			t.Errorf("got %v and epoch %d, want %q", err, ownCopy(o).Epoch, want)
		}
	}
}

func TestLaterRecoveryFromTheSameBackupUsesHigherNumbers(t *testing.T) {
	before := []int64{1, 3, 0, 7, 0}
	for hour := range 2 {
		o := options(t, "/backup")
		o.Now = o.Now.Add(time.Duration(hour) * time.Hour)
		putNode(t, o.FS, "/backup", "c", 1, logOf(t, 1, 1))
		must(t, Run(o, io.Discard))
		c := ownCopy(o)
		p := c.image.Topics.ByName("t0").Partitions[0]
		after := []int64{int64(c.Epoch), int64(c.History.End), c.image.ProducerIDs.Next, int64(p.LeaderEpoch), int64(p.PartitionEpoch)}
		for i := range after {
			if after[i] < before[i]+1000 {
				t.Errorf("number %d goes from %d to %d", i, before[i], after[i])
			}
		}
		before = after
	}
}

func TestAdoptionFillsGapsAndLeavesOtherTopicIDs(t *testing.T) {
	o, out := options(t), &strings.Builder{}
	o.Adopt = []string{"/broker"}
	putNode(t, o.FS, "/own", "c", 1, logOf(t, 1, 1))
	putNode(t, o.FS, "/broker", "c", 3, nil)
	for i, name := range []string{"t0-0", "new-2", ids.OffsetsTopic + "-7"} {
		must(t, errors.Join(o.FS.MkdirAll("/broker/"+name), partlog.ReplaceFile(o.FS, "/broker/"+name+"/"+partlog.MetadataFile, partlog.EncodeMetadata(ids.TopicID{2, byte(i)}))))
	}
	must(t, Run(o, out))
	img := ownCopy(o).image
	if img.Topics.PartitionCount() != 1+3+50 || img.Topics.ByName("t0").Partition(0).Has(3) || !img.Topics.ByName("new").Partition(0).Has(3) ||
		img.Configs.Topic("new")["retention.ms"] != "-1" || !strings.Contains(out.String(), "differ or are missing: t0") {
		t.Errorf("%d partitions after:\n%s", img.Topics.PartitionCount(), out)
	}
}

func TestRecoveryIsRefusedForBrokersThatCannotCompareLogs(t *testing.T) {
	o := options(t)
	putNode(t, o.FS, "/own", "c", 1, logOf(t, 1, 1, &records.RegisterBrokerRecord{BrokerID: 2, IncarnationID: ids.UUID{4}},
		&records.RegisterBrokerRecord{BrokerID: 3, IncarnationID: ids.UUID{5}})) // broker 3 has no replica
	if err := Run(o, io.Discard); !strings.Contains(fmt.Sprint(err), "Apache Kafka: 2. ") || ownCopy(o).Voters.Len() != 0 {
		t.Fatal(err)
	}
	o.BrokersUpgraded = true
	must(t, Run(o, io.Discard))
}
