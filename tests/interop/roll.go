package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// rolledReleases are the releases of Apache Kafka that docs/guide/migration.md names as tested.
var rolledReleases = []string{"3.9.1", "4.0.1", apache.Followed}

// rolls runs one case for each release.
func (s *suite) rolls() {
	if s.home == "" {
		s.skip("roll/", "Apache Kafka could not be fetched", len(rolledReleases))
		return
	}
	for _, release := range rolledReleases {
		s.run("roll/"+release, func(t *c) { rollAndBack(t, release) })
	}
}

// rollAndBack replaces Apache Kafka by gregor on one node after another, and then gregor by Apache Kafka. Meanwhile
// clients write, read and create topics. After each step, every node coordinates transactions that write to all nodes.
func rollAndBack(t *c, release string) {
	home, err := apache.FetchServer(t.cache, release)
	t.check(err)
	k := t.checkedCluster()
	defer k.end()
	k.more = map[string]string{"transaction.state.log.num.partitions": "3", "transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2"}
	k.three(home.Light(), home.Light(), home.Light())
	k.spread(ledgerTopic)
	w, l := k.work(3), k.startLedger()
	defer l.stop()
	l.awaitCommits()
	for _, next := range []node.Software{k.ours, home.Light()} {
		for _, s := range k.servers {
			k.stop(s)
			s.Become(next)
			k.check(s.Start())
			k.log = append(k.log, fmt.Sprintf("node %d runs %s", s.ID(), next.Name))
			k.inSync("work")
			k.leadEverywhere(ledgerTopic, "__transaction_state")
			l.awaitCommits()
		}
	}
	w.end()
	l.stop()
	k.soon(l.verify) // the last markers follow the responses
	k.sameLogs("work", 2)
	k.sameLogs(ledgerTopic, 3)
}

// leadEverywhere waits until each node leads a partition of each topic, and all replicas are in sync.
func (k *cluster) leadEverywhere(topics ...string) {
	cl := k.kgo(kgo.MetadataMinAge(10 * time.Millisecond))
	defer cl.Close()
	k.soon(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		m, err := kadm.NewClient(cl).Metadata(ctx, topics...)
		k.check(err)
		_, err = kadm.NewClient(cl).ElectLeaders(ctx, kadm.ElectPreferredReplica, m.Topics.TopicsSet())
		k.check(err)
		for _, topic := range topics {
			leaders := map[int32]bool{}
			for _, p := range m.Topics[topic].Partitions {
				if p.Leader >= 0 && len(p.ISR) == len(p.Replicas) {
					leaders[p.Leader] = true
				}
			}
			if len(leaders) != len(k.servers) {
				k.fatalf("not every node leads a partition of %s that is in sync: %+v", topic, m.Topics[topic].Partitions)
			}
		}
	})
}

const ledgerTopic = "ledger"

// ledger is three transactional producers. Each transaction writes a record to each of the three partitions of ledgerTopic.
type ledger struct {
	k         *cluster
	stopped   atomic.Bool
	wg        sync.WaitGroup
	commits   [3]atomic.Int64
	sent      *load.History
	ended     [3][]history.Transaction // by producer
	lastError atomic.Value
}

func (k *cluster) startLedger() *ledger {
	l := &ledger{k: k, sent: load.NewHistory(ledgerTopic, 3)}
	for i := range l.commits {
		l.wg.Go(func() { l.produce(i) })
	}
	return l
}

func (l *ledger) produce(i int) {
	id := fmt.Sprint(i) // the hashes of these ids are consecutive, so each has its own partition of __transaction_state
	p := l.sent.NewProducer(int32(i), 8)
	for n := 0; !l.stopped.Load(); {
		cl := l.k.kgo(kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
		var err error
		for ; err == nil && !l.stopped.Load(); n++ {
			commit := n%3 > 0
			if err = l.transact(p, cl, commit); err != nil {
				l.lastError.Store(err.Error())
			} else if commit {
				l.commits[i].Add(1)
			}
			time.Sleep(100 * time.Millisecond)
		}
		cl.Close()
	}
}

func (l *ledger) transact(p *load.Producer, cl *kgo.Client, commit bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	defer context.AfterFunc(ctx, cl.Close)() // BeginTransaction takes no context
	ended, err := p.Transact(ctx, cl, func(txn *load.Transaction) (bool, error) {
		for partition := range int32(3) {
			txn.Send(partition)
		}
		return commit, nil
	})
	l.ended[p.ID] = append(l.ended[p.ID], ended)
	return err
}

// awaitCommits waits for three commits of each producer. The second one has then begun after the call, and all its
// markers are written.
func (l *ledger) awaitCommits() {
	var before [len(l.commits)]int64
	for i := range before {
		before[i] = l.commits[i].Load()
	}
	l.k.soon(func() {
		for i := range before {
			if l.commits[i].Load() < before[i]+3 {
				l.k.fatalf("the transactions of producer %d do not end; the last error of any producer: %v", i, l.lastError.Load())
			}
		}
	})
}

func (l *ledger) stop() {
	l.stopped.Store(true)
	l.wg.Wait()
}

// verify checks that a consumer sees each committed transaction once in each partition, and no aborted one.
func (l *ledger) verify() {
	if found := l.sent.CheckCommitted(slices.Concat(l.ended[:]...), l.k.committed(ledgerTopic)); len(found) > 0 {
		l.k.lostData("%v", found)
	}
}
