package follower

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// fetcher copies partitions from one leader. It uses one fetch session (KIP-227).
// It does no network I/O: fetchLoop sends the requests that
// nextRequest returns and passes the responses to handle.
//
// A request names only the partitions whose position has changed since the previous one.
// Partitions without traffic therefore cost nothing.
type fetcher struct {
	m       *Manager
	leader  ids.NodeID
	catchUp bool // see catch_up.go
	// heardAt is the time of the leader's latest response, in ms.
	heardAt atomic.Int64

	mu     sync.Mutex // guards the six fields below; no other lock is acquired while mu is held
	parts  map[partitionKey]*fetchedPartition
	added  []*fetchedPartition // added since the last request
	gone   []partitionKey      // removed since the last request
	saved  []savedStart        // saved since the last request
	warmed []coldJob           // ended since the last request
	synced []followerFlush     // shared syncs that have ended since the last request

	// Only the goroutine of fetchLoop uses the fields below.
	session, epoch int32                              // id and epoch of the fetch session; epoch 0 = the next request is a full fetch
	inSession      map[partitionKey]*fetchedPartition // the partitions that the session holds
	named          map[partitionKey]*fetchedPartition // partitions for the next request
	forgotten      []partitionKey                     // partitions to remove from the session
	delayed        []*fetchedPartition                // partitions that are not fetched until their delay has passed
	catchingUp     map[partitionKey]*fetchedPartition // partitions that are fetched, and were below the high watermark in their last response
	throttled      []*fetchedPartition                // partitions that are not fetched until the replication quota allows it
	resumeAt       int64                              // time at which the quota is checked again, in ms
	turns          uint64                             // the highest turn of a partition
	sharedSyncs    int                                // partitions that are not fetched until a sync of the file system has ended
	cold           coldQueue
	stream         streamState
	outOfRange     []*fetchedPartition              // partitions whose fetch offset the leader does not have
	moved          []*fetchedPartition              // partitions whose fetch offset the leader has only in remote storage
	unsaved        map[*fetchedPartition]ids.Offset // log start offsets that wait for the next save; see starts.go
	saving         bool                             // a save has begun, and its result has not been applied
}

type partitionKey struct {
	topic     ids.TopicID
	partition int32
}

// fetchedPartition is the state of one partition in a fetcher.
type fetchedPartition struct {
	replica.Following
	key        partitionKey
	at         replica.FetchPoint
	start      ids.Offset // the highest log start offset that the leader may be told
	positioned bool       // whether the position of the next fetch is known
	retryAt    int64      // time at which a delayed partition is fetched again, in ms
	failures   int        // in a row
	turn       uint64     // orders partitions by when they last got records; 0 if the order is left to the leader

	leaderHighWatermark ids.Offset // in the latest response with records

	probe probeState
	truncations
	syncing atomic.Bool // a sync of the latest truncation is queued or running

	// See catch_up.go.
	lagUnknown bool  // the replica is outside the ISR, and has had no response yet
	staysUntil int64 // time before which the partition does not move to the catch-up fetcher, in ms

	// See remote.go.
	leaderStart ids.Offset // the log start offset of the leader
	skipping    atomic.Bool
	skipFailure atomic.Pointer[error]
}

// truncations describes the truncations of a follower in one leader epoch.
type truncations struct {
	removedEpoch ids.LeaderEpoch // the last epoch of which a truncation has removed all records; 0 if none
	truncatedTo  ids.Offset      // the log end after the latest truncation; NoOffset if there was none
	stalls       int             // truncations in a row that have not ended before the previous one
}

func newFetchedPartition(p *replica.Partition, epoch ids.LeaderEpoch) *fetchedPartition {
	return &fetchedPartition{Following: replica.Following{Partition: p, Epoch: epoch},
		key: partitionKey{p.TopicID(), p.TP().Partition}, start: ids.NoOffset,
		truncations: truncations{truncatedTo: ids.NoOffset}, probe: probeState{due: true}}
}

func newFetcher(m *Manager, leader ids.NodeID) *fetcher {
	return &fetcher{m: m, leader: leader, parts: map[partitionKey]*fetchedPartition{},
		inSession: map[partitionKey]*fetchedPartition{}, named: map[partitionKey]*fetchedPartition{}, catchingUp: map[partitionKey]*fetchedPartition{}}
}

// add starts to fetch the partition p in a leader epoch.
func (f *fetcher) add(p *replica.Partition, epoch ids.LeaderEpoch) {
	fp := newFetchedPartition(p, epoch)
	fp.lagUnknown = !f.catchUp && !fp.InISR()
	f.insert(fp)
}

