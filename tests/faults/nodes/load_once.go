package nodes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// onceGroup is a share group whose members accept their jobs in the transactions that write the results.
type onceGroup struct {
	*shareGroup
	topicID [16]byte
	output  *stream         // has no history of its own
	results []history.Value // the job of each committed result; shareGroup.mu guards it and refused
	refused int
	order   onceOrder
}

func startExactlyOnce(r *run) (func() error, error) {
	s, err := r.newStream("once", r.size.part(partitions, 16, 8))
	if err != nil {
		return nil, err
	}
	g := &onceGroup{shareGroup: &shareGroup{stream: s, deliveries: make([][]history.Delivery, len(s.parts))},
		output: &stream{r: r, topic: "once-results", parts: make([]history.Partition, 1)}}
	g.order = newOnceOrder(r)
	g.finished = r.watch(&progress{name: "the transactions of the share group", controller: true})
	if err := errors.Join(r.createTopic(r.replicated(g.output.topic, 1)), r.retry("the setting for transactions", g.enable)); err != nil {
		return nil, err
	}
	jobs := s.newProducer("jobs", load.Idempotent)
	jobs.shape = g.order.shape
	if !r.size.on(virtual) {
		jobs.isAhead = g.hasBacklog
	}
	jobs.produce(2)
	g.output.consume("the reader of results", []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}, func(p kgo.FetchTopicPartition) {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, record := range p.Records {
			g.results = append(g.results, load.Seen(record).Value)
		}
	})
	for i := range 3 + r.size.part(clients, 4, 5) {
		w := &onceWorker{onceGroup: g, name: fmt.Sprint("once-worker-", i), old: i%2 == 1}
		w.rnd = random(r.seed, w.name)
		r.read(func(ctx context.Context) {
			for ; ctx.Err() == nil; r.pause(ctx, tick) {
				w.session(ctx)
			}
		})
	}
	return g.judge, nil
}

// hasBacklog reports whether many jobs have no result yet. Only a new job counts as progress, so workers that lack CPU
// and fall ever further behind would look like a hang.
func (g *onceGroup) hasBacklog(sent int) bool {
	const maxBacklog = 200
	g.mu.Lock()
	defer g.mu.Unlock()
	return sent-len(g.results) > maxBacklog
}

// enable turns transactions on. The broker that has the later configs of shareGroup.configure also has this one.
func (g *onceGroup) enable(ctx context.Context) error {
	topics, err := g.r.metadata(ctx, 0, g.topic)
	if err != nil {
		return err
	}
	g.topicID = topics[0].TopicID
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: g.topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "gregor.share.transactions.enable", Value: new("true")},
			{Name: "gregor.share.order", Value: &g.order.scope}, {Name: "gregor.share.order.max.records", Value: &g.order.perKey}}}}
	if resp, err := alter.RequestWith(ctx, g.r.client); err != nil {
		return err
	} else if err := kerr.ErrorForCode(resp.Resources[0].ErrorCode); err != nil {
		return err
	}
	return g.configure(ctx)
}

// onceWorker is a member with a transactional producer.
type onceWorker struct {
	*onceGroup
	name     string
	old      bool // it uses the first generation of transactions
	rnd      *rand.Rand
	producer *kgo.Client
	overdue  []*kgo.Record // jobs that it has released, and will process nevertheless
}

// session processes jobs until a transaction fails or is abandoned. The next session fences this one.
func (w *onceWorker) session(ctx context.Context) {
	alive, cancel := context.WithCancel(ctx)
	versions := kversion.Tip()
	if w.old {
		versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11)
		versions.SetMaxKeyVersion(kmsg.TxnOffsetCommit.Int16(), 3)
		versions.SetMaxKeyVersion(kmsg.EndTxn.Int16(), 3)
	}
	w.producer = w.r.newClient(kgo.WithContext(alive), kgo.MaxVersions(versions), kgo.TransactionalID(w.name), kgo.TransactionTimeout(5*w.r.session()))
	defer w.producer.Close()
	session := &shareSession{r: w.r, results: map[int32]bool{}}
	member := w.r.newClient(kgo.ShareGroup(w.topic), kgo.ConsumeTopics(w.topic), kgo.WithHooks(session), kgo.ShareMaxRecords(1+w.rnd.Int32N(100)))
	defer member.Close()
	defer cancel()
	_, _, err := w.producer.ProducerID(alive) // aborts the transaction of the previous session
	for ; err == nil && ctx.Err() == nil; w.r.pause(ctx, tick) {
		jobs := member.PollFetches(ctx).Records()
		requested := session.polled()
		limit := time.AfterFunc(8*w.r.session(), cancel)
		for poll := range slices.Chunk(jobs, 1+len(jobs)/(1+w.rnd.IntN(2))) { // Java's client may split a response
			var claimed int64
			if err == nil {
				claimed, err = w.handle(alive, poll)
			}
			w.record(poll, requested, claimed)
		}
		if err == nil && len(w.overdue) > 0 && w.rnd.IntN(3) == 0 {
			_, err = w.transact(alive, w.overdue, false)
			w.overdue = nil
		}
		limit.Stop()
	}
}

