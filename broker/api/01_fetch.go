package api

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/quota"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Fetch (v4–v18)
//
// Behaviour:
//   - The broker replies when MinBytes can be read, when a size limit is reached, when a
//     partition has an error, or after MaxWait. It also replies, with the records available,
//     when the client sends another request on the connection.
//   - The first batch in the response is complete, even if it exceeds the limits (KIP-74).
//   - Records are sent from the log file to the socket without a copy in memory. Only the other
//     fields of the response are encoded in memory.
//   - A follower's fetch also reports its progress (replica.Partition.Read). If this progress
//     commits records, the producers of these records are answered before the follower.
//   - A follower may learn that a broker is the new leader before that broker has the new
//     metadata. The fetch then waits for the broker's metadata, until MaxWait at most. An error
//     would be slower, because Apache Kafka's followers pause for a second after an error.
//   - Records outside the page cache are read from the disk while the request waits, so they delay no other partition
//     (fetch_cold.go).
//   - Records in remote storage are downloaded while the request waits, also after it has ended (KIP-405).
//   - A consumer gets only the dead letters whose jobs it may read (letter_filter.go).
//   - A follower of gregor may ask for a stream of responses (fetch_stream.go).
//   - Followers serve consumers from version 11 on (KIP-392). So does a leader that may have been replaced.
//
// Versions: 4 isolation, 5 log start offset, 7 sessions (KIP-227), 9 leader epoch (KIP-320), 10 zstd,
// 11 rack and preferred replica (KIP-392), 12 flexible and diverging epoch (KIP-595), 13 topic ids
// (KIP-516), 15 replica state (KIP-903), 16 node endpoints (KIP-951), 17 directory ids (KIP-853), 18
// the follower's high watermark (KIP-1166).

// FetchConfig is the part of the broker's configuration that concerns fetches.
type FetchConfig struct {
	MaxBytes int32 // fetch.max.bytes; 0 means the default
	// RackAware makes consumers read from a follower in their rack (KIP-392,
	// replica.selector.class). Rack is broker.rack.
	RackAware bool
	Rack      string
	// WaitingBytes limits the memory of the fetches of consumers that wait for records; 0 means no limit.
	WaitingBytes int64
}

// defaultFetchMaxBytes is the default of fetch.max.bytes.
const defaultFetchMaxBytes = 55 << 20

type fetch struct {
	replicas   *replica.Manager
	sessions   *fetchsession.Cache
	leaders    leaderHints
	config     FetchConfig
	access     *Authorizer
	quotas     *quota.Service
	followers  followerConns
	referrals  *referrals
	turns      sync.Map     // *conn.Conn → *turns; only connections that have met cold records without a session
	waitMemory *fair.Budget // nil without FetchConfig.WaitingBytes
}

func newFetch(p Parts) Handle {
	h := &fetch{
		replicas: p.Replicas, sessions: p.Sessions, leaders: leaderHints{p.Node, p.Replicas}, config: p.Fetch,
		access: p.Authorizer, quotas: p.Quotas, followers: followerConns{replicas: p.Replicas}, referrals: p.referrals,
	}
	if n := h.config.WaitingBytes; n > 0 {
		h.waitMemory = fair.NewBudget(n)
	}
	if h.config.MaxBytes == 0 {
		h.config.MaxBytes = defaultFetchMaxBytes
	}
	return Typed(h.handle)
}

// fetchCall is one Fetch request that is being processed. Only one goroutine uses it at a time: first
// the connection's goroutine, and after a wait the goroutine that ended the wait.
type fetchCall struct {
	h        *fetch
	c        *conn.Call
	req      *kmsg.FetchRequest
	version  int16
	session  *fetchsession.Fetch
	reads    []read                 // reads[i] belongs to session.Partitions[i]
	unused   []partitionRead        // allocated for the next partitions that exist
	buffers  *fetchBuffers          // nil for a consumer
	max      int                    // maximum bytes of records in the reply; if it is negative, every partition gets an error
	min      int                    // bytes to wait for
	follower *replica.FollowerFetch // nil for a consumer
	stream   *fetchStream           // nil if the request has one response
	access   access
	readable string // the topic that access has allowed last
	hasRead  bool   // the partitions were read before
	repairs  bool   // see isForRepair
	loads    int    // partitions of the last read that wait for the disk
	metCold  bool   // a read of this request has met cold records
	// wakes lists the partitions whose waiting fetches are woken after a follower's reply. It is nil after the
	// first read, because only the first read records a follower's progress.
	wakes *replica.Wakes

	reserved fair.Holding // bytes of fetch.waitMemory
	deadline time.Time
	// last is true if the broker must reply after the next read, even without enough data. This is the
	// case after the deadline, or when the client has sent another request.
	last        atomic.Bool
	closed      atomic.Bool // the connection has ended
	interrupted atomic.Bool // the client has sent another request
	awaitsLoads bool        // the request is parked because of mustAwaitLoads
	// behind is true while the request waits for newer metadata, which the follower already has.
	behind bool
	waiter atomic.Pointer[wait.Waiter] // nil until the request is parked for the first time
}

