package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// jobLock is the lock duration of the workers' group.
const jobLock = 2 * time.Second

// queueWorker is a worker of docs/guide/queues.md, which is started again whenever it ends.
type queueWorker struct {
	log *os.File // standard error of all its processes

	process atomic.Pointer[os.Process]
	jobs    atomic.Int64 // jobs that it has begun
	// strike is a signal that the worker gets when it begins its next job, or 0. It then has locked records.
	strike atomic.Int32
}

// supervise runs a command again and again until the context ends.
func (w *queueWorker) supervise(ctx context.Context, command []string) {
	for ctx.Err() == nil {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Stderr = w.log
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			fmt.Fprintln(w.log, err)
			return
		}
		w.process.Store(cmd.Process)
		for lines := bufio.NewScanner(out); lines.Scan(); w.jobs.Add(1) {
			if signal := w.strike.Load(); signal != 0 && cmd.Process.Signal(syscall.Signal(signal)) == nil {
				w.strike.Store(0)
			}
		}
		fmt.Fprintln(w.log, "ended:", cmd.Wait())
		time.Sleep(100 * time.Millisecond)
	}
}

// jobRun is a cluster with the topics jobs and results, and eight workers.
type jobRun struct {
	*cluster
	ctx     context.Context
	cl      *kgo.Client
	written int                       // the jobs are the numbers from 0 to written-1
	workers map[string][]*queueWorker // by language
}

// exactlyOnce sends at least the given number of jobs through the workers. In each round, one worker of each language
// is paused for longer than its locks last, another one is killed, and a broker is killed.
func exactlyOnce(t *c, jobs, rounds int) {
	k := t.cluster()
	defer k.end()
	k.more = map[string]string{"group.share.min.record.lock.duration.ms": "1000", "group.share.max.delivery.count.limit": "25",
		"group.share.min.heartbeat.interval.ms": "500", "group.share.heartbeat.interval.ms": "500",
		"group.share.min.session.timeout.ms": "10000", "group.share.session.timeout.ms": "10000",
		"transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2"}
	k.three(k.ours, k.ours, k.ours)
	k.mustRun("topic create jobs results --partitions 3")
	k.mustRun(fmt.Sprintf("share create workers jobs --exactly-once --lock-duration %v --delivery-limit 25 --retry-delay 0", jobLock))
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	r := &jobRun{cluster: k, ctx: ctx, cl: k.kgo(kgo.DefaultProduceTopic("jobs"), kgo.MetadataMinAge(100*time.Millisecond)), workers: map[string][]*queueWorker{}}
	defer r.cl.Close()
	stop := r.startWorkers()
	defer stop()
	for round := range rounds {
		r.strike(round, jobs*(2*round+1)/(2*rounds+1), jobs*(2*round+2)/(2*rounds+1))
	}
	r.writeUpTo(jobs)
	r.await("the lag to reach 0", func() bool {
		time.Sleep(200 * time.Millisecond)
		out, err := exec.Command(k.gregor(), "share", "list", "-o", "json", "-b", k.srv.Addr()).Output()
		return err == nil && strings.Contains(string(out), `"lag":0,"partitions"`)
	})
	// Workers that are still behind would write their duplicates now.
	r.await("all transactions to end", func() bool {
		time.Sleep(200 * time.Millisecond)
		out, err := exec.Command(k.gregor(), "txn", "list", "-b", k.srv.Addr()).Output()
		return err == nil && !strings.Contains(string(out), "Ongoing") && !strings.Contains(string(out), "Prepare")
	})
	stop()
	r.report(r.checkResults())
}

// startWorkers returns a function that ends the workers. It may be called twice.
func (r *jobRun) startWorkers() (stop func()) {
	commands := r.exactlyOnceWorkers()
	for i, language := range []string{"java", "java", "python", "python", "python", "go", "go", "go"} {
		log, err := os.Create(filepath.Join(r.srv.Dir(), fmt.Sprintf("%s-%d.log", language, i)))
		r.check(err)
		r.workers[language] = append(r.workers[language], &queueWorker{log: log})
	}
	brokers := r.servers[0].Addr() + "," + r.servers[1].Addr() + "," + r.servers[2].Addr()
	ctx, cancel := context.WithCancel(r.ctx)
	var running sync.WaitGroup
	for language, list := range r.workers {
		for i, w := range list {
			running.Go(func() {
				defer w.log.Close()
				w.supervise(ctx, slices.Concat(commands[language], []string{brokers, fmt.Sprint(language, i)}))
			})
		}
	}
	return func() { cancel(); running.Wait() }
}

