package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/byleader"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/console/web"
	"github.com/gregorbroker/gregor/tools/human"
)

// timeouts say when a reader gives a partition up.
type timeouts struct {
	request  time.Duration // for one response
	retry    time.Duration // for a partition without a leader, and for one lookup of the leaders
	failover time.Duration // for other repeated errors
	// waits is true if the reader waits for a quota, a silent broker or a missing controller.
	waits bool
}

var (
	// pageTimeouts leave time for the other partitions when a broker does not answer.
	pageTimeouts   = timeouts{4 * time.Second, time.Second, time.Second, false}
	streamTimeouts = timeouts{15 * time.Second, 3 * time.Second, 3 * time.Second, true}
	// exportTimeouts outlast a request to a frozen leader and its replacement, because a download cannot be continued.
	exportTimeouts = timeouts{15 * time.Second, 3 * time.Second, 45 * time.Second, true}
)

var (
	errNoLeader  = errors.New("there is no leader")
	errRecreated = errors.New("the topic was deleted and created again")
)

// cursor is the state of one partition of a reader.
type cursor struct {
	index         int // in the reader's cursors, and in a cut
	id            int32
	leader, epoch int32

	listed             bool  // the offsets of the log are known; false again after an error
	start, end, atTime int64 // of the log; atTime is -1 if no record is as late as the view's time
	stable             int64 // the first offset of an open transaction, or the end

	next, to int64 // the offsets to read are [next, to)
	// floor is the lowest offset to which `next` moves back if a batch begins before it. Reading backward then
	// fetches each batch once.
	floor int64
	done  bool
	bytes int64 // that were read, without compression

	fetchBytes int32 // for the next request
	servedIn   int   // the last round in which the partition got records
	byleader.Attempts
	err error // why the partition was given up
}

func (c *cursor) active() bool { return !c.done && c.err == nil }

// scanner decides which offsets a reader reads, and gets the records. An error ends the scan.
type scanner interface {
	// place sets the range of a cursor after its log's offsets were listed. That happens again after an error.
	place(c *cursor) error
	// visit gets each record of the range. The record is valid only during the call.
	visit(c *cursor, record *batch.Record, matches bool) error
	// advance is called after each batch. It sets c.done or another range when c.next has reached c.to.
	advance(c *cursor) error
}

// reader reads ranges of the partitions of a view. It sends Fetch requests itself, because kgo's consumer cannot read
// backward, hides the errors of partitions, and decompresses a whole response at once. One goroutine owns it.
type reader struct {
	view
	timeouts
	decoding
	cl            *kgo.Client
	monitor       *health.Monitor
	largeBatch    chan struct{}
	maxBatchBytes int64

	metadata    kmsg.MetadataResponseTopic
	cursors     []*cursor
	round       int   // counts the responses to fetches
	records     int64 // that were read
	totalBytes  int64 // of these records, without compression
	record      batch.Record
	transaction string // of the present batch: aborted, undecided or ""
	iterator    batch.Iterator
	buffer      []byte // for a small batch without its compression
}

// open returns a reader that has looked up the leaders.
func (p *pages) open(r *web.Request, v view, t timeouts) (*reader, error) {
	metadata, err := findTopic(r, "consume", v.topic, v.partition)
	if err != nil {
		return nil, err
	}
	rd := &reader{view: v, timeouts: t, cl: r.Client, monitor: r.Monitor, largeBatch: p.largeBatch, metadata: metadata,
		maxBatchBytes: r.Site.Fit(largeBatchBytes, smallBatchBytes)}
	if !metadata.IsInternal { // the records of coordinators begin with a zero byte too
		rd.decoder = p.newDecoder(r, t.request)
	}
	fetchBytes := int32(min(max(responseBytes/max(len(metadata.Partitions), 1), 16<<10), 256<<10))
	for _, part := range metadata.Partitions {
		if v.partition == allPartitions || v.partition == part.Partition {
			rd.cursors = append(rd.cursors, &cursor{index: len(rd.cursors), id: part.Partition, leader: part.Leader, epoch: part.LeaderEpoch, fetchBytes: fetchBytes})
		}
	}
	return rd, nil
}

