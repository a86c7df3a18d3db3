//go:build synctests

package integration

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin"
)

// stored returns the content of all objects, by name.
func (c *backedUp) stored() map[string]string {
	all := map[string]string{}
	c.Must(filepath.WalkDir(c.folder, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(name)
		all[name] = string(data)
		return err
	}))
	return all
}

func (c *backedUp) hasStored(text string) bool {
	for _, data := range c.stored() {
		if strings.Contains(data, text) {
			return true
		}
	}
	return false
}

// later returns a time that is after everything so far, and before everything that follows.
func later() string {
	time.Sleep(time.Second)
	defer time.Sleep(time.Second)
	return time.Now().UTC().Format(time.RFC3339Nano)
}

func (c *backedUp) commit(group string, offset int64) {
	c.Must(c.Admin.CommitAllOffsets(c.Ctx, group, offsetInT(offset)))
}

// compact writes until the cleaner has removed a text from t-0.
func (c *backedUp) compact(text string) {
	c.Until("the cleaner removes "+text, func() bool {
		c.write(c.Client, "z")
		return !strings.Contains(c.content("t"), text)
	})
}

func withCompactedT(configs ...string) rig.Options {
	o := withTopicT(append(configs, "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0", "segment.ms", "1")...)
	o.Properties = map[string]string{"log.cleaner.backoff.ms": "100"}
	return o
}

// The open transaction keeps the run from reading t, while an application processes t and purges it.
func TestBackupHasTheResultsOfPurgedRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.CreateTopic("results", nil, []int32{1})
		open := c.begin("x", "a")
		c.write(c.Client, "b")
		c.commit("app", 0)
		var running sync.WaitGroup
		running.Go(func() { c.run("backup --execute", 0, `deleted before they could be copied`) })
		time.Sleep(2 * time.Second)
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "results", Value: []byte("B")}).FirstErr())
		c.commit("app", 2)
		c.deleteBefore(2)
		c.Must(open.EndTransaction(c.Ctx, kgo.TryAbort))
		running.Wait()
		fresh := startBackedUp(t, c.folder, rig.Options{})
		fresh.run("restore --execute", 0, ``)
		fresh.want("results", "0 0:B 1")
		fresh.wantCommitted("app", 2)
	})
}

func TestBackupStoresTheGapOfALogThatOutrunsIt(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a")
		// Each round waits for this partition, between the start of t and its records.
		c.CreateTopic("slow", nil, []int32{1})
		open := c.begin("x", "")
		c.Must(open.ProduceSync(c.Ctx, &kgo.Record{Topic: "slow"}, &kgo.Record{Topic: "t"}).FirstErr())
		ctx, stop := context.WithCancel(c.Ctx)
		var running sync.WaitGroup
		running.Go(func() {
			for end := int64(3); ctx.Err() == nil; end++ {
				c.Must(open.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
				c.deleteBefore(end - 1)
				time.Sleep(200 * time.Millisecond)
			}
		})
		time.Sleep(time.Second)
		c.run("backup t --execute", 1, `incomplete.*t-0: the backup is missing the`)
		stop()
		running.Wait()
		c.run("restore t --as u --execute", 1, `restored.*t-0: the backup is missing the`)
		c.run("backup list", 0, `Run 1: t-0: the backup is missing the`)
		c.run("backup status", 1, `no complete run`)
	})
}

func TestRestoreNamesTheRunBeforeAnAccident(t *testing.T) {
	for name, accident := range map[string]func(*backedUp){
		"emptied": func(c *backedUp) { c.deleteBefore(3) },
		"a wrong retention that a run sees before it applies": func(c *backedUp) {
			c.run("config set topic t retention.ms=1 --execute", 0, ``)
			c.run("backup --execute", 0, ``)
			c.deleteBefore(3)
		},
		"created again": func(c *backedUp) {
			c.run("topic delete t", 0, ``)
			c.CreateTopic("t", nil, []int32{1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startBackedUp(t, t.TempDir(), withoutRetentionChecks(withTopicT()))
				c.write(c.Client, "a b c")
				c.run("backup --execute", 0, ``)
				later()
				accident(c)
				last := len(c.files("runs/*"))
				later()
				later()
				c.run("backup --execute", 0, fmt.Sprintf(`t has lost up to 3 records after run %d`, last))
				c.run("backup --execute", 0, ``)
				c.run("restore t --as u --execute", 1, fmt.Sprint(`choose one with --run `, last))
				c.run("restore --execute", 1, fmt.Sprint(`choose one with --run `, last))
				c.run("backup prune --keep 2s --execute", 0, `is kept: a restore to`)
				c.run(fmt.Sprint("restore t --as u --execute --run ", last), 0, ``)
				c.want("u", "0 0:a 1:b 2:c 3")
				c.write(c.NewClient(), "d")
				c.run("backup --execute", 0, ``)
				c.run("restore t --as v --execute", 0, fmt.Sprintf(`gregor restore t --run %d' has them`, last))
			})
		})
	}
}