// read contains the result for one partition.
type read struct {
	*partitionRead // &nothingRead until the partition is found
	// topic is the name of a topic that the client requests by id. It is empty until a request of the
	// session has found the topic.
	topic string
	// preferred is the follower that the consumer should read from, NoNode for none.
	preferred ids.NodeID
	code      int16
	// known is true after a read of this request has found the partition in the metadata. If a later read
	// does not find the partition, it was deleted, and the response contains an error.
	known bool
	// unknown is true if the metadata does not contain the partition, or if the client may not read it. As
	// in Kafka, the request still waits for records of other partitions. The partition's list of aborted
	// transactions is empty in the response, not null.
	unknown bool
	// behind is set if the follower has newer metadata of the partition than this broker.
	behind bool
}

// partitionRead is the part of read that only existing partitions need. A request may name 100,000
// partitions that do not exist.
type partitionRead struct {
	part    *replica.Partition
	res     replica.ReadResult
	options replica.ReadOptions
}

func (h *fetch) handle(c *conn.Call, req *kmsg.FetchRequest) {
	c.DropBody()
	f := &fetchCall{h: h, c: c, req: req, version: req.Version, access: h.access.of(c)}
	isBroker := replicaID(req) >= 0 && f.access.cluster(opClusterAction)
	if err := c.Conn.SetFollower(isBroker && h.followers.isRegistered(req)); err != nil {
		c.Close(err)
		return
	}
	if isBroker {
		f.buffers = followerBuffers.Get().(*fetchBuffers)
	}
	var err error
	if f.session, err = h.sessions.Open(f.sessionRequest(isBroker)); err != nil {
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.ErrorCode = Code(err)
		c.Reply(resp)
		return
	}
	req.Topics, req.ForgottenTopics = nil, nil // the session has copies, and a request can name 100,000 partitions
	f.max = int(min(req.MaxBytes, h.config.MaxBytes))
	f.prepareReads(false)
	f.deadline = c.Received.Add(time.Duration(req.MaxWaitMillis) * time.Millisecond)
	if req.MaxWaitMillis <= 0 || f.session.ReadsAll {
		f.last.Store(true)
	}
	if isBroker {
		f.follower = &replica.FollowerFetch{ID: ids.NodeID(replicaID(req)), BrokerEpoch: -1}
		if req.Version >= 15 {
			f.follower.BrokerEpoch = req.ReplicaState.Epoch
		}
		h.followers.seen(f.follower.ID, c.Conn)
		f.deadline = c.Received.Add(h.replicas.FollowerWait(f.deadline.Sub(c.Received)))
		c.Exempt = true
		f.wakes = followerWakes.Get().(*replica.Wakes)
	} else {
		f.repairs = isForRepair(c, &f.access)
		f.max = min(f.max, h.quotas.FetchMax(c))
	}
	f.min = min(int(req.MinBytes), f.max)
	wakes := f.wakes // after the read, another goroutine may own f
	if f.session.Streams() {
		f.startStream()
	} else {
		f.readAndReply()
	}
	if wakes != nil {
		wakes.Run()
		followerWakes.Put(wakes) // later reads of this request record no progress, and so do not use it
	}
}

// prepareReads creates an empty result for each partition of the session. The parameter `again` is true after a wait.
func (f *fetchCall) prepareReads(again bool) {
	if n := len(f.session.Partitions); f.buffers != nil {
		f.reads, f.unused = reuse(&f.buffers.reads, n), reuse(&f.buffers.found, min(n, maxBufferedPartitions))
	} else {
		f.reads = make([]read, n)
	}
	for i := range f.reads {
		p := &f.session.Partitions[i]
		f.reads[i] = read{partitionRead: &nothingRead, topic: p.Topic, known: again && p.WasReadable}
	}
}