// insert starts to fetch a partition. If the fetcher already fetches it in another epoch, the fetch restarts in the new epoch.
func (f *fetcher) insert(fp *fetchedPartition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if old := f.parts[fp.key]; old != nil {
		if old.Epoch == fp.Epoch && old.Partition == fp.Partition {
			return
		}
		old.Removed.Store(true)
	}
	f.parts[fp.key] = fp
	f.added = append(f.added, fp)
}

// remove stops fetching p. It returns true if the fetcher has no partitions left.
func (f *fetcher) remove(p *replica.Partition) (empty bool) {
	key := partitionKey{p.TopicID(), p.TP().Partition}
	f.mu.Lock()
	defer f.mu.Unlock()
	if old := f.parts[key]; old != nil {
		old.Removed.Store(true)
		delete(f.parts, key)
		f.gone = append(f.gone, key)
	}
	return len(f.parts) == 0
}

// applyChanges adds and removes the partitions for which add() or remove() was called since the last
// request.
func (f *fetcher) applyChanges() {
	f.mu.Lock()
	added, gone := f.added, f.gone
	f.added, f.gone = nil, nil
	f.mu.Unlock()
	if len(added)+len(gone) == 0 {
		return
	}
	removed := func(fp *fetchedPartition) bool { return fp.Removed.Load() }
	maps.DeleteFunc(f.named, func(_ partitionKey, fp *fetchedPartition) bool { return removed(fp) })
	f.delayed, f.outOfRange = slices.DeleteFunc(f.delayed, removed), slices.DeleteFunc(f.outOfRange, removed)
	f.throttled = slices.DeleteFunc(f.throttled, removed)
	maps.DeleteFunc(f.catchingUp, func(_ partitionKey, fp *fetchedPartition) bool { return removed(fp) })
	f.forgotten = append(f.forgotten, gone...)
	for _, fp := range added {
		if !removed(fp) {
			f.named[fp.key] = fp
		}
	}
}

// nextRequest returns the next fetch request. If there is nothing to fetch now, it returns nil and the
// time until the next retry of a delayed partition, 0 if no partition is delayed.
func (f *fetcher) nextRequest(now int64) (req *kmsg.FetchRequest, wait time.Duration) {
	f.applyChanges()
	f.applySavedStarts()
	f.resumeCold()
	f.resumeSynced()
	nextRetry := f.retryDelayed(now)
	if f.epoch == 0 { // a full request
		for _, key := range f.forgotten {
			delete(f.inSession, key) // such a partition is in f.named, or it is delayed or no longer followed
		}
		for key, fp := range f.inSession {
			if f.named[key] == nil && !fp.Removed.Load() {
				f.named[key] = fp
			}
		}
		clear(f.inSession)
	}
	delayed := len(f.delayed)
	named := f.flushLogs(f.namedPartitions())
	isBusy := f.cold.busy() || f.sharedSyncs > 0
	if isBusy || len(f.delayed) > delayed {
		nextRetry = coldPoll
	}
	if len(named) == 0 && len(f.inSession) == 0 {
		f.endSession()
		if isBusy {
			return nil, nextRetry
		}
		return nil, f.retryDelayed(now) // again, because namedPartitions delays partitions whose log cannot be opened
	}
	req = f.m.fetchRequest()
	f.stream.requests, f.stream.handled = f.stream.requests+1, 0
	if nextRetry > 0 { // otherwise a delayed partition would wait until one of the others has records
		req.MaxWaitMillis = min(req.MaxWaitMillis, int32(nextRetry.Milliseconds()))
	}
	req.SessionID, req.SessionEpoch = f.session, f.epoch
	for _, key := range f.forgotten {
		t := kmsg.NewFetchRequestForgottenTopic()
		t.TopicID, t.Partitions = key.topic, []int32{key.partition}
		req.ForgottenTopics = append(req.ForgottenTopics, t)
	}
	f.forgotten = f.forgotten[:0]
	f.addNamed(req, named)
	f.markProbes(req, named)
	return req, 0
}

// retryDelayed adds partitions to the next request when their delay after an error has ended, or when the replication
// quota allows it. The result `wait` is the shortest remaining delay, 0 if no partition is delayed.
func (f *fetcher) retryDelayed(now int64) (wait time.Duration) {
	wait = f.resumeThrottled(now)
	f.delayed = slices.DeleteFunc(f.delayed, func(fp *fetchedPartition) bool {
		if fp.retryAt <= now {
			f.named[fp.key] = fp
			return true
		}
		if d := time.Duration(fp.retryAt-now) * time.Millisecond; wait == 0 || d < wait {
			wait = d
		}
		return false
	})
	return wait
}

