package nodes

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

func startClassicGroup(r *run) (func() error, error) {
	balancers := []kgo.GroupBalancer{kgo.CooperativeStickyBalancer(), kgo.RangeBalancer()}
	return startGroup(r, "classic", kgo.Balancers(balancers[random(r.seed, "balancer").IntN(2)]), kgo.SessionTimeout(2*r.session()), kgo.HeartbeatInterval(r.timeout/4))
}

func startConsumerGroup(r *run) (func() error, error) {
	return startGroup(r, "consumer", kgo.ServerSideBalancer())
}

// group is a consumer group that reads the stream with its name, and commits what it has read.
type group struct {
	*stream
	opts      []kgo.Opt
	committed []*progress // for each partition

	mu      sync.Mutex // guards the fields below, which have an entry for each partition
	commits [][]history.Commit
	fetched [][]history.CommittedOffset
}

// startGroup starts members that stay, one that comes and goes, and a client that watches the offsets.
func startGroup(r *run, name string, opts ...kgo.Opt) (func() error, error) {
	s, err := r.newStream(name, r.size.part(partitions, 8, 500))
	if err != nil {
		return nil, err
	}
	s.newProducer("", load.Idempotent).produce(2)
	g := &group{stream: s, committed: s.watchAll("commits for"), commits: make([][]history.Commit, len(s.parts)), fetched: make([][]history.CommittedOffset, len(s.parts))}
	g.opts = append(opts, kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.RebalanceTimeout(3*r.session()))
	for range r.size.part(clients, 4, 20) {
		r.read(g.member)
	}
	r.write(func(ctx context.Context) {
		for ; ctx.Err() == nil; g.r.rest(ctx, r.session()) {
			visit, cancel := context.WithTimeout(ctx, r.timeout)
			g.member(visit)
			cancel()
		}
	})
	r.write(func(ctx context.Context) {
		cl := r.newClient()
		defer cl.Close()
		r.every(ctx, r.timeout/10, func(ctx context.Context) { _, _ = g.observe(ctx, cl) }) // the history has only the answers
	})
	return g.judge, nil
}

// member reads and commits until ctx ends, and then leaves the group.
func (g *group) member(ctx context.Context) {
	var mu sync.Mutex
	owner := map[int32]int32{}
	assigned := kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
		mu.Lock()
		defer mu.Unlock()
		for _, p := range added[g.topic] {
			owner[p] = g.r.ids.Add(1)
		}
	})
	var sent commitCounter
	id, cl := g.r.ids.Add(1), g.r.newClient(append([]kgo.Opt{assigned, kgo.WithHooks(&sent)}, g.opts...)...)
	defer cl.CloseAllowingRebalance()
	pending := map[int32]*kgo.Record{} // the last record of each partition, until its offset is committed
	owners := map[int32]int32{}        // the assignment in which it was read
	for ; ctx.Err() == nil; g.r.pause(ctx, tick) {
		poll, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		fetches := cl.PollFetches(poll)
		cancel()
		mu.Lock()
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) > 0 {
				g.recordPoll(history.Poll{Consumer: id, Assignment: owner[p.Partition]}, p)
				pending[p.Partition], owners[p.Partition] = p.Records[len(p.Records)-1], owner[p.Partition]
			}
		})
		mu.Unlock()
		if len(pending) > 0 {
			g.commit(cl, &sent, pending, owners)
			clear(pending)
		}
		cl.AllowRebalance()
	}
}

// commitCounter counts the OffsetCommit requests of a client. A commit is also repeated when another request on its connection times out.
type commitCounter struct{ atomic.Int64 }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (c *commitCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.OffsetCommit.Int16() {
		c.Add(1)
	}
}

// commit commits the offsets after the given records once.
func (g *group) commit(cl *kgo.Client, sent *commitCounter, last map[int32]*kgo.Record, owners map[int32]int32) {
	offsets := map[int32]kgo.EpochOffset{}
	for p, record := range last {
		offsets[p] = kgo.EpochOffset{Epoch: record.LeaderEpoch, Offset: record.Offset + 1}
	}
	ctx, cancel := context.WithTimeout(g.r.reading, 2*g.r.timeout)
	defer cancel()
	begun, before, confirmed := g.r.now(), sent.Load(), map[int32]bool{}
	cl.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{g.topic: offsets}, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
		if err != nil {
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				confirmed[p.Partition] = p.ErrorCode == 0
			}
		}
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, record := range last {
		// Even a refusal leaves the outcome unknown, because the client may have sent the request before.
		c := history.Commit{Owner: owners[p], Offset: record.Offset + 1, Invoked: begun, Completed: g.r.now()}
		c.Repeated = sent.Load() > before+1
		if confirmed[p] {
			c.Outcome = history.OK
			g.committed[p].mark(g.r.at(record.Timestamp))
		}
		g.commits[p] = append(g.commits[p], c)
	}
}

// observe adds the group's offsets to the history.
func (g *group) observe(ctx context.Context, cl *kgo.Client) ([]history.CommittedOffset, error) {
	found, err := g.r.fetchOffsets(ctx, cl, g.topic, g.topic, len(g.parts))
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, offset := range found {
		g.fetched[p] = append(g.fetched[p], offset)
	}
	return found, err
}

// fetchOffsets returns a group's stable offsets of the first n partitions of a topic.
func (r *run) fetchOffsets(ctx context.Context, cl *kgo.Client, group, topic string, n int) ([]history.CommittedOffset, error) {
	req, t := kmsg.NewPtrOffsetFetchRequest(), kmsg.OffsetFetchRequestTopic{Topic: topic}
	for p := range int32(n) {
		t.Partitions = append(t.Partitions, p)
	}
	req.Group, req.RequireStable, req.Topics = group, true, append(req.Topics, t)
	begun := r.now()
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	} else if resp.ErrorCode != 0 {
		return nil, kerr.ErrorForCode(resp.ErrorCode)
	} else if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != n {
		return nil, fmt.Errorf("the offsets of %d partitions were requested, and the answer is %+v", n, resp.Topics)
	}
	found := make([]history.CommittedOffset, n)
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 {
			return nil, kerr.ErrorForCode(p.ErrorCode)
		}
		found[p.Partition] = history.CommittedOffset{Offset: p.Offset, Invoked: begun, Completed: r.now()}
	}
	return found, nil
}

// judge waits until the members have read every record, and checks the commits.
func (g *group) judge() error {
	_, ends, err := g.bounds(false)
	if err != nil {
		return err
	}
	err = g.r.await("the group "+g.topic+" to read every record", func(ctx context.Context) (left int, err error) {
		for p := range int32(len(g.parts)) {
			read := map[int64]bool{}
			g.edit(p, func(h *history.Partition) {
				for _, poll := range h.Polls {
					for _, record := range poll.Records {
						read[record.Offset] = true
					}
				}
			})
			if end, _ := ends.Lookup(g.topic, p); len(read) < int(end.Offset) {
				left, err = left+int(end.Offset)-len(read), fmt.Errorf("it has read %d of %d records of partition %d", len(read), end.Offset, p)
			}
		}
		if err == nil {
			_, err = g.observe(ctx, g.r.client)
		}
		return left, err
	})
	// A member may still commit, and its entry is added only with the answer.
	g.r.afterClients = append(g.r.afterClients, func() {
		for p := range g.parts {
			g.r.report(history.CheckCommits("the group's offset of "+g.parts[p].Name, g.commits[p], g.fetched[p]))
		}
	})
	return err
}