// handle processes the jobs of one poll. It treats only early deliveries badly, so that jobs do not reach the delivery limit.
func (w *onceWorker) handle(ctx context.Context, jobs []*kgo.Record) (claimed int64, err error) {
	early := !slices.ContainsFunc(jobs, func(r *kgo.Record) bool { return r.DeliveryCount() > 2 })
	switch n := w.rnd.IntN(100); {
	case early && n < 10: // as if the locks had expired, but without the wait
		w.overdue = jobs
		return 0, nil
	case early && n < 12:
		w.r.pause(ctx, w.r.session()*9/4) // longer than a lock
	}
	return w.transact(ctx, jobs, early)
}

// record adds deliveries to the history, and acknowledges them. From its claim on, a committed job must go to nobody.
func (w *onceWorker) record(jobs []*kgo.Record, requested, claimed int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, job := range jobs {
		w.order.note(job)
		w.deliveries[job.Partition] = append(w.deliveries[job.Partition],
			history.Delivery{Value: load.Seen(job).Value, Offset: job.Offset, Count: job.DeliveryCount(), Requested: requested, Finished: claimed})
		if claimed == 0 {
			job.Ack(kgo.AckRelease)
		} else {
			job.Ack(kgo.AckAccept)
			w.finished.mark(w.r.at(job.Timestamp))
		}
	}
}

// transact runs one transaction. If that is committed, it returns the time at which the claim was confirmed.
func (w *onceWorker) transact(ctx context.Context, jobs []*kgo.Record, mayFail bool) (claimed int64, err error) {
	began := time.Now()
	results := make([]*kgo.Record, len(jobs))
	for i, job := range jobs {
		results[i] = &kgo.Record{Topic: w.output.topic, Headers: job.Headers}
	}
	if err := w.producer.BeginTransaction(); err != nil {
		return 0, err
	}
	if err := produceAndWait(ctx, w.producer, results...); err != nil {
		return 0, err
	}
	err = w.claim(ctx, jobs)
	claimed, commit := w.r.now(), err == nil
	switch n := w.rnd.IntN(100); {
	case errors.Is(err, kerr.IllegalGeneration):
		w.mu.Lock()
		w.refused++
		w.mu.Unlock()
	case err != nil:
		return 0, err
	case n < 15 && w.r.writing.Err() == nil: // so that faults meet open claims
		pause := time.Duration(w.rnd.Int64N(int64(w.r.session())))
		w.r.pause(ctx, pause)
		began = began.Add(pause)
	case mayFail && n < 25:
		commit = false
	case mayFail && n < 26:
		return 0, context.Canceled
	}
	if err = w.producer.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil || !commit {
		claimed = 0
	}
	if err == nil && w.old && time.Since(began) > w.r.timeout {
		// Without a new epoch, a request that has timed out could still arrive, and would count for the next transaction.
		err = context.DeadlineExceeded
	}
	return claimed, err
}

// claim names the jobs in a TxnOffsetCommit.
func (w *onceWorker) claim(ctx context.Context, jobs []*kgo.Record) (err error) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	if req.ProducerID, req.ProducerEpoch, err = w.producer.ProducerID(ctx); err != nil {
		return err
	}
	req.TransactionalID, req.Group, req.Topics = w.name, w.topic, []kmsg.TxnOffsetCommitRequestTopic{{Topic: w.topic, TopicID: w.topicID}}
	if w.old {
		add := kmsg.AddOffsetsToTxnRequest{TransactionalID: w.name, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch, Group: w.topic}
		if resp, err := add.RequestWith(ctx, w.producer); err != nil {
			return err
		} else if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return err
		}
	}
	offsets := map[int32][]string{}
	for _, job := range jobs {
		offsets[job.Partition] = append(offsets[job.Partition], fmt.Sprint(job.Offset))
	}
	for p, list := range offsets {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: p, Metadata: new("accept:" + strings.Join(list, ","))})
	}
	for ; ; w.r.pause(ctx, tick) {
		resp, err := req.RequestWith(ctx, w.producer)
		if err != nil {
			return err
		}
		if err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); !kerr.IsRetriable(err) {
			return err
		}
	}
}

// judge waits until every job has its result, and checks the results and the deliveries.
func (g *onceGroup) judge() error {
	logs, err := g.readReplicas(false)
	if err != nil {
		return err
	}
	var found []history.Violation
	err = g.r.await("a result for every job", func(context.Context) (left int, err error) {
		g.mu.Lock()
		defer g.mu.Unlock()
		found = nil
		for p, deliveries := range g.deliveries {
			found = append(found, history.CheckShares("the share group of "+g.parts[p].Name, logs[p][0].Records, deliveries, deliveryLimit)...)
		}
		found = append(found, history.CheckExactlyOnce(g.output.topic, valuesOf(logs, 0), g.results, slices.Concat(g.deliveries...), deliveryLimit)...)
		if i := slices.IndexFunc(found, func(v history.Violation) bool { return v.Name == "no-result" || v.Name == "undelivered" }); i >= 0 {
			return 1<<30 - len(g.results), errors.New(found[i].String())
		}
		g.r.say("exactly once: %d jobs, %d results, %d refused transactions", len(valuesOf(logs, 0)), len(g.results), g.refused)
		return 0, nil
	})
	g.r.report(found)
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Join(err, g.order.check(g.results))
}
