package main

import (
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// jobsInRollingRestart restarts each broker while the guide's workers run long jobs. Java and Python answer afterwards,
// so their jobs run once. franz-go drops its answer at each change of the leader, and a partition has two such changes.
func jobsInRollingRestart(t *c) {
	k := t.cluster()
	defer k.end()
	shared := &guideCluster{plain: t.plainWorkers()}
	k.more = map[string]string{"group.share.min.heartbeat.interval.ms": "1000", "group.share.heartbeat.interval.ms": "1000"}
	k.three(k.ours, k.ours, k.ours)
	shared.brokers = k.addresses()
	var runs []*guideRun
	for language, times := range map[string]int{"java": 1, "python": 1, "go": 2} {
		r := &guideRun{cluster: k, guideCluster: shared, language: language, queue: language,
			dir: filepath.Join(t.srv.Dir(), language), want: map[string]int{}}
		if language == "go" {
			r.spareRuns = 1 // if the interim leader has led for a whole lock, and so has delivered the job
		}
		defer r.kill()
		r.check(os.Mkdir(r.dir, 0o755))
		r.create("--job-timeout 2h")
		// Whether a client asks for Metadata while its broker is down depends on the timing, so one job proves little.
		n := map[string]int{"java": 2, "python": 9, "go": 1}[language]
		kinds := map[int]string{}
		for i := range n {
			kinds[i] = "long"
		}
		jobs := r.jobs(n, n, kinds)
		// Java goes on fetching if a job arrives just as a poll begins, and then drops its answer as franz-go does. That is
		// likely for the first response of a new JVM on busy cores, so the workers get their jobs later.
		r.hire(n + 1)
		r.awaitMembers()
		time.Sleep(3 * time.Second) // no request shows when each worker has had a response
		r.send(jobs)
		for _, job := range jobs {
			r.want[string(job.Value)] = times
			r.awaitStart(job)
		}
		runs = append(runs, r)
	}
	for _, s := range k.servers {
		k.stop(s)
		time.Sleep(2 * time.Second) // the clients see that the broker is absent
		k.start(s)
		k.mustRun("cluster wait")
	}
	k.awaitPreferredLeaders()
	time.Sleep(8 * time.Second) // no request shows when a client knows the leaders
	for _, r := range runs {
		r.openGate()
		r.finish()
	}
}

func (k *cluster) awaitPreferredLeaders() {
	cl := k.kgo()
	defer cl.Close()
	k.await("the preferred leaders", func() bool {
		ctx, cancel := limited()
		defer cancel()
		topics, err := kadm.NewClient(cl).ListTopics(ctx)
		preferred := err == nil
		topics.EachPartition(func(p kadm.PartitionDetail) { preferred = preferred && p.Leader == p.Replicas[0] })
		return preferred
	})
}
