package coord

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
)

// Delays before markers are sent again to partitions that did not accept them.
const (
	firstMarkerRetry = 20 * time.Millisecond
	lastMarkerRetry  = 200 * time.Millisecond // a new leader gets its marker after at most this time
	markerTimeout    = 30 * time.Second       // time limit for one request to another broker
)

// markerWriter writes markers to partitions of this broker and of other brokers. It implements
// txn.MarkerWriter.
type markerWriter struct {
	node     ids.NodeID
	replicas *replica.Manager
	image    func() *image.Image
	now      func() time.Time
	groups   *Groups
	peers    *peers
	logger   *zap.Logger
	attempts atomic.Int64              // the last ids.MarkerAttempt.Number
	tasks    sync.Map                  // the *markerTask in progress, by transactional id
	warned   atomic.Pointer[time.Time] // see warnIfLate
}

// WriteMarkers implements txn.MarkerWriter.
func (w *markerWriter) WriteMarkers(m *txnstate.Markers, epoch ids.LeaderEpoch, active func() bool, acknowledge, done func()) (unmarked func() []ids.TopicPartition) {
	t := &markerTask{w: w, id: m.TransactionalID, active: active, done: done, left: len(m.Partitions), began: time.Now(),
		startedAt: m.StartedAt, partitions: m.Partitions, marked: make([]bool, len(m.Partitions)),
		marker: runtime.Marker{ProducerID: m.Producer.ID, ProducerEpoch: m.Producer.Epoch, CoordinatorEpoch: int32(epoch), Commit: m.Commit, TransactionVersion: m.Version}}
	t.response = newEndResponse(w.image(), m.Partitions, acknowledge)
	t.warning = time.AfterFunc(extensions.LongMarkerWait, t.warnIfLate) // an attempt may wait for replicas without failing
	w.tasks.Store(t.id, t)
	t.send(m.Partitions, 1)
	return t.unmarked
}

// markerTask writes the markers of one transaction. No partition waits for the result of another one.
type markerTask struct {
	w      *markerWriter
	id     string
	marker runtime.Marker
	active func() bool
	done   func()

	response *endResponse

	partitions []ids.TopicPartition // sorted
	startedAt  int64                // see txnstate.Markers
	began      time.Time
	warning    *time.Timer
	failure    atomic.Pointer[error] // of the latest attempt that has failed

	mu      sync.Mutex           // guards the fields below
	marked  []bool               // marked[i] is true when partitions[i] has its marker
	left    int                  // partitions without their marker, including the renamed ones
	renamed []ids.TopicPartition // see withRenamed
}

// send writes the marker to the partitions. It does not block, because the coordinator's goroutine calls it. Partitions
// that fail are tried again after a delay that grows with attempt, which counts from 1.
func (t *markerTask) send(partitions []ids.TopicPartition, attempt int) {
	img, m := t.w.image(), t.marker
	m.Attempt.Number = t.w.attempts.Add(1) // before the check, so that the attempt is older than those of the next coordinator
	if !t.active() {
		t.end()
		return
	}
	if t.isReplaced(img) {
		t.retry(partitions, attempt) // only t.active may end the task
		return
	}
	byLeader := map[ids.NodeID][]ids.TopicPartition{}
	for _, tp := range t.withRenamed(img, partitions) {
		if p := img.Topics.Partition(tp); p != nil {
			byLeader[p.Leader] = append(byLeader[p.Leader], tp)
		} else {
			t.finish(tp, nil) // the topic was deleted or renamed
		}
	}
	for node, list := range byLeader {
		switch node {
		case ids.NoNode:
			t.failure.Store(new(errors.New("a partition has no leader")))
			t.retry(list, attempt)
		case t.w.node:
			go t.writeHere(img, m, list, attempt)
		default:
			for part := range slices.Chunk(list, frame.MaxUnknownTags) { // each topic has a private tag
				go t.sendTo(node, markerRequest(img, m, part), part, attempt)
			}
		}
	}
}

// renameSlackMs allows for the difference between the clocks of the nodes, and for the time until they apply a rename.
const renameSlackMs = 10_000

