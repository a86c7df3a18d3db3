package nodes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

const deliveryLimit = 10

// shareGroup is a share group with read_committed. It reads the stream with its name, which transactions write.
type shareGroup struct {
	*stream
	finished *progress

	mu         sync.Mutex
	deliveries [][]history.Delivery // for each partition
}

func startShareGroup(r *run) (func() error, error) {
	s, err := r.newStream("share", r.size.part(partitions, 16, 50))
	if err != nil {
		return nil, err
	}
	g := &shareGroup{stream: s, deliveries: make([][]history.Delivery, len(s.parts))}
	g.finished = r.watch(&progress{name: "the acknowledgements of the share group", controller: true})
	if err := r.retry("the configs of the share group", g.configure); err != nil {
		return nil, err
	}
	writers, err := s.transact(3)
	if err != nil {
		return nil, err
	}
	for i := range r.size.part(clients, 4, 10) {
		r.read(func(ctx context.Context) {
			for rnd := random(r.seed, fmt.Sprint("share member", i)); ctx.Err() == nil; {
				g.member(ctx, rnd)
			}
		})
	}
	return func() error { return g.judge(writers) }, nil
}

// configure sets the group's configs, and returns nil when every broker has them.
func (g *shareGroup) configure(ctx context.Context) error {
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: g.topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")}, {Name: "share.isolation.level", Value: new("read_committed")}}}}
	if resp, err := alter.RequestWith(ctx, g.r.client); err != nil {
		return err
	} else if err := kerr.ErrorForCode(resp.Resources[0].ErrorCode); err != nil {
		return err
	}
	describe := kmsg.NewPtrDescribeConfigsRequest()
	describe.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: g.topic, ConfigNames: []string{"share.auto.offset.reset"}}}
	for id := 1; id <= g.r.size[brokers]; id++ {
		resp, err := describe.RequestWith(ctx, g.r.client.Broker(id))
		if err != nil {
			return err
		} else if got := resp.Resources[0].Configs; len(got) != 1 || *got[0].Value != "earliest" {
			return fmt.Errorf("broker %d does not have them", id)
		}
	}
	return nil
}

// shareSession is what a member's client reports besides the records.
type shareSession struct {
	r       *run
	mu      sync.Mutex
	oldest  [3]int64       // the earliest beginning of the ShareFetch requests that ended in this poll and the two before
	results map[int32]bool // whether all acknowledgements for a partition have succeeded since the last poll
}

// OnBrokerE2E implements kgo.HookBrokerE2E. franz-go fetches ahead, so the time of a poll says little about its request.
func (s *shareSession) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == kmsg.ShareFetch.Int16() && e.Err() == nil {
		begun := s.r.now() - (e.WriteWait + e.DurationE2E()).Microseconds()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.oldest[0] = min(s.oldest[0], begun)
	}
}

func (s *shareSession) acknowledged(_ *kgo.Client, results kgo.ShareAckResults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, result := range results {
		ok, seen := s.results[result.Partition]
		s.results[result.Partition] = result.Err == nil && (ok || !seen)
	}
}

// polled returns a time before the requests for the records of the poll that has just ended.
func (s *shareSession) polled() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	requested := min(s.oldest[0], s.oldest[1], s.oldest[2])
	s.oldest = [3]int64{s.r.now(), s.oldest[0], s.oldest[1]}
	clear(s.results)
	return requested
}

// member accepts most records, and rejects or releases some. It leaves after a random number of polls.
func (g *shareGroup) member(ctx context.Context, rnd *rand.Rand) {
	session := &shareSession{r: g.r, results: map[int32]bool{}}
	cl := g.r.newClient(kgo.ShareGroup(g.topic), kgo.ConsumeTopics(g.topic), kgo.WithHooks(session), kgo.ShareAckCallback(session.acknowledged), kgo.ShareMaxRecords(1+rnd.Int32N(200)))
	defer cl.Close()
	for polls := 20 + rnd.IntN(200); polls > 0 && ctx.Err() == nil; polls-- {
		g.r.pause(ctx, tick)
		records := cl.PollFetches(ctx).Records()
		requested, final := session.polled(), make([]bool, len(records))
		for i, record := range records {
			status := kgo.AckAccept
			if n := rnd.IntN(10); n == 0 {
				status = kgo.AckReject
			} else if n == 1 && record.DeliveryCount() < 3 {
				status = kgo.AckRelease
			}
			record.Ack(status)
			final[i] = status != kgo.AckRelease
		}
		flush, cancel := context.WithTimeout(ctx, 4*g.r.timeout)
		err := cl.FlushAcks(flush)
		cancel()
		session.mu.Lock()
		g.mu.Lock()
		for i, record := range records {
			d := history.Delivery{Value: load.Seen(record).Value, Offset: record.Offset, Count: record.DeliveryCount(), Requested: requested}
			if err == nil && final[i] && session.results[record.Partition] {
				d.Finished = g.r.now()
				g.finished.mark(g.r.at(record.Timestamp))
			}
			g.deliveries[record.Partition] = append(g.deliveries[record.Partition], d)
		}
		g.mu.Unlock()
		session.mu.Unlock()
		if err != nil {
			return // a late result would count for the next poll
		}
	}
}

// judge waits until every committed record has been delivered, and checks the deliveries.
func (g *shareGroup) judge(writers transactors) error {
	logs, err := writers.judge()
	if err != nil {
		return err
	}
	var found []history.Violation
	err = g.r.await("the share group to get every record", func(context.Context) (left int, err error) {
		g.mu.Lock()
		defer g.mu.Unlock()
		found, left = nil, 1<<30
		for p, deliveries := range g.deliveries {
			left -= len(deliveries)
			for _, v := range history.CheckShares("the share group of "+g.parts[p].Name, logs[p][0].Records, deliveries, deliveryLimit) {
				if v.Name == "undelivered" {
					err = errors.New(v.String())
				} else {
					found = append(found, v)
				}
			}
		}
		return left, err
	})
	g.r.report(found)
	return err
}