// replicaID returns the broker id of the follower that sent the request. It is negative for a consumer. From
// version 15 on, the request contains this id in a tagged field.
func replicaID(req *kmsg.FetchRequest) int32 {
	if req.Version >= 15 {
		return req.ReplicaState.ID
	}
	return req.ReplicaID
}

// readAndReply reads all partitions. It replies if there is enough to send, and otherwise
// parks the request.
func (f *fetchCall) readAndReply() {
	bytes, now := f.readChanged()
	f.awaitsLoads = !now && bytes == 0 && f.mustAwaitLoads()
	if f.awaitsLoads {
		f.releaseAll()
		f.park(1, loadRecheck)
		return
	}
	if now || bytes >= f.min || f.last.Load() || !f.reserveWait() {
		f.releaseWait()
		f.filterAndReply()
		return
	}
	f.releaseAll()
	f.park(f.min-bytes, time.Until(f.deadline))
}

// readChanged is like readAll. If a request with a watch has read before, it first finds the partitions that have changed meanwhile.
func (f *fetchCall) readChanged() (bytes int, now bool) {
	if f.hasRead && f.follower == nil && f.h.access.isOutdated(&f.access) {
		f.access, f.readable = f.h.access.of(f.c), ""
		f.last.Store(true)
	}
	if f.hasRead && f.session.Watches() {
		if !f.session.Refresh() && f.stream == nil { // a stream ends with the follower's next request
			f.last.Store(true)
		}
		f.prepareReads(true)
	}
	bytes, now = f.readAll()
	f.hasRead, f.wakes = true, nil
	return bytes, now
}

// readAll reads the partitions in order until the size limit is reached, and returns the number of
// bytes. The result `now` is true if the broker must reply without waiting: after an error, or if the
// size limit has left out records.
func (f *fetchCall) readAll() (bytes int, now bool) {
	left, first, known, more := f.max, true, 0, false
	for i := range f.session.Partitions {
		r := &f.reads[i]
		f.readOne(r, i, left, first)
		if !r.unknown {
			known++
			known := f.session.Partitions[i].HighWatermark
			// A follower's high watermark cannot pass its log end. While it gets no records, it would ask again without a pause.
			awaitsRecords := isLeftOut(&r.res) && known >= f.session.Partitions[i].Offset
			hasNewWatermark := known != ids.NoOffset && r.res.HighWatermark > known && !awaitsRecords
			now = now || r.code != 0 || r.res.Diverging.Epoch != ids.NoEpoch || r.preferred != ids.NoNode || hasNewWatermark
			more = more || r.res.More
		}
		f.metCold = f.metCold || r.res.Cold || r.res.WasCold
		if n := r.res.Slice.Len; n > 0 {
			bytes, left, first = bytes+n, max(left-n, 0), false
		}
	}
	if f.metCold {
		f.startLoads(bytes > 0)
	}
	return bytes, now || known == 0 && !f.session.Partial || bytes > 0 && more
}

// nothingRead is the result for partitions that do not exist. It never changes.
var nothingRead = partitionRead{res: replica.ReadResult{
	HighWatermark: ids.NoOffset, LastStable: ids.NoOffset, LogStart: ids.NoOffset,
	Diverging: ids.OffsetAndEpoch{Offset: ids.NoOffset, Epoch: ids.NoEpoch},
}}

// setPartition sets the partition of the i-th read.
func (f *fetchCall) setPartition(i int, p *replica.Partition) {
	r := &f.reads[i]
	switch {
	case p == nil:
		r.partitionRead = &nothingRead
		return
	case r.partitionRead != &nothingRead: // an earlier read of this request has found the partition
	case len(f.unused) == 0:
		f.unused = make([]partitionRead, min(len(f.reads)-i, 64))
		fallthrough
	default:
		r.partitionRead, f.unused = &f.unused[0], f.unused[1:]
	}
	r.part = p
}

