//go:build synctests

package integration

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/user"
)

// jobRuns has workers that accept each job, and fails the test if a job runs twice.
type jobRuns struct {
	c       *orderCluster
	begun   sync.Map
	count   atomic.Int64
	working sync.WaitGroup
}

// start runs a worker until it has got no job for longer than a lock lasts.
func (r *jobRuns) start(worker *kgo.Client, jobTime func(*kgo.Record) time.Duration) {
	r.working.Go(func() {
		for end := time.Now().Add(time.Minute); time.Now().Before(end); {
			ctx, cancel := context.WithDeadline(r.c.Ctx, end)
			jobs := worker.PollFetches(ctx).Records()
			cancel()
			for _, job := range jobs {
				name := fmt.Sprint(job.Partition, "/", job.Offset)
				if _, again := r.begun.LoadOrStore(name, true); again {
					r.c.T.Errorf("job %s runs again", name)
				}
				r.count.Add(1)
				time.Sleep(jobTime(job))
				job.Ack(kgo.AckAccept)
				end = time.Now().Add(time.Minute)
			}
		}
	})
}

func noTime(*kgo.Record) time.Duration { return 0 }

func (r *jobRuns) wait(want int64) {
	r.working.Wait()
	if got := r.count.Load(); got != want {
		r.c.T.Errorf("%d jobs have run, want %d", got, want)
	}
}

func startWorkersWithPassword(t *testing.T, jobs int) *jobRuns {
	o := rig.Options{Topics: []rig.Topic{{Name: "jobs", Partitions: 1}},
		Users: []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "ann", Password: "secret", Super: true}}}
	c := newOrderCluster(rig.Start(t, o, kgo.SASL(rig.Scram256("admin", "secret"))), "gregor.share.queue", "true")
	c.allowHours()
	c.produceTo(0, jobs, always("job"))
	c.ClientOptions = nil
	runs := &jobRuns{c: c}
	for range 3 {
		seldom := kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Second }) // each login salts the password
		worker := c.worker(kgo.SASL(rig.Scram256("ann", "secret")), kgo.ShareMaxRecords(2), seldom)
		runs.start(worker, func(*kgo.Record) time.Duration { return 3 * time.Second })
	}
	time.Sleep(10 * time.Second)
	return runs
}

// A node cannot tell a new salt from a new password, so it closes the connections.
func TestQueueRepeatsNoJobWhenAPasswordGetsANewSalt(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		runs := startWorkersWithPassword(t, 60)
		alterUser(t, runs.c.Admin, "ann", "secret")
		runs.wait(60)
		if !strings.Contains(runs.c.LogText(), "credential-revoked") {
			t.Error("no connection was closed")
		}
	})
}

func TestQueueGivesNoJobToAWorkerWithAReplacedPassword(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		runs := startWorkersWithPassword(t, 60)
		alterUser(t, runs.c.Admin, "ann", "new")
		time.Sleep(conn.RevocationGrace + time.Second)
		const fetchedInAdvance = 3 * 4
		most := runs.count.Load() + fetchedInAdvance
		runs.working.Wait()
		if got := runs.count.Load(); got > most {
			t.Errorf("%d jobs have run, want at most %d", got, most)
		}
		runs.start(runs.c.worker(kgo.SASL(rig.Scram256("ann", "new"))), noTime)
		runs.wait(60)
	})
}

func TestUnchangedPasswordKeepsItsConnections(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		runs := startWorkersWithPassword(t, 60)
		for _, password := range []string{"secret", "new"} {
			change := user.PasswordChange{Mechanisms: []string{sasl.ScramSHA256}}
			_, err := change.Run(runs.c.Ctx, runs.c.Client, "ann", password)
			rig.Must(t, err)
			time.Sleep(revocationTime)
			if isClosed := strings.Contains(runs.c.LogText(), "credential-revoked"); isClosed != (password == "new") {
				t.Errorf("password %s: closed=%v", password, isClosed)
			}
		}
		runs.working.Wait()
	})
}

// Each broker leads two partitions. The seed chooses the duration of each job, and the moment of each stop.
// A worker holds up to two jobs of each broker, which together must end within sharegroup.MaxDrainMs.
func TestQueueRepeatsNoJobWheneverABrokerStops(t *testing.T) {
	for _, longest := range []time.Duration{200 * time.Millisecond, 3 * time.Second} {
		t.Run(longest.String(), func(t *testing.T) {
			seed := rand.Uint64()
			t.Log("seed", seed)
			rig.Run(t, func(t *testing.T) {
				const partitions, perPartition = 6, 20
				c := startRestartable(t, partitions, "")
				c.Client = c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
				runs := &jobRuns{c: c}
				for range 6 {
					runs.start(c.worker(kgo.ShareMaxRecords(1)), func(job *kgo.Record) time.Duration {
						random := rand.New(rand.NewPCG(seed, uint64(job.Offset*partitions)+uint64(job.Partition)))
						return time.Duration(random.Int64N(int64(longest))) / time.Duration(1+job.Partition/3*8)
					})
				}
				random := rand.New(rand.NewPCG(seed, 1<<40))
				pause := func(most time.Duration) { time.Sleep(time.Duration(random.Int64N(int64(most)))) }
				for id := 1; id <= 3; id++ {
					produce := func() {
						for p := range int32(partitions) {
							c.produceTo(p, perPartition/2, always("job"))
						}
					}
					produce()
					pause(2 * longest)
					c.Stop(id)
					pause(3 * time.Second)
					c.Restart(id)
					produce()
					c.Must(c.WaitInSync(c.Ctx))
					pause(4 * longest)
				}
				runs.wait(3 * partitions * perPartition)
			})
		})
	}
}

// The controller elects the preferred replicas of a topic together, so a drained partition must wait for the others.
func TestQueueBeginsNoJobWhileAnotherPartitionDrains(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRestartable(t, 9, "--lock-duration 1m")
		own := c.partitionsLedBy(1, 9)
		c.Stop(1)
		byLeader := map[int][]int32{}
		var pair []int32
		for _, p := range own {
			leader := c.LeaderOf("jobs", p)
			if byLeader[leader] = append(byLeader[leader], p); len(byLeader[leader]) == 2 {
				pair = byLeader[leader]
			}
		}
		finish := c.startJobs(pair[0])
		c.Restart(1)
		c.Must(c.WaitInSync(c.Ctx))
		runs := &jobRuns{c: c}
		runs.start(c.worker(), func(*kgo.Record) time.Duration { return 20 * time.Second })
		time.Sleep(10 * time.Second)
		c.produceTo(pair[1], 1, always("job"))
		time.Sleep(5 * time.Second)
		finish(pair[0])
		runs.wait(1)
	})
}
