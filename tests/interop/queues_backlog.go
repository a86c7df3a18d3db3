package main

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The jobs of orderedBacklog.
const backlogJobs, backlogKeys, badJob = 100_000, 1000, 4321

// backlogJob returns the value of a job. Its end tells the workers what to do.
func backlogJob(n int) string {
	switch {
	case n == badJob:
		return fmt.Sprint(n, ":bad")
	case n%499 == 0:
		return fmt.Sprint(n, ":once")
	case n%1999 == 0:
		return fmt.Sprint(n, ":slow")
	}
	return fmt.Sprint(n)
}

// orderedBacklog lets the guide's workers process a backlog in large batches during a rolling restart, with the default
// lock duration and delivery limit.
func orderedBacklog(t *c) {
	k := t.cluster()
	defer k.end()
	k.more = map[string]string{"transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2"}
	k.three(k.ours, k.ours, k.ours)
	k.mustRun("topic create jobs --partitions 3")
	k.mustRun("topic create results --partitions 1") // the clients have different partitioners
	k.mustRun("share create workers jobs --order key --exactly-once --retry-delay 0 --dead-letter-topic dlq.jobs")
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	r := &jobRun{cluster: k, ctx: ctx, workers: map[string][]*queueWorker{}, cl: k.kgo(kgo.DefaultProduceTopic("jobs"), kgo.ProducerLinger(time.Second), kgo.MaxBufferedRecords(backlogJobs))}
	defer r.cl.Close()
	for r.written < backlogJobs {
		var list []*kgo.Record
		for ; r.written < backlogJobs && len(list) < 3*10_000; r.written++ {
			list = append(list, kgo.KeyStringRecord(fmt.Sprint(r.written%backlogKeys), backlogJob(r.written)))
		}
		r.check(r.cl.ProduceSync(ctx, list...).FirstErr())
	}
	stop := r.startWorkers()
	defer stop()
	for i, broker := range r.servers {
		r.awaitLag(backlogJobs * (3 - i) / 4)
		r.stop(broker)
		r.check(broker.Start())
		r.inSync("jobs")
		r.inSync("results")
	}
	r.awaitLag(0)
	stop()
	r.checkBacklog()
}

// maxStandstill is longer than a transaction's timeout and a lock together.
const maxStandstill = 150 * time.Second

// awaitLag waits until the group's lag is at most n. It fails with the unfinished jobs if the lag stops changing.
func (r *jobRun) awaitLag(n int) {
	began := time.Now()
	defer func() { fmt.Printf("    waited %v for a lag of %d\n", time.Since(began).Round(time.Second), n) }()
	for lag, before, changed := -1, -1, began; lag < 0 || lag > n; time.Sleep(time.Second) {
		if lag != before {
			before, changed = lag, time.Now()
		} else if time.Since(changed) > maxStandstill {
			r.fatalf("the lag stays at %d\n%s%s", lag, r.mustRun("share jobs workers"), r.mustRun("txn list"))
		}
		r.check(r.ctx.Err())
		if out, err := exec.Command(r.gregor(), "share", "list", "-b", r.srv.Addr()).Output(); err == nil {
			words := strings.Fields(string(out))
			_, _ = fmt.Sscan(words[len(words)-1], &lag) // an unknown lag is a dash
		}
	}
}

// checkBacklog checks that each good job has one result, in the order of its key, and that only the bad one is a dead letter.
func (r *jobRun) checkBacklog() {
	for _, letter := range r.committedAtLeast("dlq.jobs", 1) {
		if string(letter.Value) != backlogJob(badJob) {
			r.lostData("job %s is a dead letter", letter.Value)
		}
	}
	due, byLanguage := map[string]int{}, map[string]int{}
	for key := range backlogKeys {
		due[fmt.Sprint(key)] = key
	}
	for _, result := range r.committedAtLeast("results", backlogJobs-1) {
		key := string(result.Key)
		if due[key] == badJob {
			due[key] += backlogKeys
		}
		job, language, _ := strings.Cut(string(result.Value), " ")
		if job != backlogJob(due[key]) {
			r.lostData("key %s has a result of job %s, but %d is due", key, job, due[key])
		}
		due[key] += backlogKeys
		byLanguage[language]++
	}
	if fmt.Println("    results:", byLanguage); len(byLanguage) != len(r.workers) {
		r.fatalf("a language has committed nothing")
	}
}
