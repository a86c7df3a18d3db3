//go:build synctests

package integration

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

// startRestartable starts three nodes whose leaderships return after a restart.
func startRestartable(t *testing.T, partitions int, flags string) *orderCluster {
	c := startOrder(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "jobs", Partitions: partitions}},
		Properties: map[string]string{"auto.leader.rebalance.enable": "true"}})
	c.allowHours()
	c.share("create workers jobs " + flags)
	return c
}

// The jobs take longer than the controller waits before it elects a preferred replica.
func TestQueueRollingRestartRepeatsNoJob(t *testing.T) {
	for _, flags := range []string{"--order none", "--order key", "--job-timeout 1h"} {
		t.Run(flags, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startRestartable(t, 3, flags)
				c.Client = c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
				const perPartition = 60
				for p := range int32(3) {
					c.produceTo(p, perPartition, func(i int) string { return fmt.Sprint(p, "/", i) })
				}
				var begun sync.Map
				var working sync.WaitGroup
				for range 3 {
					worker := c.worker(kgo.ShareMaxRecords(1))
					next := func() (jobs []*kgo.Record) {
						for end := time.Now().Add(45 * time.Second); len(jobs) == 0 && time.Now().Before(end); {
							jobs = c.pollFor(worker, time.Until(end))
						}
						return jobs
					}
					working.Go(func() {
						for jobs := next(); len(jobs) > 0; jobs = next() {
							for _, job := range jobs {
								if _, again := begun.LoadOrStore(string(job.Value), true); again {
									t.Errorf("job %s runs again", job.Value)
								}
								time.Sleep(3 * time.Second)
								job.Ack(kgo.AckAccept)
							}
						}
					})
				}
				time.Sleep(10 * time.Second)
				for p := range int32(3) {
					id := c.LeaderOf("jobs", p)
					c.Stop(id)
					time.Sleep(10 * time.Second)
					c.Restart(id)
					c.Must(c.WaitInSync(c.Ctx))
					c.Until("the preferred leader", func() bool { return c.LeaderOf("jobs", p) == id })
				}
				working.Wait()
				n := 0
				for range begun.Range {
					n++
				}
				if n != 3*perPartition {
					t.Errorf("%d jobs have run, want %d", n, 3*perPartition)
				}
			})
		})
	}
}

func TestQueueHungWorkerDelaysARestartOnlyBriefly(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRestartable(t, 1, "--lock-duration 1m")
		c.Client = c.client(kgo.ConnIdleTimeout(10 * time.Minute))
		c.produce("a")
		first := c.LeaderOf("jobs", 0)
		stop := func() { c.Stop(first) }
		start := func() {
			c.Restart(first)
			c.Until("the preferred leader", func() bool { return c.LeaderOf("jobs", 0) == first })
		}
		for i, step := range []func(){stop, start} {
			c.poll(fmt.Sprint("x", i), 0)
			began := time.Now()
			step()
			if took := time.Since(began); took < 25*time.Second || took > 35*time.Second {
				t.Errorf("election %d has waited for %v, want little more than 25 s", i, took)
			}
		}
	})
}

// The interim leader loads the partition only when the election of the preferred replica is due.
func TestQueueBeginsNoJobJustBeforeItsLeaderReturns(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRestartable(t, 1, "")
		c.produce("a")
		first := c.LeaderOf("jobs", 0)
		c.Stop(first)
		c.Restart(first)
		c.Must(c.WaitInSync(c.Ctx))
		c.poll("x", 0)
		if leader := c.LeaderOf("jobs", 0); leader != first {
			t.Errorf("broker %d has delivered the job, want %d", leader, first)
		}
	})
}

func TestQueueLongJobsWaitOneMinuteForAStoppedBroker(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRestartable(t, 1, "--job-timeout 1h")
		c.produce("a")
		c.Stop(c.LeaderOf("jobs", 0))
		c.nothingFor("x", 50*time.Second)
		c.poll("x", 0)
	})
}

// A broker that has delivered long jobs during the restart of the preferred leader keeps the partition, unless as many
// jobs wait for the returning broker.
func TestQueueInterimLeaderStaysWhileItsLongJobRuns(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRestartable(t, 1, "--job-timeout 1h")
		first := c.LeaderOf("jobs", 0)
		c.Kill(first)
		c.produce("a")
		worker := c.worker()
		long := c.pollFor(worker, time.Minute)
		c.Restart(first)
		time.Sleep(90 * time.Second)
		if len(long) != 1 || c.LeaderOf("jobs", 0) == first {
			t.Fatalf("the worker has %d jobs, and broker %d leads; want one job, and the interim leader", len(long), c.LeaderOf("jobs", 0))
		}
		long[0].Ack(kgo.AckAccept)
		c.Must(worker.FlushAcks(c.Ctx))
		c.Until("the preferred leader", func() bool { return c.LeaderOf("jobs", 0) == first })
		if again := c.pollFor(worker, time.Minute); len(again) > 0 {
			t.Error("the job runs again")
		}
	})
}