// namedPartitions returns the partitions to name in the next request, in the order of compareTurns. For a new
// partition, it opens the log to determine the fetch offset.
func (f *fetcher) namedPartitions() []*fetchedPartition {
	named := f.openLogs(slices.SortedFunc(maps.Values(f.named), compareTurns))
	named = slices.DeleteFunc(named, f.awaitsTruncation)
	f.pruneForgotten()
	if clear(f.named); len(named)+len(f.cold.waiting) > 1024 { // a map does not shrink, and each request iterates over this one
		f.named = map[partitionKey]*fetchedPartition{}
	}
	return slices.DeleteFunc(named, func(fp *fetchedPartition) bool {
		if fp.positioned {
			return false
		}
		at, err := fp.BeginFollowing()
		if err != nil {
			f.retryLater(fp, err)
			return true
		}
		if fp.start == ids.NoOffset {
			fp.start = at.LogStart
		}
		fp.at, fp.positioned = at, true
		f.noteStart(fp)
		return false
	})
}

// pruneForgotten shortens the list f.forgotten. It removes partitions that the session does not
// contain and partitions that the request names.
func (f *fetcher) pruneForgotten() {
	f.forgotten = slices.DeleteFunc(f.forgotten, func(key partitionKey) bool {
		if f.inSession[key] == nil || f.named[key] != nil {
			return true
		}
		delete(f.inSession, key)
		return f.epoch == 0
	})
}

// addNamed adds partitions to the request, grouped by topic.
func (f *fetcher) addNamed(req *kmsg.FetchRequest, named []*fetchedPartition) {
	most := f.m.Config().Int(prop.ReplicaFetchMaxBytes)
	free := make([]kmsg.FetchRequestTopicPartition, len(named)) // the topics take their partitions from it in turn
	for i, fp := range named {
		f.inSession[fp.key] = fp
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != fp.key.topic {
			t := kmsg.NewFetchRequestTopic()
			t.TopicID, t.Topic, t.Partitions = fp.key.topic, fp.Partition.TP().Topic, free[i:i]
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch = fp.key.partition, int32(fp.Epoch)
		p.FetchOffset, p.LastFetchedEpoch, p.LogStartOffset = int64(fp.at.Offset), int32(fp.at.LastEpoch), int64(min(fp.at.LogStart, fp.start))
		p.PartitionMaxBytes = most
		if fp.lagUnknown {
			p.PartitionMaxBytes = 1
		}
		if fp.at.HighWatermark != ids.NoOffset {
			p.HighWatermark = int64(fp.at.HighWatermark)
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
}

// compareTurns puts the partition that has got records last at the end, because a response may have room for only the
// first ones. Partitions that are caught up are sorted by topic.
func compareTurns(a, b *fetchedPartition) int {
	return cmp.Or(cmp.Compare(a.turn, b.turn), compareKeys(a.key, b.key))
}

func compareKeys(a, b partitionKey) int {
	return cmp.Or(slices.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.partition, b.partition))
}

// endSession makes the next request a full fetch. That request still names the old session, so that
// the leader closes the old session. Otherwise, a delayed request of the old session could overwrite
// the offsets that a later request has reported.
func (f *fetcher) endSession() { f.epoch = 0 }

// handle processes the leader's response to the last request. An error means that the leader refused
// the whole request.
func (f *fetcher) handle(resp *kmsg.FetchResponse) error {
	if resp.ErrorCode != 0 {
		f.endSession()
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	f.nextEpoch(resp.SessionID)
	f.handlePartitions(resp, nil)
	return nil
}

// handlePartitions applies the partitions of a response. If `accept` is not nil, it gets each with its index, and may skip it.
func (f *fetcher) handlePartitions(resp *kmsg.FetchResponse, accept func(int, *fetchedPartition, *kmsg.FetchResponseTopicPartition) bool) {
	f.heardAt.Store(f.m.Monotonic())
	var quotaDelay time.Duration
	before := 0
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			r := &t.Partitions[j]
			fp := f.inSession[partitionKey{t.TopicID, r.Partition}]
			if fp != nil && !fp.Removed.Load() && (accept == nil || accept(before+j, fp, r)) { // another fetcher may have it
				quotaDelay = max(quotaDelay, f.handlePartition(fp, r))
			}
		}
		before += len(t.Partitions)
	}
	if quotaDelay > 0 {
		f.throttle(quotaDelay)
	}
}

// nextEpoch advances the session epoch after a response, or starts the session that the leader has
// created. The session id 0 means that there is no session.
func (f *fetcher) nextEpoch(session int32) {
	switch {
	case session == 0:
		f.session, f.epoch = 0, 0
	case f.epoch == 0 || f.epoch == math.MaxInt32:
		f.session, f.epoch = session, 1
	default:
		f.epoch++
	}
}

// handlePartition applies the response for one partition. It returns the time until the follower's quota allows more.
func (f *fetcher) handlePartition(fp *fetchedPartition, r *kmsg.FetchResponseTopicPartition) (quotaDelay time.Duration) {
	delete(f.catchingUp, fp.key)
	var at replica.FetchPoint
	arrival, _ := extensions.ArrivalTag.Get(&r.UnknownTags)
	err := kerr.ErrorForCode(r.ErrorCode)
	fp.probe.due = f.stream.open && (err != nil || r.DivergingEpoch.EndOffset >= 0)
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		f.outOfRange = append(f.outOfRange, fp)
		return 0
	case errors.Is(err, kerr.OffsetMovedToTieredStorage):
		f.movedToRemote(fp, ids.Offset(r.LogStartOffset))
		return 0
	case err != nil:
	case r.DivergingEpoch.EndOffset >= 0:
		at, err = fp.truncate(ids.OffsetAndEpoch{Offset: ids.Offset(r.DivergingEpoch.EndOffset), Epoch: ids.LeaderEpoch(r.DivergingEpoch.Epoch)})
	case f.learnLag(fp, ids.Offset(r.HighWatermark)):
		return 0
	case len(r.RecordBatches) > 0 && fp.ColdForAppend() &&
		f.postpone(coldJob{fp: fp, records: r.RecordBatches, arrival: arrival,
			highWatermark: ids.Offset(r.HighWatermark), logStart: ids.Offset(r.LogStartOffset)}):
		return fp.QuotaDelay(len(r.RecordBatches))
	default:
		fp.leaderHighWatermark = ids.Offset(r.HighWatermark)
		at, err = fp.Replicate(r.RecordBatches, ids.Offset(r.HighWatermark), ids.Offset(r.LogStartOffset), arrival)
	}
	if err != nil {
		f.retryLater(fp, err)
		return 0
	}
	f.continueAt(fp, at)
	quotaDelay = f.charge(fp, len(r.RecordBatches), ids.Offset(r.HighWatermark))
	if r.DivergingEpoch.EndOffset < 0 {
		f.moveIfDue(fp, ids.Offset(r.HighWatermark))
	}
	return quotaDelay
}