// withRenamed adds the partitions that have had one of these names during the transaction, each only once in a task. The
// old name gets its marker too, because another topic may have it by now. A marker without a transaction has no effect.
func (t *markerTask) withRenamed(img *image.Image, partitions []ids.TopicPartition) []ids.TopicPartition {
	all := slices.Clip(partitions)
	for _, tp := range partitions {
		for _, r := range img.FormerName(tp.Topic).Renames {
			topic := img.Topics.ByID(r.ID)
			if topic == nil || r.At+renameSlackMs < t.startedAt {
				continue
			}
			if now := (ids.TopicPartition{Topic: topic.Name, Partition: tp.Partition}); t.addRenamed(now) {
				all = append(all, now)
			}
		}
	}
	return all
}

// addRenamed reports whether the partition is new to the task.
func (t *markerTask) addRenamed(tp ids.TopicPartition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(t.partitions, tp) || slices.Contains(t.renamed, tp) {
		return false
	}
	t.renamed = append(t.renamed, tp)
	t.left++
	return true
}

// isReplaced reports whether img has taken the transaction from this broker. A hung disk can delay the end of this
// coordinator. Its markers must not get the topic ids and leader epochs of such an image: a partition to which
// the successor has appended no marker would accept them.
func (t *markerTask) isReplaced(img *image.Image) bool {
	topic := img.Topics.ByName(ids.TransactionsTopic)
	if topic == nil || len(topic.Partitions) == 0 {
		return false
	}
	p := topic.Partitions[staterecords.PartitionFor(t.id, int32(len(topic.Partitions)))]
	return p.Leader != t.w.node
}

func (t *markerTask) retry(partitions []ids.TopicPartition, attempt int) {
	if len(partitions) > 0 {
		t.response.send()
		t.warnIfLate()
		time.AfterFunc(backoff.Delay(firstMarkerRetry, lastMarkerRetry, attempt), func() { t.send(partitions, attempt+1) })
	}
}

// writeHere writes the marker into partitions that this broker leads.
func (t *markerTask) writeHere(img *image.Image, m runtime.Marker, list []ids.TopicPartition, attempt int) {
	watches := make(map[ids.TopicPartition]*localWatch, len(list)) // all begin now, because a hung disk may block every writer
	for _, tp := range list {
		watches[tp] = watchLocal(t.w.image, t.w.node, tp, func() { t.send([]ids.TopicPartition{tp}, 1) })
	}
	EachPartition(list, func(tp ids.TopicPartition) {
		m, topic := m, img.Topics.ByName(tp.Topic)
		m.Attempt.Topic, m.Attempt.LeaderEpoch = topic.ID, topic.Partitions[tp.Partition].LeaderEpoch
		t.w.Write(tp, m, func(err error) {
			if watches[tp].stop() && !t.finish(tp, err) {
				t.retry([]ids.TopicPartition{tp}, attempt)
			}
		})
	})
}

// maxMarkerWriters is the largest number of goroutines for one call of EachPartition.
const maxMarkerWriters = 32

// EachPartition calls write() for each partition, and returns after the last call. The calls run concurrently, so
// that a partition whose disk hangs does not delay the markers of the others.
func EachPartition(list []ids.TopicPartition, write func(ids.TopicPartition)) {
	parallel.For(maxMarkerWriters, len(list), func(i int) { write(list[i]) })
}

// sendTo writes the marker into partitions that another broker leads. If a partition gets another leader before the
// broker answers, this leader gets the marker at once, provided that the first copy can do no harm. The answer to the
// first copy is then ignored: only the latest attempt may complete a partition (replica.MarkerFence).
func (t *markerTask) sendTo(node ids.NodeID, req *kmsg.WriteTxnMarkersRequest, list []ids.TopicPartition, attempt int) {
	ctx, watch := watchLeader(t.w.image, node, list, markerTimeout, func(moved []ids.TopicPartition) { t.send(moved, 1) })
	outcome, err := t.w.request(ctx, watch, req, list)
	var failed []ids.TopicPartition
	for _, tp := range watch.stop() {
		code, answered := outcome[tp]
		result := kerr.ErrorForCode(code)
		if !answered {
			result = cmp.Or(err, errors.New("no answer for the partition"))
		}
		if !t.finish(tp, result) {
			failed = append(failed, tp)
		}
	}
	t.retry(failed, attempt)
}

