package mirror

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/transfer"
)

const (
	// A lane's responses grow from minResponseBytes while they are full and quick. So an idle lane needs little memory, and
	// a slow link no long timeout.
	minResponseBytes, maxResponseBytes = 256 << 10, 4 << 20
	quickResponse, slowResponse        = time.Second, 5 * time.Second
	// gatherTime is the least time between two fetches that are not full. It bounds the work for a trickle of records.
	gatherTime = 100 * time.Millisecond

	firstRetry, longestRetry = 100 * time.Millisecond, 2 * time.Second
	produceVersion           = 13             // names topics by id
	writesPerRequest         = perRequest / 2 // each has two tags
)

// lane copies some partitions that one broker of the source leads to their one leader on the destination. It fetches for
// all with one request, writes with one, and only then fetches again. So a broker that fails stops only its own lanes.
type lane struct {
	source, destination link
	fetchWait           time.Duration
	// given has the partitions that the lane must copy from now on.
	given atomic.Pointer[assignment]
	// onFailure is called if new metadata may help. copiedBytes belongs to the mirror.
	onFailure   func()
	copiedBytes *atomic.Int64

	taken         *assignment
	cursors       []*cursor // those that have waited longest are first
	responseBytes int32
	batches       []byte
}

type assignment struct {
	routes           []route
	maxResponseBytes int32
}

// write has the batches of one partition in a request.
type write struct {
	*cursor
	answer *logread.Answer
	begin  int // in lane.batches
	end    int
	next   int64
	taken  taken
}

func (l *lane) run(ctx context.Context) {
	defer l.close()
	for ctx.Err() == nil {
		began := time.Now()
		l.takeAssignment()
		for _, c := range l.cursors {
			c.notePause(began)
		}
		due := slices.DeleteFunc(slices.Clone(l.cursors), func(c *cursor) bool {
			return c.isCompared || c.retryAt.After(began) || c.read().err == errDiverged
		})
		for i, err := range l.compare(ctx, due) {
			if err != nil {
				l.fail(ctx, due[i], err)
			}
		}
		if isFull := l.copyOnce(ctx); !isFull {
			sleep.For(ctx, gatherTime-time.Since(began))
		}
	}
}

func (l *lane) close() {
	l.source.Close()
	l.destination.Close()
}

func (l *lane) takeAssignment() {
	given := l.given.Load()
	if given == l.taken {
		return
	}
	former := make(map[route]*cursor, len(l.cursors))
	for _, c := range l.cursors {
		former[c.route] = c
	}
	l.taken, l.cursors = given, nil
	for _, r := range given.routes {
		c := former[r]
		if c == nil {
			c = &cursor{route: r}
		}
		l.cursors = append(l.cursors, c)
	}
}

// fail makes the lane compare the partition again. After any error, either log may have changed.
func (l *lane) fail(ctx context.Context, c *cursor, err error) {
	if ctx.Err() != nil {
		return
	}
	// A cursor from before a freeze shows reasons to stop that another mirror has removed. So they must be seen twice.
	isDoubted := isStop(err) && err != errDiverged && !c.hadStop
	c.hadStop = isStop(err)
	if isDoubted {
		err = errors.New(err.Error())
	}
	now := time.Now()
	c.failures++
	c.isCompared, c.retryAt = false, now.Add(backoff.Delay(firstRetry, longestRetry, c.failures))
	c.update(func(p *progress) { p.setError(err, now) })
	if !isStop(err) {
		l.onFailure()
	}
}

// fetch obeys a quota, and repeats a request that the quota has left empty.
func (l *lane) fetch(ctx context.Context, from *link, positions []logread.Position) []logread.Answer {
	reader := logread.Reader{Send: from.Send, Committed: true, MaxBytes: l.responseBytes, Wait: l.fetchWait}
	for {
		answers, pause := reader.Fetch(ctx, positions...)
		l.noteThrottle(from, pause)
		if !sleep.For(ctx, pause) || !errors.Is(answers[0].Err, logread.ErrThrottled) {
			return answers
		}
	}
}

func (l *lane) noteThrottle(by *link, pause time.Duration) {
	if pause <= 0 {
		return
	}
	err, until := by.explain(errThrottled), time.Now().Add(pause+problemAfter)
	for _, c := range l.cursors {
		c.update(func(p *progress) { p.throttle, p.throttledUntil = err, until })
	}
}

var errThrottled = errors.New("a quota slows the mirror down; raise that of its user, or of the client id " + ClientID)

