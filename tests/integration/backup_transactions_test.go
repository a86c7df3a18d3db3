//go:build synctests

package integration

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

// transactionProtocols has the options of a client with an epoch for each transaction (KIP-890), and of an older one.
var transactionProtocols = map[string][]kgo.Opt{"new client": nil, "old client": {kgo.MaxVersions(kversion.V3_7_0())}}

func (c *backedUp) transactional(id string, protocol []kgo.Opt) *kgo.Client {
	return c.NewClient(append([]kgo.Opt{kgo.TransactionalID(id), kgo.TransactionTimeout(10 * time.Minute), kgo.ProducerLinger(0)}, protocol...)...)
}

// writeTo sends a value to partition 0 of some topics.
func (c *backedUp) writeTo(cl *kgo.Client, value string, topics ...string) {
	for _, topic := range topics {
		c.Must(cl.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value)}).FirstErr())
	}
}

// backUpAround calls `during` while a run waits for an open transaction, which `during` must end.
func (c *backedUp) backUpAround(flags, want string, during func()) {
	c.T.Helper()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		time.Sleep(time.Second)
		during()
	})
	c.run("backup --execute "+flags, 0, want)
}

func TestBackupCompletesATransactionThatIsOpenAtItsStart(t *testing.T) {
	for name, protocol := range transactionProtocols {
		runAs(t, name, func(t *testing.T) {
			c := startBackedUp(t, t.TempDir(), withTopics(withTopicT(), "other"))
			cl := c.transactional("x", protocol)
			c.Must(cl.BeginTransaction())
			c.writeTo(cl, "a", "t")
			c.backUpAround("", `saved`, func() {
				c.CreateTopic("new", nil, []int32{1})
				c.writeTo(cl, "a", "t", "other", "new")
				c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
			})
			target := startBackedUp(t, c.folder, rig.Options{})
			target.run("restore --execute", 0, `restored`)
			target.want("t", "0 0:a 1:a 3")
			target.want("other", "0 0:a 2")
			target.want("new", "0 0:a 2")
		})
	}
}

// The transaction b is open while the run completes a, and writes to another topic afterwards.
func TestBackupLeavesOutATransactionThatBeginsDuringTheRun(t *testing.T) {
	for name, protocol := range transactionProtocols {
		runAs(t, name, func(t *testing.T) {
			c := startBackedUp(t, t.TempDir(), withTopics(withTopicT(), "other"))
			cl := c.transactional("x", protocol)
			c.Must(cl.BeginTransaction())
			c.writeTo(cl, "a", "t")
			c.backUpAround("", `saved`, func() {
				c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
				c.Must(cl.BeginTransaction())
				c.writeTo(cl, "b", "t")
				c.writeTo(c.Client, "plain", "t")
				time.Sleep(10 * time.Second)
				c.writeTo(cl, "b", "other")
				c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
			})
			target := startBackedUp(t, c.folder, rig.Options{})
			target.run("restore", 0, `t-0 leaves out the records of producer \d+ from offset 2 on \(1\)`)
			target.run("restore --execute", 0, `restored`)
			target.want("t", "0 0:a 3:plain 4")
			target.want("other", "0 0")

			c.run("backup --execute", 0, `saved`)
			target.run("restore t other --replace --execute", 0, `restored`)
			target.want("t", "0 0:a 2:b 3:plain 5")
			target.want("other", "0 0:b 2")
		})
	}
}

// The run has everything that was committed before it, so it has no gap.
func TestBackupEndsBesideALongTransactionThatBeginsDuringTheRun(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		first := c.begin("x", "a")
		c.backUpAround("--wait 5s", `may be saved in part: t-0: a transaction is still open`, func() {
			c.begin("long", "b")
			c.Must(first.EndTransaction(c.Ctx, kgo.TryCommit))
		})
		c.run("restore t --as copy --execute", 0, `may be restored in part: t-0: a transaction is still open`)
		c.want("copy", "0 0:a 1")
	})
}

func TestBackupOfAnOldKafkaCompletesATransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopics(withTopicT(), "other"))
		cl := c.transactional("x", transactionProtocols["old client"])
		c.Must(cl.BeginTransaction())
		c.writeTo(cl, "a", "t")
		c.as(kversion.V2_1_0(), func() {
			c.backUpAround("", `saved`, func() {
				c.writeTo(cl, "a", "other")
				c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
			})
		})
		c.run("restore other --as copy --execute", 0, `restored`)
		c.want("copy", "0 0:a 2")
	})
}

