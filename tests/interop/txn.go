package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/admin"
)

// transactions tests the usual applications of transactions: producers of several clients, a pipeline
// that copies records, Kafka Streams and Kafka Connect. Then it changes the software of the
// transaction coordinators.
func (s *suite) transactions() {
	s.transactionClients()
	cases := []struct {
		name string
		f    func(*c)
	}{
		{"txn/pipeline-while-brokers-die", pipelineWhileBrokersDie},
		{"txn/streams-exactly-once", streamsExactlyOnce},
		{"txn/connect-exactly-once-source", connectExactlyOnce},
		{"txn/folder-changes-hands", transactionsChangeHands},
		{"txn/coordinators-of-both-kinds", coordinatorsOfBothKinds},
		{"txn/kafka-transactions-tool", transactionsTool},
		{"txn/two-phase-commit", twoPhaseCommit},
	}
	if s.home == "" {
		s.skip("txn/", "Apache Kafka could not be fetched", len(cases))
		return
	}
	for _, x := range cases {
		s.run(x.name, x.f)
	}
}

// program is a running program.
type program struct {
	t    *c
	cmd  *exec.Cmd
	out  bytes.Buffer
	done chan struct{} // closed when the program has ended
	err  error         // how the program ended
}

// java compiles a class from the folder java and starts a Java program. The parameter `main` is the
// class that is started: either the compiled class, or a class of Kafka that loads the compiled class.
func (t *c) java(class, main string, args ...string) *program {
	classes := filepath.Join(t.cache, "interop-java")
	t.check(t.home.Javac(filepath.Join(t.root, "tests", "interop", "java", class+".java"), classes))
	options := []string{"-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.configurationFile=" + filepath.Join(string(t.home), "config", "tools-log4j2.xml"),
		"-cp", classes + ":" + t.home.Classpath(), main}
	return t.startProgram(exec.Command("java", append(options, args...)...))
}

func (t *c) startProgram(cmd *exec.Cmd) *program {
	p := &program{t: t, cmd: cmd, done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.out
	t.check(p.cmd.Start())
	go func() { defer close(p.done); p.err = p.cmd.Wait() }()
	return p
}

// kill ends the program with SIGKILL and adds its output to the log of the case.
func (p *program) kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
	p.t.log = append(p.t.log, clip(p.out.String()))
}

// committed returns the records of a topic that a read_committed consumer sees at the time of the
// call.
func (t *c) committed(topic string) (records []*kgo.Record) {
	ctx, cancel := limited()
	defer cancel()
	cl := t.kgo(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListCommittedOffsets(ctx, topic)
	t.check(err)
	t.check(ends.Error())
	left, next := map[int32]int64{}, map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})
	for len(left) > 0 {
		poll, stop := context.WithTimeout(ctx, time.Second)
		fs := cl.PollFetches(poll)
		stop()
		if errors.Is(fs.Err0(), context.DeadlineExceeded) {
			// The last record may never arrive: Kafka Streams deletes what it has processed from its repartition topics.
			starts, err := kadm.NewClient(cl).ListStartOffsets(ctx, topic)
			t.check(errors.Join(err, ctx.Err()))
			maps.DeleteFunc(left, func(p int32, end int64) bool {
				from := max(starts[topic][p].Offset, next[p])
				return from >= end || afterEmptyBatches(ctx, cl, topic, p, from) >= end
			})
			continue
		}
		t.check(fs.Err())
		fs.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
			next[r.Partition] = r.Offset + 1
			if r.Offset >= left[r.Partition]-1 {
				delete(left, r.Partition)
			}
		})
	}
	return records
}

// afterEmptyBatches returns the offset after the empty batches at `from`, which a mirror writes in place of markers. The
// client skips them without a sign.
func afterEmptyBatches(ctx context.Context, cl *kgo.Client, topic string, partition int32, from int64) int64 {
	leader, at, err := (&admin.Leaders{Client: cl, Topic: topic}).Find(ctx, partition)
	if err != nil {
		return from
	}
	at.Offset, at.MaxBytes = from, 1<<20
	answers, _ := logread.Reader{Send: cl.Broker(int(leader)).Request, MaxBytes: at.MaxBytes}.Fetch(ctx, at)
	for b, err := range answers[0].Batches(0) {
		if err != nil || b.Count() > 0 {
			break
		}
		from = int64(b.NextOffset())
	}
	return from
}

// committedAtLeast does the same as committed, but waits until there are n records. The markers of a
// transaction are written after the response to its end.
func (t *c) committedAtLeast(topic string, n int) (records []*kgo.Record) {
	for end := time.Now().Add(waitLimit); ; time.Sleep(50 * time.Millisecond) {
		if records = t.committed(topic); len(records) >= n || time.Now().After(end) {
			return records
		}
	}
}