func TestQueueLongJobKeepsItsBrokerKnownToItsWorker(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRestartable(t, 1, "--job-timeout 1h")
		librdkafka := func(id string) *kgo.Client {
			return c.client(kgo.SoftwareNameAndVersion("librdkafka", "2.16.0"), kgo.ClientID(id))
		}
		die := c.live("x")
		c.Client = librdkafka("worker")
		c.produce("a")
		c.poll("x", 0)
		origin := c.LeaderOf("jobs", 0)
		out, err := c.CommandAt(origin, cli.ClusterCommand(), "wait", "-o", "json")
		if want := fmt.Sprintf("broker %d has 1 running long job", origin); err != nil || !strings.Contains(out, want) {
			t.Errorf("cluster wait: %v, want %q in %s", err, want, out)
		}
		wantBrokers := func(client string, want int) {
			t.Helper()
			ctx, cancel := context.WithTimeout(c.Ctx, time.Minute)
			defer cancel()
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, librdkafka(client))
			c.Must(err)
			if len(resp.Brokers) != want {
				t.Errorf("%s sees %d brokers, want %d", client, len(resp.Brokers), want)
			}
		}
		c.Stop(origin)
		time.Sleep(30 * time.Second)
		wantBrokers("worker", 3)
		wantBrokers("other", 2)
		die()
		time.Sleep(90 * time.Second)
		wantBrokers("worker", 2)
	})
}

// startJobs runs one job of each partition on a worker of its own.
func (c *orderCluster) startJobs(partitions ...int32) (finish func(partition int32)) {
	c.Client = c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	workers, jobs := map[int32]*kgo.Client{}, map[int32]*kgo.Record{}
	for _, p := range partitions {
		workers[p] = c.worker()
		c.produceTo(p, 1, always("job"))
		c.Until("a job", func() bool {
			for _, job := range c.pollFor(workers[p], time.Second) {
				jobs[p] = job
			}
			return jobs[p] != nil
		})
	}
	return func(p int32) {
		jobs[p].Ack(kgo.AckAccept)
		c.Must(workers[p].FlushAcks(c.Ctx))
		workers[p].Close()
	}
}

func (c *orderCluster) partitionsLedBy(id, partitions int) (led []int32) {
	for p := range int32(partitions) {
		if c.LeaderOf("jobs", p) == id {
			led = append(led, p)
		}
	}
	return led
}

func (c *orderCluster) wantNoJobAgain() {
	if again := c.pollFor(c.worker(), 3*time.Minute); len(again) > 0 {
		c.T.Errorf("the job of partition %d runs again", again[0].Partition)
	}
}

// One of the three nodes is the active controller, and each has some of the coordinators.
func TestQueueStopHandsOverEachPartitionWithoutJobs(t *testing.T) {
	for id := int32(1); id <= 3; id++ {
		t.Run(fmt.Sprint("node ", id), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startRestartable(t, 9, "--job-timeout 1h")
				other := id%3 + 1
				c.CreateTopic("orders", map[string]string{"min.insync.replicas": "1"},
					[]int32{id, other}, []int32{other, id})
				c.CreateTopic("needed", map[string]string{"min.insync.replicas": "2"}, []int32{id, other})
				c.CreateTopic("single", nil, []int32{id})
				led := c.partitionsLedBy(int(id), 9)[:2]
				finish := c.startJobs(led...)
				time.Sleep(time.Minute) // the wait must not count from the start of the jobs
				var stop sync.WaitGroup
				defer stop.Wait()
				stop.Go(func() { c.Stop(int(id)) })

				time.Sleep(3 * time.Second)
				c.CreateTopic("new", nil, []int32{id, other})
				_, err := c.Admin.CreateTopic(c.Ctx, 1, 3, nil, "on-all-brokers")
				c.Must(err)
				time.Sleep(3 * time.Second)
				got, err := c.Admin.ListTopics(c.Ctx, "orders", "needed", "single", "new")
				c.Must(err)
				got.EachPartition(func(p kadm.PartitionDetail) {
					wrongLeader := (p.Leader == id) != (p.Topic == "single")
					wrongISR := p.Topic != "new" && slices.Contains(p.ISR, id) == (p.Topic == "orders")
					if wrongLeader || wrongISR {
						t.Errorf("while jobs run: %+v", p)
					}
				})
				for i, p := range led {
					if got := c.partitionsLedBy(int(id), 9); !slices.Equal(got, led[i:]) {
						t.Errorf("the broker leads %v, want %v", got, led[i:])
					}
					finish(p)
					time.Sleep(time.Second)
				}
				stop.Wait()
				if want := fmt.Sprint("workers on jobs-", led[0]); !strings.Contains(c.LogText(), want) {
					t.Errorf("the log lacks %q", want)
				}
				c.wantNoJobAgain()
			})
		})
	}
}

// The second stop changes the ISR of the partition with the job, and takes a replica of the coordinator's log.
func TestQueueStopKeepsItsJobWhileAnotherBrokerStops(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3, Controllers: 1}, orderSetting, "key")
		id := c.LeaderOf("jobs", 0)
		finish := c.startJobs(0)
		var stop sync.WaitGroup
		defer stop.Wait()
		stop.Go(func() { c.Stop(id) })
		time.Sleep(time.Second)
		c.Stop(id%3 + 1)
		time.Sleep(5 * time.Second)
		if leader := c.LeaderOf("jobs", 0); leader != id {
			t.Errorf("broker %d leads, want %d", leader, id)
		}
		finish(0)
		stop.Wait()
		c.Restart(id, id%3+1)
		c.wantNoJobAgain()
	})
}

func TestQueueStopDoesNotWaitForAJobOfHours(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRestartable(t, 1, "--job-timeout 3h")
		c.startJobs(0)
		time.Sleep(6 * time.Minute)
		began := time.Now()
		c.Stop(c.LeaderOf("jobs", 0))
		if took := time.Since(began); took >= 10*time.Second {
			t.Errorf("the stop took %v, so docker stop would have killed the node", took)
		}
	})
}