// findTopic returns a topic with its partitions in order. It fails if the wanted partition does not exist.
func findTopic(r *web.Request, commandName, name string, wanted int32) (t kmsg.MetadataResponseTopic, _ error) {
	found, err := admin.FindTopics(r.Context(), r.Client, name)
	if err != nil {
		return t, web.Explained(r, commandName, err)
	}
	switch t = found[name]; {
	case t.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return t, missingTopicError{web.NotFound("The topic %s does not exist.", name)}
	case t.ErrorCode != 0:
		return t, web.Explained(r, commandName, admin.TopicError(t))
	case int(wanted) >= len(t.Partitions):
		return t, web.NotFound("The topic %s has no partition %d. Write a number from 0 to %d.", name, wanted, len(t.Partitions)-1)
	}
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	return t, nil
}

type missingTopicError struct{ error }

func (e missingTopicError) Unwrap() error { return e.error }

// scan reads until every partition is done or given up. The errors of partitions are in the cursors.
func (rd *reader) scan(ctx context.Context, s scanner) error {
	// A page may end at any record, and must then know the bounds of all partitions that answer.
	lacksFirstListing := func(c *cursor) bool { return c.active() && !c.listed && !c.IsFailing() }
	if err := byleader.Run(ctx, rd.jobFor(s, lacksFirstListing), byleader.Unlimited); err != nil {
		return err
	}
	return byleader.Run(ctx, rd.jobFor(s, (*cursor).active), parallelFetches)
}

// refresh looks up the leaders. After an error they stay, and report their own errors.
func (rd *reader) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, rd.retry)
	defer cancel()
	found, _ := admin.FindTopics(ctx, rd.cl, rd.topic)
	t := found[rd.topic]
	for _, p := range t.Partitions {
		switch c := rd.cursorOf(p.Partition); {
		case c == nil || !c.active():
		case t.TopicID != rd.metadata.TopicID:
			c.err = errRecreated
		default:
			c.leader, c.epoch = p.Leader, p.LeaderEpoch
			rd.metadata.Partitions[p.Partition] = p
		}
	}
}

// cursorOf returns nil if the partition is not read.
func (rd *reader) cursorOf(id int32) *cursor {
	if i, ok := slices.BinarySearchFunc(rd.cursors, id, func(c *cursor, id int32) int { return cmp.Compare(c.id, id) }); ok {
		return rd.cursors[i]
	}
	return nil
}

// fail makes a partition begin again with its leader and offsets, or gives it up.
func (rd *reader) fail(c *cursor, since time.Time, err error) {
	c.listed = false
	limit := rd.failover
	if errors.Is(err, errNoLeader) {
		limit = rd.retry
	}
	isFinal := c.Fail(since, err, limit)
	cannotRecover := !rd.waits && needsController(err, rd.monitor.State())
	if !c.done && (isFinal || cannotRecover) {
		c.err = err
	}
}

// problems returns a line for each reason why partitions were given up, or nil.
func (rd *reader) problems() error {
	const named = 30
	var reasons []error
	partitions := map[string][]int32{}
	for _, c := range rd.cursors {
		if c.err == nil {
			continue
		}
		reason := blameSilentBroker(c.err, rd.monitor.State())
		text := reason.Error()
		if partitions[text] == nil {
			reasons = append(reasons, reason)
		}
		partitions[text] = append(partitions[text], c.id)
	}
	for i, reason := range reasons {
		ids := partitions[reason.Error()]
		which := "partitions " + human.Join(ids[:min(len(ids), named)], ", ")
		if len(ids) == 1 {
			which = "partition " + web.ID(ids[0])
		} else if len(ids) > named {
			which += " and " + web.Number(len(ids)-named) + " more"
		}
		if errors.Is(reason, errNoLeader) {
			reason = errors.New(cmp.Or(admin.Leaderless(rd.metadata, ids), reason.Error()))
		}
		reasons[i] = fmt.Errorf("could not read %s: %w", which, reason)
	}
	return errors.Join(reasons...)
}