// wantsOnce checks that the committed values of a topic are the numbers from 0 to n-1, each exactly
// once. If not, the case fails.
func (t *c) wantsOnce(topic string, n int) {
	seen := make([]int, n)
	records := t.committedAtLeast(topic, n)
	for _, r := range records {
		i, err := strconv.Atoi(string(r.Value))
		if err != nil || i < 0 || i >= n {
			t.fatalf("%s has the value %q", topic, r.Value)
		}
		seen[i]++
	}
	for i, times := range seen {
		if times != 1 {
			t.lostData("%s: %d is there %d times; %d records, want %d", topic, i, times, len(records), n)
		}
	}
}

// numbers writes the numbers from `first` to n-1 to a topic.
func (t *c) numbers(topic string, first, n int) {
	ctx, cancel := limited()
	defer cancel()
	cl := t.kgo(kgo.DefaultProduceTopic(topic))
	defer cl.Close()
	failed := make(chan error, n)
	for i := first; i < n; i++ {
		cl.Produce(ctx, kgo.StringRecord(strconv.Itoa(i)), func(_ *kgo.Record, err error) {
			if err != nil {
				failed <- err
			}
		})
	}
	t.check(cl.Flush(ctx))
	if len(failed) > 0 {
		t.check(<-failed)
	}
}

// pipelineWhileBrokersDie copies 100,000 records with a Java producer that commits the group's
// offsets in its transactions, while one broker after another is killed and started again.
func pipelineWhileBrokersDie(t *c) {
	k := t.cluster()
	defer k.end()
	k.three(t.ours, t.ours, t.ours)
	k.spread("pipeline-in")
	k.spread("pipeline-out")
	k.commit("first", "pipeline-in", 0, 0) // creates __consumer_offsets, which needs all brokers
	const fewest, most = 3, 20             // killed brokers
	early := *count * 9 / 10
	k.numbers("pipeline-in", 0, early)
	p := k.java("Pipeline", "Pipeline", k.addresses(), "pipeline-in", "pipeline-out", fmt.Sprint(*count))
	defer p.kill()
	killed := 0
	for ; killed < most && !p.ended(time.Second); killed++ {
		if killed == fewest { // the program cannot end before
			k.numbers("pipeline-in", early, *count)
		}
		victim := k.servers[killed%3]
		k.check(victim.Kill())
		k.check(victim.Start())
		k.inSync("pipeline-out")
	}
	if !p.ended(waitLimit) {
		k.fatalf("the records are not copied after %d brokers were killed", killed)
	}
	k.log = append(k.log, fmt.Sprintf("%d brokers were killed", killed))
	k.check(p.err)
	k.wantsOnce("pipeline-out", *count)
}

// ended reports whether the program has ended. It waits for the end for the given time.
func (p *program) ended(wait time.Duration) bool {
	select {
	case <-p.done:
		return true
	case <-time.After(wait):
		return false
	}
}

func (k *cluster) addresses() string {
	var all []string
	for _, s := range k.servers {
		all = append(all, s.Addr())
	}
	return strings.Join(all, ",")
}

