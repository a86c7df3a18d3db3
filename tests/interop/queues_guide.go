package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// guideIdleLimit is connections.max.idle.ms of the brokers that run the guide's examples.
const guideIdleLimit = 6 * time.Second

// guideCluster is three nodes, and what the examples of all languages share on them.
type guideCluster struct {
	brokers     string
	plain, once map[string][]string // the command lines of the workers, by language
	onceInUse   sync.Mutex          // the workers with transactions all use the same topics and group
}

// guideRun is one example in one language. Its topic and its group have the same name.
//
// A worker prints "KEY VALUE TIME_MS" when it begins a job. The end of the value says what the job does: "once" fails
// in its first delivery, "fatal" ends the worker,
// "bad" fails until the gate is open, and "long" lasts until then. The gate is the file "open" in the worker's folder.
type guideRun struct {
	*cluster
	*guideCluster
	language, queue, dir string
	workers              []*exec.Cmd
	want                 map[string]int // how often each job must run, by its value
	spareRuns            int            // how many more runs each job may have
}

// jobStart is a line that a worker has printed.
type jobStart struct {
	key, value string
	ms         int64
}

// guideExamples runs each example of docs/guide/queues.md in each language. The languages run at the same time.
func guideExamples(t *c) {
	k := t.cluster()
	defer k.end()
	shared := &guideCluster{once: t.exactlyOnceWorkers(), plain: t.plainWorkers()}
	k.more = map[string]string{
		"connections.max.idle.ms":                 fmt.Sprint(guideIdleLimit.Milliseconds()),
		"group.share.min.record.lock.duration.ms": "1000", "group.share.max.record.lock.duration.ms": "3600000",
		"group.share.min.heartbeat.interval.ms": "1000", "group.share.heartbeat.interval.ms": "1000",
		"group.share.min.session.timeout.ms": "10000", "group.share.session.timeout.ms": "10000",
		"transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2",
	}
	k.three(k.ours, k.ours, k.ours)
	shared.brokers = k.addresses()
	k.mustRun("topic create jobs results --partitions 6")
	k.mustRun("share create workers jobs --exactly-once --lock-duration 1h --retry-delay 0") // a lock that is left behind fails the test
	failures := make(chan *c, len(shared.plain)*len(queueExamples))
	var languages sync.WaitGroup
	for language := range shared.plain {
		languages.Go(func() {
			for _, example := range queueExamples {
				own := &c{suite: t.suite, srv: t.srv, name: example.name + "-" + language}
				r := &guideRun{cluster: own.cluster(), guideCluster: shared, language: language, queue: own.name,
					dir: filepath.Join(t.srv.Dir(), own.name), want: map[string]int{}}
				if !r.try(example) {
					failures <- own
				}
			}
		})
	}
	languages.Wait()
	close(failures)
	var names []string
	for own := range failures {
		names = append(names, own.name)
		t.log = append(t.log, own.log...)
		t.lost = t.lost || own.lost
	}
	if len(names) > 0 {
		t.fatalf("these examples have failed: %s", strings.Join(names, ", "))
	}
}

// try runs an example, prints its result, and leaves no worker running.
func (r *guideRun) try(example queueExample) bool {
	began := time.Now()
	ok := r.passes(func() {
		r.check(os.Mkdir(r.dir, 0o755))
		example.run(r)
	})
	r.kill()
	outcome := passed
	if !ok {
		outcome = failed
		r.log = append(r.log, clip(r.output("stderr")))
	}
	fmt.Printf("    %s: %s (%.2fs)\n", outcome, r.name, time.Since(began).Seconds())
	return ok
}

// create creates the topic and the group. A failed job returns at once, unless the flags have another delay.
func (r *guideRun) create(flags string) {
	r.mustRun("topic create " + r.queue + " --partitions 6")
	r.mustRun(fmt.Sprintf("share create %s %s --retry-delay 0 %s", r.queue, r.queue, flags))
}

// jobs returns n jobs whose values begin with their numbers. The keys take turns. `kinds` has the ends of some values.
func (r *guideRun) jobs(n, keys int, kinds map[int]string) (list []*kgo.Record) {
	for i := range n {
		value := fmt.Sprintf("%d:%s:%s", i, r.language, kinds[i])
		list = append(list, kgo.KeyStringRecord(fmt.Sprint("k", i%keys), value))
		r.want[value] = 1
		if kinds[i] == "once" {
			r.want[value] = 2
		}
	}
	return list
}