// readOne reads at most `left` bytes from the i-th partition. The parameter `first` is true if no
// earlier partition has returned records.
func (f *fetchCall) readOne(r *read, i int, left int, first bool) {
	p := &f.session.Partitions[i]
	r.code, r.preferred, r.behind = 0, ids.NoNode, false
	part, err := f.find(r, p)
	f.setPartition(i, part)
	denied := !f.mayRead(r, p)
	if denied {
		err = kerr.TopicAuthorizationFailed
	}
	if err == nil && f.session.Watches() {
		f.session.Follow(i, &r.part.Waiters) // before the read, so that no change is missed
	}
	if err == nil && min(int(p.MaxBytes), left) < 0 {
		err = kerr.UnknownServerError // as in Kafka, if the maximum number of bytes is negative
	}
	if err == nil {
		r.options = replica.ReadOptions{
			From: p.Offset, MaxBytes: min(int(p.MaxBytes), left), MinOneBatch: first, Isolation: f.isolation(),
			CurrentEpoch: p.CurrentEpoch, LastFetchedEpoch: p.LastFetchedEpoch,
			AnyReplica: f.version >= 11 && replicaID(f.req) < 0, Wakes: f.wakes, Remote: true,
			SkipCold: !f.repairs, // a repair concludes from an empty response that this replica lacks the records
		}
		if f.follower != nil {
			follower := *f.follower
			follower.LogStart, follower.FirstRead = p.LogStart, f.wakes != nil
			if f.stream != nil {
				follower.Sent, follower.Held = f.session.Cursors[i].Sent, f.session.Cursors[i].Held || f.stream.held
			}
			r.options.Follower = &follower
		}
		if r.preferred = f.preferred(r.part, p.Offset); r.preferred != ids.NoNode {
			r.options.MaxBytes, r.options.MinOneBatch = 0, false
		}
		if r.res, err = r.part.Read(r.options); r.res.WithoutLease {
			f.h.referrals.served(f.c.Conn)
		}
	}
	missing := errors.Is(err, replica.ErrUnknownPartition) || errors.Is(err, replica.ErrUnknownTopicID)
	r.known = r.known || !missing
	r.unknown = !r.known || denied
	f.behind = f.behind || missing && f.follower != nil // a later read may find the partition, but records no progress
	if f.follower != nil && errors.Is(err, replica.ErrUnknownEpoch) && time.Now().Before(f.deadline) {
		r.behind, f.behind, r.res = true, true, nothingRead.res
		return
	}
	if err != nil {
		r.code = Code(err)
		f.explainDeletedOffset(r)
		if r.part != nil && !errors.Is(err, replica.ErrMovedToRemote) { // the follower then needs the log start
			r.res = nothingRead.res
		}
		if r.code == kerr.KafkaStorageError.Code && f.version <= 5 {
			r.code = kerr.NotLeaderForPartition.Code // clients with these versions do not know KAFKA_STORAGE_ERROR and would not retry
		}
	}
}

// preferred returns the follower in the consumer's rack from which the consumer should read, or
// NoNode.
func (f *fetchCall) preferred(p *replica.Partition, offset ids.Offset) ids.NodeID {
	c := &f.h.config
	if !c.RackAware || f.version < 11 || f.follower != nil || f.req.Rack == "" || f.req.Rack == c.Rack {
		return ids.NoNode
	}
	followers := p.Followers()
	list := make([]readReplica, len(followers))
	for i, r := range followers {
		list[i] = readReplica{id: r.ID, inSync: r.InSync, start: r.Start, end: r.End, lagMs: r.LagMs}
		if _, rack, ok := f.h.leaders.endpoint(r.ID, f.c.Listener); ok && rack != nil {
			list[i].rack = *rack
		}
	}
	return preferredReplica(f.req.Rack, c.Rack, offset, list)
}

// mayRead reports whether the client may read a partition. Brokers need CLUSTER_ACTION; the function
// handle() has already checked this. For an unknown topic id mayRead returns true, because the client
// must get the error for unknown ids and not an authorization error.
func (f *fetchCall) mayRead(r *read, p *fetchsession.Partition) bool {
	name := p.Name
	if f.version >= 13 {
		name = r.topic
	}
	switch {
	case replicaID(f.req) >= 0:
		return f.follower != nil
	case name == "" || name == f.readable:
		return true
	case f.repairs || f.access.topic(opRead, name):
		f.readable = name
		return true
	}
	return false
}

func (f *fetchCall) find(r *read, p *fetchsession.Partition) (*replica.Partition, error) {
	if f.version >= 13 {
		return f.findByID(r, p)
	}
	return f.h.replicas.Get(ids.TopicPartition{Topic: p.Name, Partition: p.Partition})
}

