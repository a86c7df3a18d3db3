//go:build synctests

package integration

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/controller/rackloss"
	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

// Random clusters lose each rack in turn, and clients find out what has stopped.
func TestRackVerdictIsTrue(t *testing.T) {
	seed := testseed.Get()
	for i := range testseed.Count(uint64(10)) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				t.Log("RAPID_SEED", seed)
				c, model, down := startRandomRacks(t, rand.New(rand.NewPCG(seed, i)))
				for _, loss := range rackloss.Judge(model).Losses {
					c.compareLoss(model, loss, down)
				}
			})
		})
	}
}

// startRandomRacks returns a cluster, its description, and its nodes that are down. Each topic has one partition.
func startRandomRacks(t *testing.T, r *rand.Rand) (c rackCluster, model rackloss.Cluster, down []int) {
	draw := func(n int) (racks string) {
		for range n {
			racks += string("abc"[r.IntN(3)])
		}
		return racks
	}
	brokers, voters := "ab"+draw(3+r.IntN(3)), draw(3+r.IntN(3))
	c = startInRacks(t, brokers, voters)
	for _, id := range []int{3, 4, c.controller + 1} {
		if r.IntN(3) == 0 {
			down = append(down, id)
		}
	}
	isDown := func(id int32) bool { return slices.Contains(down, int(id)) }
	for i, rack := range brokers {
		model.Brokers = append(model.Brokers, rackloss.Broker{ID: int32(1 + i), Rack: string(rack)})
	}
	for i, rack := range voters {
		id := int32(c.controller + i)
		model.Voters = append(model.Voters, rackloss.Voter{ID: id, Rack: string(rack), IsDown: isDown(id)})
	}
	for i := range 20 {
		p := rackloss.Partition{Topic: fmt.Sprint("t", i), MinInSync: 1 + r.IntN(3)}
		for _, index := range r.Perm(len(brokers))[:1+r.IntN(5)] {
			p.Replicas = append(p.Replicas, int32(1+index))
		}
		p.InSync = slices.DeleteFunc(slices.Clone(p.Replicas), isDown)
		c.CreateTopic(p.Topic, map[string]string{"min.insync.replicas": fmt.Sprint(p.MinInSync)}, p.Replicas)
		model.Partitions = append(model.Partitions, p)
	}
	if down != nil {
		c.Stop(down...)
	}
	return c, model, down
}

func (c rackCluster) compareLoss(model rackloss.Cluster, loss rackloss.Loss, down []int) {
	var killed []int
	kill := func(nodes []int32) {
		for _, id := range nodes {
			if !slices.Contains(down, int(id)) {
				c.Kill(int(id))
				killed = append(killed, int(id))
			}
		}
	}
	before := c.writableTopics(model)
	var predicted []string
	for _, cause := range rackloss.Causes {
		predicted = slices.AppendSeq(predicted, maps.Keys(loss.Stopped[cause].Topics))
		if len(loss.Brokers) > 0 {
			c.awaitAtRisk(loss.Rack, string(cause), loss.Stopped[cause].Partitions)
		}
	}
	kill(loss.Brokers) // the controllers follow later, because no leader is replaced without a quorum
	after := c.writableTopics(model)
	stopped := slices.DeleteFunc(before, func(topic string) bool { return slices.Contains(after, topic) })
	if slices.Sort(predicted); !slices.Equal(stopped, predicted) {
		c.T.Fatalf("without rack %s, %v have stopped instead of %v: %+v", loss.Rack, stopped, predicted, model)
	}
	kill(loss.Voters)
	ctx, cancel := context.WithTimeout(c.Ctx, 10*time.Second)
	defer cancel()
	change := []kadm.AlterConfig{{Name: "retention.ms", Value: new(fmt.Sprint(time.Now().UnixMilli()))}}
	results, err := kadm.NewClient(c.quickClient()).AlterTopicConfigs(ctx, change, "t0")
	if err == nil {
		err = results[0].Err
	}
	if (err != nil) != (loss.Quorum != "") {
		c.T.Fatalf("without rack %s, a change gets %v, but the verdict is %q: %+v", loss.Rack, err, loss.Quorum, model.Voters)
	}
	if killed != nil {
		c.Restart(killed...)
	}
}

func (c rackCluster) quickClient() *kgo.Client {
	return c.NewClient(kgo.DisableIdempotentWrite(), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))
}

// writableTopics returns the topics that accept a record with acks=all, sorted.
func (c rackCluster) writableTopics(model rackloss.Cluster) []string {
	time.Sleep(5 * time.Second) // for the failover
	cl, topics := c.quickClient(), make([]string, len(model.Partitions))
	ctx, cancel := context.WithTimeout(c.Ctx, 3*time.Second)
	defer cancel()
	context.AfterFunc(ctx, cl.Close)
	parallel.For(len(topics), len(topics), func(i int) {
		if topic := model.Partitions[i].Topic; cl.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr() == nil {
			topics[i] = topic
		}
	})
	slices.Sort(topics)
	return slices.DeleteFunc(topics, func(topic string) bool { return topic == "" })
}