// copyOnce reports whether the source probably has more records.
func (l *lane) copyOnce(ctx context.Context) (isFull bool) {
	ready, positions := make([]*cursor, 0, len(l.cursors)), make([]logread.Position, 0, len(l.cursors))
	for _, c := range l.cursors {
		if c.isCompared {
			at := c.from
			at.Offset, at.MaxBytes = c.fetchAt, l.responseBytes
			ready, positions = append(ready, c), append(positions, at)
		}
	}
	if len(ready) == 0 {
		return false
	}
	asked := time.Now()
	answers := l.fetch(ctx, &l.source, positions)
	received := 0
	for i := range answers {
		received += len(answers[i].RecordBatches)
	}
	l.batches = slices.Grow(l.batches[:0], received)
	writes := l.prepare(ctx, ready, answers, asked)
	var errs []error
	for some := range slices.Chunk(writes, writesPerRequest) {
		errs = append(errs, l.send(ctx, some)...)
	}
	for i, err := range errs {
		w := &writes[i]
		if err != nil {
			l.fail(ctx, w.cursor, l.destination.explain(err))
			continue
		}
		w.cursor.next, w.fetchAt, w.cursor.lastTime = w.next, w.next, w.taken.lastTime
		if w.taken.lastBatch.Offset > 0 {
			w.update(func(p *progress) { p.last = w.taken.lastBatch })
		}
		w.succeed(w.answer, asked, nil)
		l.copiedBytes.Add(int64(w.end - w.begin))
	}
	isFull = received >= min(int(l.responseBytes)/2, minResponseBytes) && len(writes) > 0
	l.resize(received, time.Since(asked))
	if isFull {
		l.rotate(writes[len(writes)-1].cursor)
	}
	return isFull
}

// prepare appends to l.batches. It finishes the partitions that have nothing to write.
func (l *lane) prepare(ctx context.Context, cursors []*cursor, answers []logread.Answer, asked time.Time) (writes []write) {
	var out transfer.Sequence
	now := time.Now()
	for i, c := range cursors {
		a := &answers[i]
		if a.ByName {
			c.fetchedByName = now
		}
		out.Batches, out.Next = l.batches, c.next
		taken, err := c.take(a, &out, now)
		switch {
		case err != nil:
			l.fail(ctx, c, l.source.explain(err))
		case out.Next == c.next:
			c.succeed(a, asked, c.whyBehind(a))
		default:
			writes = append(writes, write{c, a, len(l.batches), len(out.Batches), out.Next, taken})
			l.batches = out.Batches
		}
	}
	return writes
}

// succeed records a fetch whose records are written. `hold` is the reason why it had none, or nil.
func (c *cursor) succeed(a *logread.Answer, asked time.Time, hold error) {
	c.failures, c.hadStop = 0, false
	c.update(func(p *progress) {
		p.advance(c.next, a.LogStartOffset, mark{a.HighWatermark, asked, c.from.LeaderEpoch})
		p.setError(hold, asked)
	})
}

// send returns an error for each write. The leader appends only at its log end, so nothing is skipped or written twice.
func (l *lane) send(ctx context.Context, writes []write) []error {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = produceVersion, -1, int32(transfer.RequestTimeout.Milliseconds()/2)
	type place struct {
		topic     [16]byte
		partition int32
	}
	topics, indexes, errs := map[[16]byte]int{}, map[place]int{}, make([]error, len(writes))
	for i, w := range writes {
		if _, has := topics[w.to.TopicID]; !has {
			topics[w.to.TopicID] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{TopicID: w.to.TopicID})
		}
		p := kmsg.ProduceRequestTopicPartition{Partition: w.to.Partition, Records: []byte{}}
		extensions.RestoredBatchesTag.Set(&p.UnknownTags, l.batches[w.begin:w.end])
		extensions.MirrorTag.Set(&p.UnknownTags, w.closedFor)
		t := &req.Topics[topics[w.to.TopicID]]
		t.Partitions = append(t.Partitions, p)
		indexes[place{w.to.TopicID, w.to.Partition}], errs[i] = i, admin.ErrNoAnswer
	}
	resp, err := l.destination.Send(ctx, req)
	if err != nil {
		return slices.Repeat([]error{err}, len(writes))
	}
	answer := resp.(*kmsg.ProduceResponse)
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			if i, has := indexes[place{t.TopicID, p.Partition}]; has {
				errs[i] = admin.NewError(p.ErrorCode, p.ErrorMessage)
			}
		}
	}
	pause := time.Duration(answer.ThrottleMillis) * time.Millisecond
	l.noteThrottle(&l.destination, pause)
	sleep.For(ctx, pause)
	return errs
}

func (l *lane) resize(received int, took time.Duration) {
	switch {
	case took > slowResponse:
		l.responseBytes /= 2
	case took < quickResponse && received >= int(l.responseBytes)/2:
		l.responseBytes *= 2
	}
	l.responseBytes = min(max(l.responseBytes, minResponseBytes), l.taken.maxResponseBytes)
}

// rotate gives the next response's room to the partitions after the one that was served last.
func (l *lane) rotate(last *cursor) {
	after := slices.Index(l.cursors, last) + 1
	l.cursors = slices.Concat(l.cursors[after:], l.cursors[:after])
}