// findByID finds the partition by its topic id. If the topic was deleted during the session, findByID
// also looks for a new topic with the same name. If there is one, the client has an old id, and the
// error is INCONSISTENT_TOPIC_ID.
func (f *fetchCall) findByID(r *read, p *fetchsession.Partition) (*replica.Partition, error) {
	part, err := f.h.replicas.GetByID(p.ID, p.Partition)
	gone := errors.Is(err, replica.ErrUnknownTopicID)
	switch {
	case part != nil:
		r.topic = part.TP().Topic // while a topic is being deleted, the image no longer contains it
	case r.topic == "" && !gone:
		if t := f.h.replicas.Image().Topics.ByID(p.ID); t != nil {
			r.topic = t.Name
		}
	case r.topic != "" && gone:
		_, err = f.h.replicas.Get(ids.TopicPartition{Topic: r.topic, Partition: p.Partition})
		if !errors.Is(err, replica.ErrUnknownPartition) {
			return nil, kerr.InconsistentTopicID
		}
	}
	return part, err
}

func (f *fetchCall) isolation() replica.Isolation {
	switch {
	case replicaID(f.req) >= 0:
		return replica.LogEnd
	case f.req.IsolationLevel == 1:
		return replica.Committed
	}
	return replica.Uncommitted
}

func (f *fetchCall) releaseAll() {
	for i := range f.reads {
		if r := &f.reads[i]; r.part != nil {
			r.res.Slice.Release()
			r.res.Slice = partlog.Slice{}
		}
	}
}

// park makes the request wait until the partitions have `need` more bytes. The waiter only counts
// bytes, so all partitions are read again after the wait. After the call of w.Start, only the
// goroutine that fires the waiter may use the request.
func (f *fetchCall) park(need int, limit time.Duration) {
	w := wait.New(int64(need), f.wake)
	if f.session.Watches() {
		if !f.session.Park(w) {
			w.Fire(wait.Enough)
		}
	} else {
		f.addToLists(w)
	}
	f.await(w, limit)
}

// await starts a waiter. It also fires after an event of the connection, and when a replication quota allows more.
func (f *fetchCall) await(w *wait.Waiter, limit time.Duration) {
	if f.waiter.Swap(w) == nil {
		f.c.Notify(f.answerNow)
	}
	if f.last.Load() && !(f.awaitsLoads && f.mustAwaitLoads()) { // answerNow was called after the previous waiter had fired, so this waiter must fire now
		w.Fire(wait.Enough)
	}
	for i := range f.reads {
		if quota := f.reads[i].res.Wait; quota > 0 {
			limit = min(limit, quota)
		}
	}
	w.Start(limit)
}

// addToLists adds the waiter to the list of every partition.
func (f *fetchCall) addToLists(w *wait.Waiter) {
	for i := range f.reads {
		if r := &f.reads[i]; r.part != nil {
			until := f.awaitedPosition()
			if r.res.Pending {
				until = wait.Loaded
			}
			r.part.Waiters.Add(w, until, func() bool {
				if r.behind {
					return r.part.May(authority.Lead, r.options.CurrentEpoch) == nil
				}
				return r.part.Moved(&r.options, &r.res)
			})
		}
	}
}

// awaitedPosition returns the position that must advance before the reader can read more.
func (f *fetchCall) awaitedPosition() wait.Position {
	switch f.isolation() {
	case replica.LogEnd:
		return wait.LogEnd
	case replica.Committed:
		return wait.LastStable
	}
	return wait.HighWatermark
}

// isLeftOut reports whether a partition has records to read, of which the response contains none.
func isLeftOut(r *replica.ReadResult) bool { return r.More && r.Slice.Len == 0 }

// wake is called when a waiter has fired, and reads the partitions again. It may run on the goroutine
// of a producer that has just been answered. This is safe, because readAndReply reads from the page cache,
// and queues the reply. The comment of package replica lists the reads that can still wait for the disk.
//
// A request that waited for metadata is answered at its first wake-up. Only the first read of a
// request records the follower's progress, so the follower must fetch again.
func (f *fetchCall) wake(why wait.Reason) {
	if f.closed.Load() {
		f.releaseWait()
		f.c.NoReply()
		f.dropPartitions()
		return
	}
	if f.stream != nil {
		f.continueStream()
		return
	}
	if why == wait.Deadline || f.behind {
		f.last.Store(true)
	}
	f.readAndReply()
}

// answerNow ends the wait after an event of the connection: the client has sent another request, or
// the connection was closed. It is called at most once. If the partitions are being read at this
// moment, f.last ensures that the request does not wait again after the read.
func (f *fetchCall) answerNow(ev conn.Event) {
	f.closed.Store(ev == conn.Closed)
	f.interrupted.Store(ev == conn.NextRequest)
	f.last.Store(true)
	f.waiter.Load().Fire(wait.Enough)
}