// Each request of the run takes longer than a transaction, so no probe finds a boundary. The run must end all the same.
func TestBackupEndsBesideAnOldClientThatNeverPauses(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopics(withTopicT(), "other"))
		cl := c.transactional("x", transactionProtocols["old client"])
		var mu bubble.Mutex
		c.beforeWrite = func() {
			mu.Lock()
			defer mu.Unlock()
			c.Must(cl.BeginTransaction())
			c.writeTo(cl, "a", "t", "other")
			c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
		}
		c.run("backup --execute --no-secrets", 0, `may be saved in part: the producer \d+ commits too often`)
	})
}

// The time divides a transaction, whose first record has replaced the only other value of its key.
func TestRestoreUntilNamesAKeyThatALeftOutTransactionHasReplaced(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopics(withCompactedT(), "other"))
		c.write(c.Client, "a1")
		cl := c.begin("x", "a2")
		c.writeTo(cl, "b", "other")
		inside := time.Now().Add(time.Minute)
		c.Must(cl.ProduceSync(c.Ctx, &kgo.Record{Topic: "other", Timestamp: inside}).FirstErr())
		c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
		c.compact("a1")
		time.Sleep(time.Minute)
		c.run("backup --execute", 0, `saved`)
		startBackedUp(t, c.folder, rig.Options{}).run("restore --until "+inside.UTC().Format(time.RFC3339), 1, `t was compacted`)
	})
}

func TestRestoreUntilATimeInsideATransaction(t *testing.T) {
	for name, protocol := range transactionProtocols {
		runAs(t, name, func(t *testing.T) {
			c := startBackedUp(t, t.TempDir(), withTopics(withTopicT(), "other"))
			c.run("backup --execute", 0, `saved`)
			cl := c.transactional("x", protocol)
			c.Must(cl.BeginTransaction())
			c.writeTo(cl, "a", "t", "other")
			c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
			c.Must(cl.BeginTransaction())
			c.writeTo(cl, "b", "t")
			c.writeTo(c.Client, "plain", "t")
			early, at := time.Now(), later()
			// The time also divides a batch.
			lingering := []*kgo.Record{{Topic: "other", Value: []byte("b"), Timestamp: early}, {Topic: "other", Value: []byte("b")}}
			c.Must(cl.ProduceSync(c.Ctx, lingering...).FirstErr())
			c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
			c.run("backup --execute", 0, `saved`)

			target := startBackedUp(t, c.folder, rig.Options{})
			if protocol != nil {
				target.run("restore --execute --until "+at, 0, `may be restored in part: the backup does not show`)
				target.want("t", "0 0:a 2:b 3:plain 5")
				return
			}
			target.run("restore --execute --until "+at, 0, `t-0 leaves out the records of producer \d+ from offset 2 on \(1\)`)
			target.want("t", "0 0:a 3:plain 5")
			target.want("other", "0 0:a 3")
		})
	}
}

// transactionLoad has producers whose transactions overlap. All records of a transaction have its name as their value.
type transactionLoad struct {
	*backedUp
	topics []string

	mu        sync.Mutex
	committed map[string]committedTransaction
}

type committedTransaction struct {
	records int
	time    time.Time
}

const loadPartitions = 3

func startTransactionLoad(t *testing.T) *transactionLoad {
	l := &transactionLoad{topics: []string{"a", "b"}, committed: map[string]committedTransaction{}}
	o := rig.Options{Nodes: 3}
	for _, name := range l.topics {
		o.Topics = append(o.Topics, rig.Topic{Name: name, Partitions: loadPartitions})
	}
	l.backedUp = startBackedUp(t, t.TempDir(), o)
	return l
}