func TestUsualRetentionIsNoLoss(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT("retention.ms", "20000"))
		c.write(c.Client, "old")
		c.run("backup --execute", 0, ``)
		time.Sleep(25 * time.Second)
		c.write(c.Client, "new")
		c.deleteBefore(1)
		c.run("backup --execute", 0, `^TOPIC`)
		c.run("backup list", 0, `\n2 .* 0 +0\n<nil>`)
		time.Sleep(11 * time.Second)
		c.run("backup prune --keep 10s", 0, `would be removed`)
		if !c.hasStored("old") {
			t.Error("the plan has removed records")
		}
		c.run("backup prune --keep 10s --execute", 0, `1, up to run 1 +1 `)
		if c.hasStored("old") {
			t.Error("the expired record is still stored")
		}
		c.run("backup verify", 0, `t +1 .* whole`)
	})
}

func TestRestoreFollowsCompaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withCompactedT())
		c.write(c.Client, "secret b")
		c.run("backup --execute", 0, ``)
		c.write(c.Client, "s-")
		c.compact("secret")
		c.run("backup --execute", 0, `copied whole again`)
		later()
		c.run("backup prune --keep 0s --execute", 0, ``)
		if c.hasStored("secret") {
			t.Error("the erased value is still stored")
		}
		c.run("restore t --as u --execute --config cleanup.policy=delete", 0, ``)
		leaders := &admin.Leaders{Client: c.Client, Topic: "u"}
		c.Must(leaders.Do(c.Ctx, 0, time.Minute, func(b *kgo.Broker, at logread.Position) error {
			at.Offset, at.MaxBytes = 2, 1<<20
			answers, _ := logread.Reader{Send: b.Request, MaxBytes: 1 << 20}.Fetch(c.Ctx, at)
			for v, err := range answers[0].Batches(0) {
				records, _ := v.Records(nil, 1<<20)
				if err != nil || v.HasDeleteHorizon() || records[0].Value != nil || records[0].Timestamp != v.MaxTimestamp() {
					t.Errorf("the tombstone is %+v, and has a horizon: %v; %v", records, v.HasDeleteHorizon(), err)
				}
				return nil
			}
			return logread.ErrNoRecords
		}))
	})
}

func TestRestoreUntilATime(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Nodes, o.Properties = 3, map[string]string{"gregor.topic.undelete.ms": "3600000"}
		c := startBackedUp(t, t.TempDir(), o)
		c.write(c.Client, "a")
		beforeAll := later()
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte("future"), Timestamp: time.Now().Add(time.Minute)}).FirstErr())
		c.commit("g", 1)
		c.run("backup --execute", 0, ``)
		good := time.Now()
		until := later()
		record := func(value string, at time.Time) *kgo.Record {
			return &kgo.Record{Topic: "t", Value: []byte(value), Timestamp: at}
		}
		oneBatch := c.NewClient(kgo.ProducerLinger(time.Second), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
		c.Must(oneBatch.ProduceSync(c.Ctx, record("b", good), record("bad", time.Now()), record("late", good)).FirstErr())
		c.commit("g", 5)
		c.commit("new", 5)
		c.run("restore t --replace --execute --until "+until, 1, `run gregor backup first`)
		c.run("restore t --as early --execute --until "+until, 1, `restored.*since the last run are missing`)
		c.run("config set topic t retention.ms=3600000 --execute", 0, ``)
		c.run("backup --execute", 0, ``)

		c.run("restore t --replace --execute --until 1999-01-01", 1, `no records before 1999.*check the time`)
		later()
		c.run("restore t --as ago --execute --until 1ms", 1, `repeat it with --until 2000-`)
		c.run("restore t --execute --until "+until, 1, `--replace puts`)
		member := c.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		c.write(c.Client, "c")
		c.Must(member.PollFetches(c.Ctx).Err())
		c.run("restore t --replace --execute --until "+until, 1, `it has members`)
		member.Close()
		c.run("restore t --replace --until "+until, 0, `will be deleted`)
		c.want("t", "0 0:a 1:future 2:b 3:bad 4:late 5:c 6")
		c.run("restore t --replace --execute --until "+until, 0, `restored.*begin at its start.*gregor topic undelete t --id`)
		c.want("t", "0 0:a 1:future 2:b 3")
		c.wantCommitted("g", 1)
		c.wantCommitted("new", 0)
		c.run("config show topic t", 0, `^CONFIG[^\n]*\n<nil>`)
		c.run("topic undelete t --as damaged --execute", 0, ``)
		c.want("damaged", "0 0:a 1:future 2:b 3:bad 4:late 5:c 6")

		fresh := startBackedUp(t, c.folder, rig.Options{})
		fresh.run("restore --replicas 1 --execute --until "+beforeAll, 0, ``)
		fresh.want("t", "0 0:a 1")
		fresh.wantCommitted("g", 0)
	})
}

