package nodes

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// queue is a share group with a delay, and perhaps an order. It reads the stream with its name.
type queue struct {
	*stream
	order    string
	perKey   int           // gregor.share.order.max.records
	perTick  int           // produced records
	delay    time.Duration // of the first retry; it is doubled twice
	finished *progress
	backlog  atomic.Int32 // the producer of parkMany
	hanging  atomic.Bool  // a member does so on purpose
	jobRules

	mu       sync.Mutex
	attempts [][]history.Attempt // for each partition
	moves    [][]history.Move
	unwanted map[history.Value]bool // records that no member must get
}

func startDelay(r *run) (func() error, error) {
	q := &queue{order: "none", perKey: 1, perTick: 3, delay: 300 * time.Millisecond}
	q.timeout = drawJobTimeout(r, "delay")
	return q.start(r, "delay", nil)
}

func (q *queue) start(r *run, name string, shape func(*kgo.Record)) (judge func() error, err error) {
	if q.stream, err = r.newStream(name, r.size.part(partitions, 16, 6), "retention.ms", "-1"); err != nil {
		return nil, err
	}
	r.queues = append(r.queues, q)
	q.attempts, q.moves = make([][]history.Attempt, len(q.parts)), make([][]history.Move, len(q.parts))
	q.finished = r.watch(&progress{name: "the acknowledgements of the share group " + name, controller: true})
	if err := r.retry("the configs of the share group "+name, q.configure); err != nil {
		return nil, err
	}
	p := q.newProducer("jobs", load.Idempotent)
	p.shape = shape
	if q.timeout > 0 { // a member gets one job at a time, and the brokers ask each other before each
		r.say("the share group %s has long jobs", name)
		q.perTick, p.gap = 1, 500*time.Millisecond
	}
	p.produce(q.perTick)
	for i, h := range []*habits{{}, {}, {}, {inTurn: true}, {hangs: true}} {
		r.read(func(ctx context.Context) {
			for rnd := random(r.seed, fmt.Sprint(name, " member", i)); ctx.Err() == nil; {
				q.member(ctx, rnd, h)
			}
		})
	}
	return q.judge, nil
}

// configure sets the group's configs, and returns nil when every broker has them.
func (q *queue) configure(ctx context.Context) error {
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: q.topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "gregor.share.order", Value: &q.order},
			{Name: "gregor.share.order.max.records", Value: new(fmt.Sprint(q.perKey))},
			{Name: "gregor.share.retry.backoff.ms", Value: new(fmt.Sprint(q.delay.Milliseconds()))},
			{Name: "gregor.share.retry.backoff.max.ms", Value: new(fmt.Sprint(4 * q.delay.Milliseconds()))}}}}
	alter.Resources[0].Configs = append(alter.Resources[0].Configs, q.configs()...)
	resp, err := alter.RequestWith(ctx, q.r.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Resources[0].ErrorCode); err != nil {
		return err
	}
	return (&shareGroup{stream: q.stream}).configure(ctx) // a broker that has these configs also has the earlier ones
}

// habits say how a member differs from a plain one of franz-go.
type habits struct {
	inTurn   bool // it asks one broker at a time, and only after it has answered for its records, as librdkafka does
	hangs    bool // it sometimes answers after its locks have expired
	nextHang time.Time
}

// lock is group.share.record.lock.duration.ms.
func (r *run) lock() time.Duration { return 2 * r.session() }

// member releases some records, and accepts the others. It leaves after a random number of polls.
func (q *queue) member(ctx context.Context, rnd *rand.Rand, h *habits) {
	session := &shareSession{r: q.r, results: map[int32]bool{}}
	opts := []kgo.Opt{kgo.ShareGroup(q.topic), kgo.ConsumeTopics(q.topic), kgo.WithHooks(session), kgo.ShareAckCallback(session.acknowledged),
		kgo.ShareMaxRecords(1 + rnd.Int32N(200))}
	if rnd.IntN(2) == 0 {
		opts = append(opts, kgo.ShareMaxRecordsStrict())
	}
	if h.inTurn || h.hangs && rnd.IntN(2) == 0 {
		opts = append(opts, kgo.SoftwareNameAndVersion("librdkafka", "2.16.0"), kgo.MaxConcurrentFetches(0))
	}
	cl := q.r.newClient(opts...)
	defer cl.Close()
	for polls := 50 + rnd.IntN(200); polls > 0 && ctx.Err() == nil; polls-- {
		q.r.pause(ctx, tick)
		records := cl.PollFetches(ctx).Records()
		poll := history.Attempt{Poll: q.r.ids.Add(1), Requested: session.polled(), Received: q.r.now()}
		if h.hangs && time.Now().After(h.nextHang) && q.mayHangWith(records) {
			poll.Hung = q.hang(rnd)
			h.nextHang = time.Now().Add(q.r.lock()) // meanwhile its keys catch up
		}
		if q.splits && len(records) > 1 { // the later part is answered first, in a request of its own
			n := 1 + rnd.IntN(len(records)-1)
			if !q.answer(ctx, cl, session, rnd, poll, records[n:]) {
				cl.MarkAcks(kgo.AckRelease, records[:n]...)
				return
			}
			records = records[:n]
		}
		if !q.answer(ctx, cl, session, rnd, poll, records) {
			return // a late result would count for the next poll
		}
	}
}

