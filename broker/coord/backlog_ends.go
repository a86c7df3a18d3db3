package coord

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/backlog"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// listOffsetsVersion is the version of ListOffsets that this broker sends. All brokers know it.
const listOffsetsVersion = 6

// logEnds finds the ends of partitions that this or another broker leads, and the records in the backlogs of share groups.
type logEnds struct {
	Broker
	peers   *peers
	counter *backlog.Counter
	times   *backlog.RecordTimes
}

// leaderQueries are the queries for one leader. Each has the same index in all three slices.
type leaderQueries struct {
	queries    []backlog.Query
	partitions []ids.TopicPartition
	results    []*groupcoord.LogEnd
}

// lookUp returns one result for each backlog. It sends one request to each leader.
func (l *logEnds) lookUp(ctx context.Context, backlogs []deliverystate.Backlog) []groupcoord.LogEnd {
	img, groups := l.Image(), shareGroups{Broker: l.Broker}
	out, byLeader := make([]groupcoord.LogEnd, len(backlogs)), map[ids.NodeID]leaderQueries{}
	for i, b := range backlogs {
		out[i].Err = kerr.LeaderNotAvailable // used if no response arrives, or if the response does not contain the partition
		t := img.Topics.ByID(b.TopicID)
		if t == nil || int(b.Partition) >= len(t.Partitions) || t.Partitions[b.Partition].Leader == ids.NoNode {
			continue
		}
		leader := t.Partitions[b.Partition].Leader
		q := byLeader[leader]
		own := groups.own(b.Group)
		query := backlog.Query{Backlog: b, ReadCommitted: own[prop.ShareIsolationLevel.Name()] == "read_committed",
			Schedule: scheduleOf(own), NowMs: l.Now().UnixMilli()}
		keptMs, isHeld := l.keptMs(img, t, b.Group)
		if isHeld {
			query.IsHeld, query.HeldMs = keptMs < 0, max(keptMs, 0)
		}
		if query.Schedule.On() {
			query.RetentionMs = keptMs
		}
		q.queries = append(q.queries, query)
		q.partitions, q.results = append(q.partitions, ids.TopicPartition{Topic: t.Name, Partition: b.Partition}), append(q.results, &out[i])
		byLeader[leader] = q
	}
	var all sync.WaitGroup
	for leader, q := range byLeader {
		all.Go(func() {
			if leader == l.Node {
				l.awaitLocal(ctx, q)
			} else {
				l.request(ctx, leader, q)
			}
		})
	}
	all.Wait()
	return out
}

// awaitLocal calls readLocal, but sets no result if ctx ends first, because a disk may hang.
func (l *logEnds) awaitLocal(ctx context.Context, q leaderQueries) {
	own, done := q, make(chan struct{})
	own.results = make([]*groupcoord.LogEnd, len(q.results))
	for i, r := range q.results {
		own.results[i] = new(*r)
	}
	go func() {
		defer close(done)
		l.readLocal(own)
	}()
	select {
	case <-done:
		for i, r := range own.results {
			*q.results[i] = *r
		}
	case <-ctx.Done():
	}
}

// readLocal sets the results for partitions that this broker leads.
func (l *logEnds) readLocal(q leaderQueries) {
	for i, tp := range q.partitions {
		if p, err := l.Replicas.Get(tp); err == nil && p.Stalled() {
			continue // opening the log could block
		}
		end, _, err := l.Replicas.ListOffset(tp, replica.Latest, replica.Uncommitted, ids.NoEpoch)
		if *q.results[i] = (groupcoord.LogEnd{Offset: end.Offset}); err != nil {
			q.results[i].Err = kerr.TypedErrorForCode(groupcoord.Code(kafkaError(err)))
		}
	}
	q.setCounts(l.counter.Count(q.queries))
}

func (q leaderQueries) setCounts(counts []backlog.Result) {
	for i, c := range counts {
		q.results[i].Records, q.results[i].Counted, q.results[i].Outlook = c.Records, c.Records >= 0, c.Outlook
		q.results[i].TruncatedStart = c.TruncatedStart
	}
}

// listOffsetsRequest returns a request for the offsets of partitions at one timestamp, such as replica.Latest.
func listOffsetsRequest(partitions []ids.TopicPartition, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = listOffsetsVersion
	named := map[ids.TopicPartition]bool{} // several groups may read a partition, but a request may name it only once
	topics := map[string]int{}
	for _, tp := range partitions {
		if named[tp] {
			continue
		}
		named[tp] = true
		if _, ok := topics[tp.Topic]; !ok {
			topics[tp.Topic] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		t, p := &req.Topics[topics[tp.Topic]], kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = tp.Partition, timestamp
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// request sets the results for partitions that another broker leads.
func (l *logEnds) request(ctx context.Context, leader ids.NodeID, q leaderQueries) {
	req := listOffsetsRequest(q.partitions, replica.Latest)
	backlog.QueriesTag.Set(&req.UnknownTags, q.queries)
	answer, err := l.peers.do(ctx, leader, req)
	if err != nil {
		return
	}
	resp, found := answer.(*kmsg.ListOffsetsResponse), map[ids.TopicPartition]groupcoord.LogEnd{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			found[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = groupcoord.LogEnd{Offset: ids.Offset(p.Offset), Err: kerr.TypedErrorForCode(p.ErrorCode)}
		}
	}
	for i, tp := range q.partitions {
		if end, ok := found[tp]; ok {
			*q.results[i] = end
		}
	}
	if counts, ok := backlog.ResultsTag.Get(&resp.UnknownTags); ok && len(counts) == len(q.queries) {
		q.setCounts(counts)
	}
}