// finish stores the result of one partition, and reports whether the partition needs no other attempt. After the
// last partition it ends the task.
func (t *markerTask) finish(tp ids.TopicPartition, err error) bool {
	again := err != nil && !superseded(err)
	if err != nil {
		t.w.logger.Debug("a transaction marker was not written", zap.String("transactional_id", t.id), zap.Stringer("partition", tp),
			zap.Bool("again", again), zap.Error(err))
	}
	if again {
		t.failure.Store(new(failure.WithFix(err)))
		return false
	}
	t.response.onMarked(tp)
	t.mu.Lock()
	if i, ok := slices.BinarySearchFunc(t.partitions, tp, ids.TopicPartition.Compare); ok {
		t.marked[i] = true
	}
	t.left--
	over := t.left == 0
	t.mu.Unlock()
	if over {
		t.end()
		t.done()
	}
	return true
}

func (t *markerTask) end() {
	t.response.send()
	t.warning.Stop()
	t.w.tasks.CompareAndDelete(t.id, t)
}

// unmarked returns the partitions that have no marker yet.
func (t *markerTask) unmarked() []ids.TopicPartition {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []ids.TopicPartition
	for i, tp := range t.partitions {
		if !t.marked[i] {
			out = append(out, tp)
		}
	}
	return out
}

// superseded reports whether the partition refuses the marker because it has seen a later epoch of the
// producer. The coordinator assigns a later epoch only after all markers of the transaction are
// written. The transaction is therefore no longer open in this partition, and the marker counts as
// written.
//
// Apache Kafka before 4.3 also refuses a marker that is sent twice (KAFKA-19999). Apache's coordinator
// then sends no more markers of the transaction. The other partitions and the producer have to wait
// until another broker becomes the coordinator.
func superseded(err error) bool {
	return errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, producers.ErrInvalidEpoch)
}

// Write appends a marker to a partition that this broker leads. It calls done() once: when the marker
// is committed, or when the marker could not be written.
func (w *markerWriter) Write(tp ids.TopicPartition, m runtime.Marker, done func(error)) {
	if tp.Topic == ids.OffsetsTopic {
		w.groups.EndTransaction(tp.Partition, m, done) // the group coordinator has to apply the marker
		return
	}
	data, err := m.Batch(w.now().UnixMilli())
	if err != nil {
		done(err)
		return
	}
	w.replicas.Append(tp, data, markerOptions(&m, ids.NoEpoch), func(r replica.AppendResult) { done(r.Err) })
}

func markerOptions(m *runtime.Marker, epoch ids.LeaderEpoch) replica.AppendOptions {
	o := replica.AppendOptions{Acks: -1, Origin: partlog.Coordinator, Epoch: epoch}
	if m.TransactionVersion >= 2 {
		o.Origin = partlog.MarkerTV2
	}
	if m.Attempt.Number != 0 {
		o.Fence = &replica.MarkerFence{MarkerAttempt: m.Attempt, ProducerID: m.ProducerID, CoordinatorEpoch: m.CoordinatorEpoch}
	}
	return o
}

// WriteMarker appends a marker that another coordinator sent. After an error of a group coordinator, Apache
// Kafka's coordinator does not repeat the marker. These errors are therefore replaced by
// NOT_LEADER_OR_FOLLOWER, after which it does.
func (t *Transactions) WriteMarker(a conn.Arrival, tp ids.TopicPartition, m runtime.Marker, done func(error)) {
	if m.Attempt.Number == 0 && m.TransactionVersion < 2 && !t.lateMarkers.admit(a, producerPartition{m.ProducerID, tp}, tp) {
		done(kerr.NotLeaderForPartition)
		return
	}
	t.markers.Write(tp, m, func(err error) {
		if errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.NotCoordinator) {
			err = kerr.NotLeaderForPartition
		}
		done(err)
	})
}