// untilWritten waits until the end offsets of a topic's partitions add up to at least n.
func (t *c) untilWritten(topic string, n int64) {
	ctx, cancel := limited()
	defer cancel()
	cl := t.kgo()
	defer cl.Close()
	for {
		ends, err := kadm.NewClient(cl).ListCommittedOffsets(ctx, topic)
		t.check(err)
		sum := int64(0)
		ends.Each(func(o kadm.ListedOffset) { sum += max(o.Offset, 0) })
		if sum >= n {
			return
		}
		select {
		case <-ctx.Done():
			t.fatalf("%s has %d offsets, want %d", topic, sum, n)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// streamsExactlyOnce kills a Kafka Streams application in the middle of its work and starts it again.
// The application counts words. For each word, it must write the counts 1, 2, 3 and so on, each
// exactly once.
func streamsExactlyOnce(t *c) {
	const words, each = 50, 400
	t.topic("streams-in", 2)
	t.topic("streams-out", 2)
	cl := t.kgo(kgo.DefaultProduceTopic("streams-in"))
	defer cl.Close()
	write := func() {
		ctx, cancel := limited()
		defer cancel()
		for i := range words * each / 2 {
			cl.Produce(ctx, kgo.StringRecord(fmt.Sprint("word", i%words)), nil)
		}
		t.check(cl.Flush(ctx))
	}
	state, err := os.MkdirTemp("", "gregor-interop-streams-")
	t.check(err)
	defer os.RemoveAll(state)
	start := func() *program { return t.java("Counts", "Counts", t.srv.Addr(), "streams-in", "streams-out", state) }
	p := start()
	defer func() { p.kill() }()
	write()
	t.untilWritten("streams-out", 1000)
	p.kill()
	p = start()
	write()
	t.untilWritten("streams-out", words*each)
	counts, total := map[string]int{}, 0
	for deadline := time.Now().Add(waitLimit); total < words*each && time.Now().Before(deadline); {
		clear(counts)
		total = 0
		for _, r := range t.committed("streams-out") {
			word := string(r.Key)
			if counts[word]++; string(r.Value) != fmt.Sprint(counts[word]) {
				t.lostData("%s: count %s follows %d", word, r.Value, counts[word]-1)
			}
			total++
		}
	}
	if total != words*each || len(counts) != words {
		t.fatalf("%d counts of %d words, want %d of %d", total, len(counts), words*each, words)
	}
}

// transactionsChangeHands runs Apache Kafka and the software under test in turn on one folder. Each
// server must continue with the transactional ids and the open transaction that the previous server
// has left.
func transactionsChangeHands(t *c) {
	k := t.cluster()
	defer k.end()
	n := k.add(k.home.Light(), node.Place{})
	k.srv = n
	k.topic("handed", 2)
	var want []string
	var epochs []int16
	for i, next := range []node.Software{k.ours, k.home.Light(), k.ours} {
		name := fmt.Sprint("turn ", i)
		k.transact("lasting", "handed", kgo.TryCommit, name+" committed")
		k.transact("lasting", "handed", kgo.TryAbort, name+" aborted")
		want = append(want, name+" committed")
		open := k.begin(fmt.Sprint("open-", i), "handed", name+" open")
		epochs = append(epochs, k.describeTransaction("lasting").ProducerEpoch)
		k.stop(n)
		n.Become(next)
		k.check(n.Start())
		k.check(k.finish(open)) // the new server completes the transaction of the previous one
		want = append(want, name+" open")
		if d := k.describeTransaction("lasting"); d.ProducerEpoch != epochs[i] || d.State != "CompleteAbort" {
			k.fatalf("%s: %+v, want epoch %d", n.Name(), d, epochs[i])
		}
	}
	k.wantsValues("handed", want)
}

// coordinatorsOfBothKinds runs transactions in a cluster of gregor and Apache Kafka. Some
// transactional ids have a gregor coordinator, others an Apache coordinator. Each transaction writes
// to partitions on gregor brokers and on Apache brokers.
func coordinatorsOfBothKinds(t *c) {
	k := t.cluster()
	defer k.end()
	k.three(t.ours, t.home.Light(), t.ours)
	k.clean(k.admin("kafka-topics.sh", "--create", "--topic", "shared", "--replica-assignment", "1:2:3,2:3:1,3:1:2"))
	k.inSync("shared")
	var want []string
	coordinators := map[int32]int{}
	for i := range 12 {
		id := fmt.Sprint("shared-", i)
		for turn := range 3 {
			var values []string
			for p := range 3 {
				values = append(values, fmt.Sprint(id, " ", turn, " ", p))
			}
			end := kgo.TryCommit
			if turn == 1 {
				end = kgo.TryAbort
			} else {
				want = append(want, values...)
			}
			k.transact(id, "shared", end, values...)
		}
		coordinators[k.describeTransaction(id).Coordinator]++
	}
	if coordinators[2] == 0 || len(coordinators) < 2 {
		k.fatalf("the coordinators are %v: no transaction was between both kinds", coordinators)
	}
	k.wantsValues("shared", want)
}

func (t *c) wantsValues(topic string, want []string) {
	var got []string
	for _, r := range t.committedAtLeast(topic, len(want)) {
		got = append(got, string(r.Value))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.lostData("committed: %d values %q, want %d values %q", len(got), got, len(want), want)
	}
}

// transact runs one transaction that writes each value to a different partition.
func (t *c) transact(id, topic string, end kgo.TransactionEndTry, values ...string) {
	cl := t.begin(id, topic, values...)
	defer cl.Close()
	ctx, cancel := limited()
	defer cancel()
	t.check(cl.EndTransaction(ctx, end))
}

// begin writes values to the partitions of a topic, in a transaction that stays open.
func (t *c) begin(id, topic string, values ...string) *kgo.Client {
	ctx, cancel := limited()
	defer cancel()
	cl := t.kgo(kgo.TransactionalID(id), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.TransactionTimeout(15*time.Minute))
	t.check(cl.BeginTransaction())
	for _, v := range values {
		t.check(cl.ProduceSync(ctx, kgo.StringRecord(v)).FirstErr())
	}
	return cl
}

// finish commits a transaction and closes its producer.
func (t *c) finish(cl *kgo.Client) error {
	defer cl.Close()
	ctx, cancel := limited()
	defer cancel()
	return cl.EndTransaction(ctx, kgo.TryCommit)
}

func (t *c) describeTransaction(id string) kadm.DescribedTransaction {
	ctx, cancel := limited()
	defer cancel()
	cl := t.kgo()
	defer cl.Close()
	for {
		all, err := kadm.NewClient(cl).DescribeTransactions(ctx, id)
		t.check(err)
		d := all[id]
		loads := kerr.IsRetriable(d.Err)
		if !loads && !strings.HasPrefix(d.State, "Prepare") || ctx.Err() != nil {
			t.check(d.Err)
			return d
		}
		time.Sleep(20 * time.Millisecond)
	}
}