var errEpochsGoBack = errors.New("the leader reports its own records as diverging, because the " +
	"leader epochs in its log decrease: delete the records up to the " +
	"end of its highest epoch, or copy them to a new topic")

var errStillDiverges = errors.New("the log still diverges from the leader's after a truncation: run 'gregor check' on both")

// truncate follows a leader that reports a divergence. If the follower has copied a removed epoch again, it refuses: each
// round would set the same records aside, until the disk is full. In one leader epoch, each truncation should end
// before the previous one. Any other returns an error, so that the fetcher pauses.
func (fp *fetchedPartition) truncate(leader ids.OffsetAndEpoch) (replica.FetchPoint, error) {
	if fp.removedEpoch > 0 && fp.at.LastEpoch == fp.removedEpoch {
		return replica.FetchPoint{}, errEpochsGoBack
	}
	at, err := fp.TruncateToLeader(leader)
	if err != nil {
		return at, err
	}
	if at.LastEpoch < fp.at.LastEpoch {
		fp.removedEpoch = fp.at.LastEpoch
	}
	progressed := fp.truncatedTo == ids.NoOffset || at.Offset < fp.truncatedTo
	fp.truncatedTo = at.Offset
	if progressed {
		fp.stalls = 0
		return at, nil
	}
	fp.failures = fp.stalls // an append between two truncations must not shorten the pause
	fp.stalls++
	return at, errStillDiverges
}

// continueAt sets the position of the next fetch.
func (f *fetcher) continueAt(fp *fetchedPartition, at replica.FetchPoint) {
	fp.failures = 0
	if at != fp.at || fp.probe.due {
		fp.at = at
		f.named[fp.key] = fp
		f.noteStart(fp)
	}
}

// exclude removes a partition from the next request and from the fetch session.
func (f *fetcher) exclude(fp *fetchedPartition) {
	fp.probe.due = true
	delete(f.catchingUp, fp.key)
	delete(f.named, fp.key)
	f.forgotten = append(f.forgotten, fp.key)
}

// fetchRequest returns a fetch request with the settings of this broker, without session
// and partitions.
func (m *Manager) fetchRequest() *kmsg.FetchRequest {
	v := m.Config()
	req := kmsg.NewPtrFetchRequest()
	req.Version = replica.FetchVersion(m.Image().Features.MetadataVersion())
	req.ReplicaID = int32(m.Node)
	if req.Version >= 15 {
		req.ReplicaID = -1
		req.ReplicaState.ID, req.ReplicaState.Epoch = int32(m.Node), m.BrokerEpoch()
	}
	req.MaxWaitMillis, req.MinBytes = v.Int(prop.ReplicaFetchWaitMaxMs), v.Int(prop.ReplicaFetchMinBytes)
	req.MaxBytes = v.Int(prop.ReplicaFetchResponseMaxBytes)
	return req
}
