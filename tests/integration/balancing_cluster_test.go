package integration

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

const (
	enable   = "gregor.balance.auto.enable"
	deadTime = "gregor.balance.auto.dead.broker.timeout.ms"
	rate     = "gregor.balance.auto.rate"
	diskRate = "replica.alter.log.dirs.io.max.bytes.per.second"
	// At this rate a move of a filled partition does not end.
	crawl, fast = "1000", "1000000000"
)

type balancedCluster struct{ *rig.Rig }

func startBalanced(t *testing.T, o rig.Options) *balancedCluster {
	o.Properties = rig.WithDefaults(o.Properties, "gregor.balance.auto.interval.ms", "50", "broker.heartbeat.interval.ms", "200", "gregor.http.listener", "127.0.0.1:0")
	return &balancedCluster{rig.Start(t, o, kgo.RecordPartitioner(kgo.ManualPartitioner()))}
}

func (c *balancedCluster) awaitLine(pattern string) {
	c.T.Helper()
	line := regexp.MustCompile(pattern)
	c.Await(func() error { return unless(line.MatchString(c.LogText()), "no line with %s", pattern) })
}

func unless(condition bool, format string, args ...any) error {
	if condition {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// set changes a property of one broker, or without an id the default of all.
func (c *balancedCluster) set(key, value string, id ...int32) {
	c.T.Helper()
	c.Await(func() error {
		answers, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, id...)
		if err != nil {
			return err
		}
		return answers[0].Err
	})
}

// fill gives each partition more than one fetch can copy.
func (c *balancedCluster) fill(topic string, partitions int32) {
	var records []*kgo.Record
	for i := range 4 * partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: i % partitions, Value: make([]byte, 700_000)})
	}
	c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
}

// create makes a topic whose partitions all have these replicas.
func (c *balancedCluster) create(topic string, partitions int32, replicas ...int32) {
	c.CreateTopic(topic, nil, slices.Repeat([][]int32{replicas}, int(partitions))...)
}

// counts are numbers of partitions by broker.
type counts map[int32]int

// awaitPlacement waits until a topic has these replicas, all in sync, and each partition has its preferred leader.
func (c *balancedCluster) awaitPlacement(topic string, want func(replicas, leaders counts) bool) {
	c.T.Helper()
	c.Await(func() error {
		topics, err := c.Admin.ListTopics(c.Ctx, topic)
		if err != nil {
			return err
		}
		replicas, leaders := counts{}, counts{}
		for _, p := range topics[topic].Partitions {
			if len(p.ISR) != len(p.Replicas) || p.Leader != p.Replicas[0] {
				return fmt.Errorf("%+v", p)
			}
			leaders[p.Leader]++
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
		return unless(want(replicas, leaders), "%s has the replicas %v and the leaders %v", topic, replicas, leaders)
	})
}

func (c *balancedCluster) awaitReplicas(topic string, want counts) {
	c.T.Helper()
	c.awaitPlacement(topic, func(replicas, _ counts) bool { return maps.Equal(replicas, want) })
}

// awaitThrottles waits until the throttles of a topic and of some brokers are the given ones.
func (c *balancedCluster) awaitThrottles(topic string, brokers []int32, want func(string) bool) {
	c.T.Helper()
	c.Await(func() error {
		ofTopic, err := c.Admin.DescribeTopicConfigs(c.Ctx, topic)
		if err != nil {
			return err
		}
		ofBrokers, err := c.Admin.DescribeBrokerConfigs(c.Ctx, brokers...)
		var set []string
		for _, r := range append(ofTopic, ofBrokers...) {
			for _, x := range r.Configs {
				if (strings.Contains(x.Key, "throttled") || x.Key == diskRate) && x.Source != kmsg.ConfigSourceDefaultConfig {
					set = append(set, r.Name+" "+x.Key+"="+x.MaybeValue())
				}
			}
			if r.Err != nil {
				return r.Err
			}
		}
		slices.Sort(set)
		return unless(err == nil && want(strings.Join(set, "; ")), "throttles %q, %v", set, err)
	})
}

func none(throttles string) bool { return throttles == "" }

// awaitMetric waits until a node reports a value that is not 0, and returns the node.
func (c *balancedCluster) awaitMetric(name string) (node int) {
	c.T.Helper()
	line := regexp.MustCompile("(?m)^" + name + " [1-9]")
	c.Await(func() error {
		for _, node = range c.IDs() {
			if page, _ := c.Metrics(node); line.MatchString(page) { // a node may be down
				return nil
			}
		}
		return fmt.Errorf("%s is 0", name)
	})
	return node
}

// produce writes numbered records until the result is called, which then reads all of them.
func (c *balancedCluster) produce(topic string, partitions int32) (check func()) {
	ctx, stop := context.WithCancel(c.Ctx)
	cl, sent := c.NewClient(), int32(0)
	var running sync.WaitGroup
	c.T.Cleanup(func() { stop(); running.Wait() })
	running.Go(func() {
		for ; ctx.Err() == nil || sent == 0; sent++ {
			if err := cl.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Partition: sent % partitions, Key: []byte(strconv.Itoa(int(sent)))}).FirstErr(); err != nil {
				c.T.Error(err)
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	return func() {
		stop()
		running.Wait()
		reader, seen := c.NewClient(kgo.ConsumeTopics(topic)), map[string]bool{}
		for len(seen) < int(sent) {
			reader.PollFetches(c.Ctx).EachRecord(func(r *kgo.Record) {
				if r.Key != nil {
					seen[string(r.Key)] = true
				}
			})
			c.Must(unless(c.Ctx.Err() == nil, "%d of %d records", len(seen), sent))
		}
	}
}
