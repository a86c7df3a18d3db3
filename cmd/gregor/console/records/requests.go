package records

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// A reader holds at most parallelFetches responses, and the one that it decodes. A broker exceeds responseBytes
	// only for a single larger batch.
	parallelFetches = 4
	responseBytes   = 2 << 20
	fetchWaitMs     = 500
	// earliest and latest are the timestamps with which ListOffsets asks for the ends of a log.
	earliest, latest = -2, -1
)

var (
	errNoAnswer  = errors.New("the leader did not answer")
	errNoRecords = errors.New("the leader delivers no records, although the log does not end here")
)

// exchange has the requests to one leader, and their responses.
type exchange struct {
	cursors   []*cursor
	leader    int32
	requests  []kmsg.Request
	responses []kmsg.Response
	sentAt    time.Time
	err       error
}

// byLeader groups the active cursors that are listed, or not listed.
func (rd *reader) byLeader(listed bool) (exchanges []*exchange) {
	found := map[int32]*exchange{}
	for _, c := range rd.cursors {
		switch {
		case !c.active() || c.listed != listed:
		case c.leader < 0:
			rd.fail(c, time.Now(), errNoLeader)
		case found[c.leader] == nil:
			found[c.leader] = &exchange{leader: c.leader, cursors: []*cursor{c}}
			exchanges = append(exchanges, found[c.leader])
		default:
			found[c.leader].cursors = append(found[c.leader].cursors, c)
		}
	}
	return exchanges
}

// send runs at most `parallel` exchanges at once. It calls `handle` on the caller's goroutine for each that succeeds.
func (rd *reader) send(ctx context.Context, exchanges []*exchange, parallel int, handle func(*exchange) error) (err error) {
	sending, cancel := context.WithCancel(ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer cancel()
	waiting, answered, timeout := make(chan *exchange, len(exchanges)), make(chan *exchange), rd.request+rd.throttle
	for _, e := range exchanges {
		waiting <- e
	}
	close(waiting)
	for range min(parallel, len(exchanges)) {
		workers.Go(func() {
			for e := range waiting {
				e.run(sending, rd.cl.Broker(int(e.leader)), timeout)
				select {
				case answered <- e:
				case <-sending.Done():
					return
				}
			}
		})
	}
	for range exchanges {
		var e *exchange
		select {
		case e = <-answered:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if e.err == nil {
			err = handle(e)
		}
		if e.responses = nil; err != nil {
			return err
		}
		for _, c := range e.cursors {
			if e.err != nil {
				rd.fail(c, e.sentAt, e.err)
			}
		}
	}
	return nil
}

func (e *exchange) run(ctx context.Context, to kmsg.Requestor, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	e.sentAt = time.Now()
	for _, req := range e.requests {
		resp, err := to.Request(ctx, req)
		if e.err = err; err != nil && ctx.Err() != nil {
			e.err = errNoAnswer
		}
		if err != nil {
			return
		}
		e.responses = append(e.responses, resp)
	}
}

func (rd *reader) isolation() int8 {
	if rd.committed {
		return 1
	}
	return 0
}

// listRound lists the offsets of the partitions that need them, and lets the scanner place their cursors.
func (rd *reader) listRound(ctx context.Context, s scanner) error {
	timestamps := []int64{earliest, latest}
	if !rd.from.Time.IsZero() {
		timestamps = append(timestamps, rd.from.Time.UnixMilli())
	}
	exchanges := rd.byLeader(false)
	for _, e := range exchanges {
		for _, ms := range timestamps {
			req, topic := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: rd.topic}
			for _, c := range e.cursors {
				p := kmsg.NewListOffsetsRequestTopicPartition()
				p.Partition, p.CurrentLeaderEpoch, p.Timestamp = c.id, c.epoch, ms
				topic.Partitions = append(topic.Partitions, p)
			}
			req.IsolationLevel, req.Topics = rd.isolation(), []kmsg.ListOffsetsRequestTopic{topic}
			e.requests = append(e.requests, req)
		}
	}
	return rd.send(ctx, exchanges, len(exchanges), func(e *exchange) error { return rd.takeOffsets(e, s) })
}

func (rd *reader) takeOffsets(e *exchange, s scanner) error {
	offsets, errs := map[int32][]int64{}, map[int32]error{}
	for _, resp := range e.responses {
		for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				offsets[p.Partition] = append(offsets[p.Partition], p.Offset)
				errs[p.Partition] = cmp.Or(errs[p.Partition], kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	for _, c := range e.cursors {
		found := offsets[c.id]
		if errs[c.id] != nil || len(found) != len(e.responses) {
			rd.fail(c, e.sentAt, cmp.Or(errs[c.id], errNoAnswer))
			continue
		}
		c.listed, c.start, c.end, c.atTime = true, found[0], max(found[0], found[1]), found[len(found)-1]
		if err := s.place(c); err != nil {
			return err
		}
	}
	return nil
}

// fetchRound sends one Fetch request to each leader.
func (rd *reader) fetchRound(ctx context.Context, s scanner) error {
	exchanges := rd.byLeader(true)
	for _, e := range exchanges {
		// A response has room for only some partitions, so they take turns.
		slices.SortStableFunc(e.cursors, func(a, b *cursor) int { return cmp.Compare(a.servedIn, b.servedIn) })
		req, topic := kmsg.NewPtrFetchRequest(), kmsg.FetchRequestTopic{Topic: rd.topic, TopicID: rd.metadata.TopicID}
		for _, c := range e.cursors {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = c.id, c.epoch, c.next, c.fetchBytes
			topic.Partitions = append(topic.Partitions, p)
		}
		req.MinBytes, req.MaxBytes, req.MaxWaitMillis, req.SessionEpoch = 1, responseBytes, fetchWaitMs, -1
		req.IsolationLevel, req.Topics = rd.isolation(), []kmsg.FetchRequestTopic{topic}
		e.requests = []kmsg.Request{req}
	}
	var throttle time.Duration
	err := rd.send(ctx, exchanges, parallelFetches, func(e *exchange) error {
		resp := e.responses[0].(*kmsg.FetchResponse)
		throttle = max(throttle, time.Duration(resp.ThrottleMillis)*time.Millisecond)
		return rd.takeRecords(ctx, e, resp, s)
	})
	rd.throttle = throttle
	return err
}

func (rd *reader) takeRecords(ctx context.Context, e *exchange, resp *kmsg.FetchResponse, s scanner) error {
	useful := resp.ThrottleMillis > 0 // a throttled response is empty
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			switch c := rd.cursorOf(p.Partition); {
			case c == nil || !c.listed || c.leader != e.leader:
			case p.ErrorCode != 0:
				useful = true
				rd.fail(c, e.sentAt, kerr.ErrorForCode(p.ErrorCode))
			case !c.active():
				useful = true
			default:
				if err := rd.readBatches(ctx, c, &t.Partitions[i], s); err != nil {
					return err
				}
				useful = useful || c.servedIn > rd.round || c.err != nil
			}
		}
	}
	if !useful {
		e.err = cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errNoRecords)
	}
	return nil
}