// mayHangWith reports whether the records of a poll are far from the delivery limit, so that an expired lock gives none up.
func (q *queue) mayHangWith(records []*kgo.Record) bool {
	retried := slices.ContainsFunc(records, func(r *kgo.Record) bool { return r.DeliveryCount() > 2 })
	return len(records) > 0 && !retried
}

// hang waits until a lock or the job timeout has expired, or until the writers end. It returns the time in µs. Half of the
// waits end so soon after that time that the records may still wait for their retry, and a late answer counts.
func (q *queue) hang(rnd *rand.Rand) int64 {
	q.hanging.Store(true)
	defer q.hanging.Store(false)
	began, late := q.r.now(), q.delay
	if rnd.IntN(2) == 0 {
		late = q.r.lock() / 2
	}
	limit := pick(rnd, q.r.lock(), max(q.r.lock(), q.timeout))
	load.Pause(q.r.writing, limit+time.Duration(rnd.Int64N(int64(late))))
	return q.r.now() - began
}

// answer acknowledges records of a poll, and reports whether the results have arrived.
func (q *queue) answer(ctx context.Context, cl *kgo.Client, session *shareSession, rnd *rand.Rand, poll history.Attempt, records []*kgo.Record) bool {
	attempts := make([]history.Attempt, len(records))
	for i, record := range records {
		a, status := poll, kgo.AckAccept
		if q.perKey == 1 { // the order must hold however a client splits the response
			a.Poll = q.r.ids.Add(1)
		}
		a.Offset, a.Key, a.Count = record.Offset, q.orderedBy(record), record.DeliveryCount()
		a.Due, a.Expires = q.timesOf(record)
		if a.Released = a.Count < 4 && rnd.IntN(10) < int(a.Count) || q.alwaysFails(record); a.Released {
			status = kgo.AckRelease
		}
		record.Ack(status)
		attempts[i] = a
	}
	flush, cancel := context.WithTimeout(ctx, 4*q.r.timeout)
	err := cl.FlushAcks(flush)
	cancel()
	session.mu.Lock()
	q.mu.Lock()
	for i, record := range records {
		a := attempts[i]
		a.Answered = q.r.now()
		if a.Confirmed = err == nil && session.results[record.Partition]; a.Confirmed && !a.Released {
			q.finished.mark(q.r.at(record.Timestamp))
			if load.Seen(record).Value.Producer == q.backlog.Load() { // lazy members may need minutes for these jobs before they get a new one
				q.finished.mark(a.Requested)
			}
		}
		q.attempts[record.Partition] = append(q.attempts[record.Partition], a)
	}
	q.mu.Unlock()
	clear(session.results)
	session.mu.Unlock()
	return err == nil
}

// unanswered returns the number of stored records that no member has accepted, and no operator has skipped.
func (q *queue) unanswered() (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for p, attempts := range q.attempts {
		accepted := map[int64]bool{}
		for _, a := range attempts {
			accepted[a.Offset] = accepted[a.Offset] || !a.Released
		}
		for _, m := range q.moves[p] {
			accepted[m.Offset] = accepted[m.Offset] || m.Skip
		}
		q.edit(int32(p), func(h *history.Partition) {
			for _, s := range h.Sends {
				if s.Outcome == history.OK && !accepted[s.Offset] && !q.unwanted[s.Value] {
					n++
				}
			}
		})
	}
	return n
}

// judge waits until every record has been accepted, and checks the attempts.
func (q *queue) judge() error {
	err := q.r.await("the share group "+q.topic+" to accept every record", func(context.Context) (left int, err error) {
		if left = q.unanswered(); left > 0 {
			err = fmt.Errorf("%d are left", left)
		}
		return left, err
	})
	q.mu.Lock()
	defer q.mu.Unlock()
	times := history.Backoff{First: q.delay.Microseconds(), Most: 4 * q.delay.Microseconds(), Lock: q.r.lock().Microseconds()}
	for p, attempts := range q.attempts {
		where := "the share group of " + q.parts[p].Name
		q.r.report(history.CheckLocks(where, attempts))
		limit := cmp.Or(q.stopAfter, math.MaxInt32)
		q.r.report(history.CheckJobs(where, attempts, q.moves[p], limit))
		q.r.report(history.CheckLateAnswers(where, history.WithSkips(attempts, q.moves[p])))
		q.r.report(history.CheckOrder(where, history.WithSkips(attempts, q.moves[p])))
		delayed := slices.DeleteFunc(slices.Clone(attempts), func(a history.Attempt) bool { return a.Count > limit }) // a retry ends the delay
		q.r.report(history.CheckDelays(where, delayed, times))
	}
	return err
}