func (r *guideRun) send(jobs []*kgo.Record) {
	ctx, cancel := limited()
	defer cancel()
	cl := r.kgo(kgo.DefaultProduceTopic(r.queue))
	defer cl.Close()
	r.check(cl.ProduceSync(ctx, jobs...).FirstErr())
}

// hire starts workers without transactions.
func (r *guideRun) hire(n int) {
	for range n {
		r.launch(r.plain[r.language], r.queue, r.queue)
	}
}

// launch starts a worker. All workers append to one file before they answer, so it has the order in which jobs began.
func (r *guideRun) launch(command []string, arguments ...string) {
	var files []*os.File
	for _, name := range []string{"stdout", "stderr"} {
		f, err := os.OpenFile(filepath.Join(r.dir, name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		r.check(err)
		defer f.Close()
		files = append(files, f)
	}
	cmd := exec.Command(command[0], slices.Concat(command[1:], []string{r.brokers}, arguments)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = r.dir, files[0], files[1]
	r.check(cmd.Start())
	r.workers = append(r.workers, cmd)
}

// output returns the complete lines that the workers have written.
func (r *guideRun) output(name string) string {
	data, _ := os.ReadFile(filepath.Join(r.dir, name)) // it is missing before the first worker
	text := string(data)
	return text[:strings.LastIndex(text, "\n")+1]
}

func (r *guideRun) starts() (list []jobStart) {
	for line := range strings.Lines(r.output("stdout")) {
		var s jobStart
		_, err := fmt.Sscan(line, &s.key, &s.value, &s.ms)
		r.check(err)
		list = append(list, s)
	}
	return list
}

func (r *guideRun) openGate() { r.check(os.WriteFile(filepath.Join(r.dir, "open"), nil, 0o600)) }

func (r *guideRun) awaitStart(job *kgo.Record) {
	r.await("job "+string(job.Value)+" to begin", func() bool {
		return strings.Contains(r.output("stdout"), " "+string(job.Value)+" ")
	})
}

// awaitAllStarts waits until the workers have begun as many jobs as they must.
func (r *guideRun) awaitAllStarts() {
	n := 0
	for _, times := range r.want {
		n += times
	}
	r.await(fmt.Sprint(n, " jobs to begin"), func() bool { return strings.Count(r.output("stdout"), "\n") >= n })
}

func (r *guideRun) awaitNoLag(group string) {
	r.soon(func() { r.wants(r.mustRun("share describe "+group+" -o json"), `"lag":0,"partitions"`) })
}

// awaitMembers waits until each worker is in the group. One that still starts does not handle SIGTERM yet.
func (r *guideRun) awaitMembers() {
	r.soon(func() {
		if n := strings.Count(r.mustRun("share describe "+r.queue+" -o json"), `"client":`); n < len(r.workers) {
			r.fatalf("the group has %d members, want %d", n, len(r.workers))
		}
	})
}

func (r *guideRun) terminate() {
	for _, w := range r.workers {
		r.check(w.Process.Signal(syscall.SIGTERM))
	}
}

// awaitExits fails unless each worker exits with 0.
func (r *guideRun) awaitExits() {
	for _, w := range r.workers {
		limit := time.AfterFunc(waitLimit, func() { _ = w.Process.Kill() }) // Wait reports it
		err := w.Wait()
		limit.Stop()
		if err != nil {
			r.fatalf("a worker has got SIGTERM: %v", err)
		}
	}
	r.workers = nil
}

func (r *guideRun) kill() {
	for _, w := range r.workers {
		_ = w.Process.Kill() // it may have ended
		_ = w.Wait()
	}
	r.workers = nil
}

// finish waits for the end of all jobs, stops the workers, and checks how often each job has run.
func (r *guideRun) finish() []jobStart {
	r.awaitAllStarts()
	r.awaitNoLag(r.queue)
	r.awaitMembers()
	r.terminate()
	r.awaitExits()
	starts, times := r.starts(), map[string]int{}
	for _, s := range starts {
		times[s.value]++
	}
	r.wantTimes("runs", times)
	return starts
}

func (r *guideRun) wantTimes(what string, times map[string]int) {
	for _, value := range slices.Concat(slices.Sorted(maps.Keys(r.want)), slices.Collect(maps.Keys(times))) {
		if more := times[value] - r.want[value]; more < 0 || more > r.spareRuns {
			r.lostData("%s: job %s has %d %s, want %d", r.name, value, times[value], what, r.want[value])
		}
	}
}