func (l *transactionLoad) produce(ctx context.Context, id string, protocol []kgo.Opt, rnd *rand.Rand) {
	cl, pause := l.transactional(id, protocol), 20*time.Millisecond<<rnd.IntN(4)
	for n := 0; sleep.For(ctx, durationUpTo(rnd, pause)); n++ {
		name, records := fmt.Sprint(id, "-", n), 1+rnd.IntN(5)
		l.Must(cl.BeginTransaction())
		for range records {
			r := &kgo.Record{Topic: l.topics[rnd.IntN(len(l.topics))], Partition: rnd.Int32N(loadPartitions), Value: []byte(name)}
			l.Must(cl.ProduceSync(l.Ctx, r).FirstErr())
			time.Sleep(durationUpTo(rnd, pause))
		}
		commits := rnd.IntN(5) > 0
		l.Must(cl.EndTransaction(l.Ctx, kgo.TransactionEndTry(commits)))
		if commits {
			l.mu.Lock()
			l.committed[name] = committedTransaction{records, time.Now()}
			l.mu.Unlock()
		}
	}
}

// checkRestore wants each transaction whole or not at all, and every one that was committed before a time.
func (l *transactionLoad) checkRestore(target *backedUp, flags string, since time.Time) {
	out, err := target.try(target.Ctx, "restore a b --replace --execute "+flags)
	if err != nil || strings.Contains(out, "in part") {
		l.T.Errorf("restore %s: %s", flags, out)
	}
	found := map[string]int{}
	for _, topic := range l.topics {
		for p := range int32(loadPartitions) {
			_, _, records := target.read(topic, p)
			for _, r := range records {
				found[string(r.Value)]++
			}
		}
	}
	for name, records := range found {
		if want := l.committed[name].records; records != want {
			l.T.Errorf("restore %s has %d of the %d committed records of %s", flags, records, want, name)
		}
	}
	for name, c := range l.committed {
		if found[name] == 0 && c.time.Before(since) {
			l.T.Errorf("restore %s lacks %s", flags, name)
		}
	}
}

// In every second seed, half of the producers are old clients. The others also restore to a time.
func TestBackupSplitsNoTransaction(t *testing.T) {
	first := testseed.Get()
	for i := range testseed.Count(uint64(10)) {
		seed := first + i
		runAs(t, fmt.Sprint("seed=", seed), func(t *testing.T) {
			l, model := startTransactionLoad(t), &backupModel{seed: seed}
			l.beforeWrite = model.delays(0, time.Millisecond<<(seed/2%4))
			producing, stop := context.WithCancel(l.Ctx)
			var producers sync.WaitGroup
			hasOldClients := seed%2 == 0
			for n := range uint64(4) {
				var protocol []kgo.Opt
				if hasOldClients && n%2 == 0 {
					protocol = transactionProtocols["old client"]
				}
				producers.Go(func() { l.produce(producing, fmt.Sprint("p", n), protocol, model.random(n+1)) })
			}
			var starts []time.Time
			for range 3 {
				time.Sleep(500 * time.Millisecond)
				starts = append(starts, time.Now())
				if out, err := l.try(l.Ctx, "backup --execute --no-secrets"); err != nil {
					t.Error(out)
				}
			}
			stop()
			producers.Wait()
			target := startBackedUp(t, l.folder, rig.Options{})
			for n, start := range starts {
				l.checkRestore(target, fmt.Sprint("--run ", n+1), start)
				if !hasOldClients {
					at := start.Add(-durationUpTo(model.random(uint64(10+n)), 400*time.Millisecond))
					l.checkRestore(target, "--until "+at.UTC().Format(time.RFC3339Nano), at.Add(-time.Millisecond))
				}
			}
		})
	}
}

func TestRestoreSaysThatDifferentRunsMaySplitATransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopics(withTopicT(), "other"))
		cl := c.transactional("x", nil)
		target := startBackedUp(t, c.folder, rig.Options{})
		restoreAfter := func(backup string) string {
			c.Must(cl.BeginTransaction())
			c.writeTo(cl, "a", "t", "other")
			c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
			time.Sleep(time.Second)
			c.run(backup, 0, `saved`)
			plan, err := target.try(c.Ctx, "restore t other")
			c.Must(err)
			return plan
		}
		if plan := restoreAfter("backup --execute"); strings.Contains(plan, "in part") {
			t.Errorf("one run has saved both topics:\n%s", plan)
		}
		if plan := restoreAfter("backup t --execute"); !strings.Contains(plan, "in part: different runs") {
			t.Errorf("two runs have saved the topics:\n%s", plan)
		}
	})
}