// writeUpTo writes jobs until there are n, in batches of about 100.
func (r *jobRun) writeUpTo(n int) {
	for r.written < n {
		var list []*kgo.Record
		for ; r.written < n && len(list) < 300; r.written++ {
			list = append(list, kgo.KeyStringRecord(fmt.Sprint(r.written), fmt.Sprint(r.written)))
		}
		r.check(r.cl.ProduceSync(r.ctx, list...).FirstErr())
	}
}

// awaitWithJobs waits for something that a worker does only when it gets a job.
func (r *jobRun) awaitWithJobs(what string, yes func() bool) {
	r.await(what, func() bool {
		if yes() {
			return true
		}
		r.writeUpTo(r.written + 15)
		time.Sleep(100 * time.Millisecond)
		return false
	})
}

// strike is one round of faults. There are `before` jobs when the workers are struck, and `after` when the broker is.
func (r *jobRun) strike(round, before, after int) {
	var all, paused []*queueWorker
	for _, list := range r.workers {
		all = append(all, list...)
	}
	r.awaitWithJobs("every worker to get a job", func() bool {
		return !slices.ContainsFunc(all, func(w *queueWorker) bool { return w.jobs.Load() == 0 })
	})
	for _, list := range r.workers {
		paused = append(paused, list[round%len(list)])
		list[round%len(list)].strike.Store(int32(node.PauseSignal))
		list[(round+1)%len(list)].strike.Store(int32(syscall.SIGKILL))
	}
	r.writeUpTo(before)
	for _, w := range all {
		r.awaitWithJobs("the worker of "+w.log.Name()+" to get a job", func() bool { return w.strike.Load() == 0 })
	}
	time.Sleep(jobLock + time.Second) // the locks expire, and other workers process the records
	for _, w := range paused {
		_ = w.process.Load().Signal(node.ResumeSignal) // fails if the worker was ending when it was paused
	}
	r.writeUpTo(after)
	broker := r.servers[round%len(r.servers)]
	r.check(broker.Kill())
	time.Sleep(time.Second)
	r.check(broker.Start())
	r.inSync("jobs")
	r.inSync("results")
}

// checkResults checks that each job has one committed result, and returns the number of results by language.
func (r *jobRun) checkResults() map[string]int {
	times, byLanguage := map[string]int{}, map[string]int{}
	results := r.committedAtLeast("results", r.written)
	for _, result := range results {
		job, language, _ := strings.Cut(string(result.Value), " ")
		times[job]++
		byLanguage[language]++
	}
	for job := range r.written {
		if n := times[fmt.Sprint(job)]; n != 1 || len(results) != r.written && job == r.written-1 {
			r.lostData("job %d has %d results; there are %d results of %d jobs", job, n, len(results), r.written)
		}
	}
	return byLanguage
}

// report prints what the workers have done. It fails if the run shows nothing: no claim was refused, or a language
// has committed no result.
func (r *jobRun) report(results map[string]int) {
	line, refusedInAll := fmt.Sprintf("    %d jobs", r.written), 0
	for _, language := range []string{"java", "python", "go"} {
		begun, refused, ended := int64(0), 0, 0
		for _, w := range r.workers[language] {
			text, err := os.ReadFile(w.log.Name())
			r.check(err)
			for line := range strings.Lines(string(text)) {
				if strings.Contains(line, "aborting:") && (strings.Contains(line, "CommitFailedException") || strings.Contains(line, "ILLEGAL_GENERATION")) {
					refused++
				}
			}
			begun, ended = begun+w.jobs.Load(), ended+strings.Count(string(text), "ended:")-1
		}
		line, refusedInAll = line+fmt.Sprintf("; %s: %d begun, %d committed, %d claims refused, %d restarts", language, begun, results[language], refused, ended), refusedInAll+refused
	}
	if fmt.Println(line); refusedInAll == 0 || len(results) != len(r.workers) {
		r.fatalf("no claim was refused, or a language has committed nothing")
	}
}