func TestRestoreUntilATimeAfterWhichTheTopicWasCompacted(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withCompactedT())
		c.write(c.Client, "a1 b1")
		c.run("backup --execute", 0, ``)
		exact := later()
		c.write(c.Client, "c1 a2")
		inexact := later()
		c.write(c.Client, "a3")
		c.compact("a2")
		c.run("backup --execute", 0, ``)
		c.run("restore t --as u --execute --config cleanup.policy=delete --until "+exact, 0, ``)
		c.want("u", "0 0:a1 1:b1 2")
		c.run("restore t --as v --execute --config cleanup.policy=delete --until "+inexact, 1, `restored.*may have older values`)
		c.want("v", "0 0:a1 1:b1 2:c1 4")
	})
}

func TestRestoreOnlyOffsets(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a b c")
		c.commit("g", 1)
		c.commit("moved", 1)
		c.run("backup --execute", 0, ``)
		_, err := c.Admin.DeleteGroup(c.Ctx, "g")
		c.Must(err)
		c.commit("moved", 3)
		c.write(c.Client, "d")
		c.run("backup --execute", 0, ``)
		c.deleteBefore(2)
		c.run("restore --offsets-only --group g", 0, `g +t +0 +1 +- +possible.*This is run 1-`)
		c.run("restore t --offsets-only --run 1 --execute", 0, `g +t +0 +1 +- +restored\nmoved +t +0 +1 +3 +exists`)
		c.wantCommitted("g", 2)
		c.run("restore t --offsets-only --run 1 --group moved --replace --execute", 0, `restored`)
		c.wantCommitted("moved", 2)
		c.run("restore --offsets-only --group other", 1, `no run has offsets`)

		fresh := startBackedUp(t, c.folder, rig.Options{})
		fresh.run("restore --offsets-only --group g", 1, `g +t +0 +1 .*does not exist`)
		fresh.run("restore --execute", 0, ``)
		fresh.run("restore --offsets-only --group g --execute", 0, `restored`)
		fresh.wantCommitted("g", 1)
		other := startBackedUp(t, c.folder, withTopicT())
		other.run("restore --offsets-only --execute", 1, `mean other records`)
	})
}

func TestBackupCarriesForwardTheOffsetsThatItCannotRead(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), rig.Options{Nodes: 3, Properties: map[string]string{"offsets.topic.replication.factor": "1", "offsets.topic.num.partitions": "1"}})
		coordinator, err := admin.Coordinator(c.Ctx, c.Client, "g")
		c.Must(err)
		running := coordinator%3 + 1
		c.CreateTopic("t", nil, []int32{running})
		c.write(c.Client, "a b")
		c.commit("g", 1)
		c.run("backup --execute", 0, ``)
		c.Stop(int(coordinator))
		c.first = int(running) - 1
		c.run("backup --execute --wait 1s --no-secrets", 1, `is missing the present offsets`)
		later()
		c.run("backup prune --keep 0s --execute", 0, `Run 1-\S+ is kept: it is the last complete one`)
		c.run("backup status -o prometheus", 0, `gregor_backup_incomplete_runs\{place="folder [^"]+"\} 1\n`)
		c.run("backup status --max-age 1s", 1, `what the later runs are missing`)
		fresh := startBackedUp(t, c.folder, rig.Options{})
		fresh.run("restore --execute", 1, `restored.*This is run 2-`)
		fresh.wantCommitted("g", 1)
	})
}

func TestRestoreFillsDeclaredTopics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old := startBackedUp(t, t.TempDir(), withTopicT("segment.ms", "86400000", "retention.ms", "-1"))
		old.write(old.Client, "a")
		old.run("backup --execute", 0, ``)
		o := withTopicT("retention.ms", "864000000", "gregor.deletion.protection", "true")
		o.Topics[0].Partitions = 2
		c := startBackedUp(t, old.folder, o)
		c.run("restore --execute", 0, `t +2 .*restored.*never had a record`)
		c.run("restore --execute", 0, `exists`)
		c.run("config show topic t", 0, `protection +true.*retention.ms +864000000.*segment.ms +86400000`)
		c.write(c.NewClient(), "b")
		c.want("t", "0 0:a 1:b 2")
	})
}

func TestRestoreKeepsItsReplicasWhileABrokerIsDown(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), rig.Options{Nodes: 3})
		c.CreateTopic("t", nil, []int32{1, 2, 3})
		c.write(c.Client, "a")
		c.run("backup --execute", 0, ``)
		c.Stop(3)
		c.Until("broker 3 is fenced", func() bool {
			brokers, err := c.Admin.ListBrokers(c.Ctx)
			return err == nil && len(brokers) == 2
		})
		c.run("restore t --as u --execute", 1, `failed.*brokers are down: 3; start them, or add --replicas 2`)
		c.run("restore t --as u --execute --replicas 2", 0, `restored`)
	})
}

func TestBackupOfATopicWithTheNameOfASubcommand(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		for _, name := range []string{"list", "prune"} {
			c.CreateTopic(name, nil, []int32{1})
		}
		c.run("backup prune --to "+c.folder, 0, `prune +1 .*possible.*Nothing was written`)
		c.run("backup list t --execute --wait 1s --to "+c.folder, 0, `list +1 [^\n]*saved\nprune +1 [^\n]*skipped\nt +1 [^\n]*saved`)
	})
}

func TestBackupOfAThousandRuns(t *testing.T) {
	runs, topics, partitions := 1000, 2, 50
	if testing.Short() {
		runs, partitions = 300, 5
	}
	rig.Run(t, func(t *testing.T) {
		var o rig.Options
		for i := range topics {
			o.Topics = append(o.Topics, rig.Topic{Name: []string{"t", "other"}[i], Partitions: partitions})
		}
		c := startBackedUp(t, t.TempDir(), o)
		var sizes []int64
		for n := range runs {
			var records []*kgo.Record
			for i := range topics * partitions {
				records = append(records, &kgo.Record{Topic: o.Topics[i%topics].Name, Partition: int32(i / topics), Value: fmt.Append(nil, n)})
			}
			c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
			c.run("backup --execute", 0, ``)
			info, err := os.Stat(c.files(fmt.Sprint("runs/", n+1, "-*"))[0])
			c.Must(err)
			sizes = append(sizes, info.Size())
		}
		objects := len(c.stored())
		t.Logf("%d objects; a run has up to %d bytes in the first tenth, and %d in all", objects, slices.Max(sizes[:runs/10]), slices.Max(sizes))
		if objects > runs*(topics+3) || slices.Max(sizes) > 2*slices.Max(sizes[:runs/10]) {
			t.Error("the backup grows faster than its records")
		}
		c.run("backup verify", 0, fmt.Sprintf(`\nt +%d .*whole`, runs*partitions))

		ends := kadm.Offsets{}
		for p := range partitions {
			ends.AddOffset("t", int32(p), int64(runs/2), -1)
		}
		_, err := c.Admin.DeleteRecords(c.Ctx, ends)
		c.Must(err)
		c.run("backup --execute", 0, ``)
		later()
		c.run("backup prune --keep 0s --execute", 0, fmt.Sprintf(`%d, up to run %[1]d +1 `, runs))
		if kept := len(c.files("topics/t-*/*.pack")); kept != runs/2 {
			t.Errorf("%d packs are kept for the records of %d runs", kept, runs/2)
		}
		c.run("restore t --as u --execute", 0, ``)
		c.want("u", c.content("t"))
	})
}

func TestRestoreChecksTheDisks(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old := startBackedUp(t, t.TempDir(), withTopicT())
		plain := old.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		old.write(plain, strings.Repeat(strings.Repeat("x", 700_000)+" ", 10))
		old.run("backup --execute", 0, ``)
		c := startBackedUp(t, old.folder, rig.Options{})
		c.Must(c.ResizeDisk(cluster.Disk{Node: 1}, 6<<20))
		c.Until("the broker knows its disk", func() bool { _, err := c.try(c.Ctx, "restore"); return err != nil })
		c.run("restore --execute", 1, `failed.*needs about 7 MB on each broker, but broker 1 has only`)
		c.run("topic describe t", 1, ``)
		c.run("restore --force", 0, `possible.*Warning`)
	})
}

func TestBackupJobsWithTopicsOfTheirOwn(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.CreateTopic("unfinished", admin.Restoring, []int32{1})
		c.CreateTopic("stopped", nil, []int32{1})
		c.run("backup stopped --execute", 0, ``)
		time.Sleep(time.Minute)
		c.run("backup t --execute", 0, ``)
		c.run("backup status --max-age 30s", 1, `is 1m0s old`)
		c.run("backup status t --max-age 30s", 0, ``)
		c.run("backup status other", 1, `no complete run`)
	})
}

func TestRestoreBeforeTheFirstRunNamesPurgedRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a b")
		until := later()
		c.commit("app", 1) // its result of a is later than the time, and so is cut off
		c.deleteBefore(1)
		c.run("backup --execute", 0, ``)
		c.run("restore t --as u --execute --until "+until, 1, `restored.*t-0 is missing the offsets 0-0`)
	})
}
