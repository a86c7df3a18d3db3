package api

import (
	"hash/crc32"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/quota"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareFetch (v1–v2, KIP-932)
//
// Behaviour:
//   - The request's acknowledgements are applied first, then records are acquired. The reply is
//     sent when both steps are finished. If there are no records, the second step waits for them
//     until MaxWait has passed.
//   - A request that has to wait is processed again when the log grows, when another member has
//     released records, or when the share partition is loaded.
//   - As in Fetch, the records are sent from the file to the socket without a copy. For a group with
//     an order by key, each batch is also read once for its keys (share_keys.go). For a group with any of
//     gregor's options, small parts of batches are copied (share_filter.go).
//   - In a group with options, a response has either new records or retries, and librdkafka waits less, because it asks
//     one broker at a time (share_turns.go).
//   - With an order or long jobs, the reply also waits until the deliveries are stored.
//   - Partitions with a backlog deliver equal numbers of records (sharegroup/fair_order.go).
//   - The first batch in the response is complete, even if it exceeds MaxBytes.
//   - If several members wait for the same partition, a change wakes only one of them. If this
//     member leaves records for others, it wakes the next member.
//   - A client that has exceeded its quota acquires no records. A member with locked records pauses only
//     briefly, because its acknowledgements come on the same connection.
//   - A member gets an error instead of a batch with a dead letter whose job it may not read, and acquires nothing of it.
//   - A connection whose credential was revoked acquires no records, but may still acknowledge (conn.Conn.WatchJobs).
//   - The session epoch -1 closes the session and releases the member's records.
//
// Versions: 2 acquire mode (KIP-1206) and renewal of locks (KIP-1222).

// shareFetch has the parts that ShareFetch and ShareAcknowledge need.
type shareFetch struct {
	replicas *replica.Manager
	groups   *sharegroup.Service
	leaders  leaderHints
	access   *Authorizer
	maxBytes int32 // fetch.max.bytes
	quotas   *quota.Service
	holds    Holds
}

func newShareFetch(p Parts) Handle {
	h := &shareFetch{p.Replicas, p.ShareGroups, leaderHints{p.Node, p.Replicas}, p.Authorizer, p.Fetch.MaxBytes, p.Quotas, p.Holds}
	if h.maxBytes == 0 {
		h.maxBytes = defaultFetchMaxBytes
	}
	return Typed(h.handle)
}

// shareFetchCall is one ShareFetch request that is being processed. It has two steps, the
// acknowledgements and the fetch, which are finished by different goroutines. The goroutine that
// finishes last sends the reply.
type shareFetchCall struct {
	h             *shareFetch
	c             *conn.Call
	req           *kmsg.ShareFetchRequest
	access        access
	group, member string
	settings      sharegroup.Settings
	parts         []sharePart
	order         []sharegroup.Slot // of the parts that can be fetched

	maxBytes int           // of the records in the response
	filtered int           // bytes of the records that are copied
	pause    time.Duration // that the client's quota demands
	// leavesJobs is true if the last attempt may have passed over records, for which another member must be woken.
	leavesJobs bool

	deadline   time.Time
	last       atomic.Bool // the next attempt must reply, even if there are no records
	again      atomic.Bool // the next wait must end at once
	waiter     atomic.Pointer[wait.Waiter]
	unfinished atomic.Int32 // number of unfinished steps
}

func (h *shareFetch) handle(c *conn.Call, req *kmsg.ShareFetchRequest) {
	f := &shareFetchCall{h: h, c: c, req: req, access: h.access.of(c)}
	acks, err := f.openSession()
	switch {
	case err == sharegroup.ErrSessionLimit:
		f.refuseLater(err)
		return
	case err != nil:
		h.acknowledgeWithoutSession(&f.access, f.memberOfGroup(), acks, err, func() { f.refuse(err) })
		return
	}
	f.unfinished.Store(2)
	h.reportAnswers(c.Conn, f.memberOfGroup(), &f.settings, acks)
	h.acknowledge(&f.access, f.group, f.member, acks, f.finish)
	f.deadline = c.Received.Add(time.Duration(req.MaxWaitMillis) * time.Millisecond)
	f.last.Store(req.MaxWaitMillis <= 0)
	f.maxBytes = min(int(min(req.MaxBytes, h.maxBytes)), h.quotas.FetchMax(c))
	f.find()
	f.fetch()
}

// check returns an error unless the request names a member, and a group that the client may read.
func (h *shareFetch) check(a *access, group, member *string) error {
	switch {
	case h.replicas.Image().Features.Level(image.ShareVersionFeature) < 1:
		return kerr.UnsupportedVersion
	case group == nil:
		return kerr.InvalidRequest
	case !a.group(opRead, *group):
		return kerr.GroupAuthorizationFailed
	case member == nil || *member == "" || len(*member) > maxMemberID:
		return kerr.InvalidRequest
	}
	return nil
}

// mayRead reports whether the client may read a topic. The parameter `part` is a partition of the topic on
// this broker, or nil. It has the topic's name even while the topic is being deleted, when the image no
// longer contains it. For an unknown topic id mayRead returns true, because the client must get the error
// for unknown ids and not an authorization error.
func (h *shareFetch) mayRead(a *access, id ids.TopicID, part *replica.Partition) bool {
	if part != nil {
		return a.topic(opRead, part.TP().Topic)
	}
	t := h.replicas.Image().Topics.ByID(id)
	return t == nil || a.topic(opRead, t.Name)
}

// maxMemberID is the largest size of a member id, as in Kafka.
const maxMemberID = 36

// openSession applies the request to its session, and returns the acknowledgements in the request.
func (f *shareFetchCall) openSession() ([]*shareAck, error) {
	req := f.req
	if err := f.h.check(&f.access, req.GroupID, req.MemberID); err != nil {
		return nil, err
	}
	f.group, f.member = *req.GroupID, *req.MemberID
	if req.IsRenewAck && (req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0) {
		return nil, kerr.InvalidRequest // a request that renews locks must not fetch records
	}
	var acks []*shareAck
	r := sharegroup.SessionRequest{Group: f.group, Member: f.member, Epoch: req.ShareSessionEpoch, Conn: f.c.Conn, Owner: f.c.Owner()}
	software, version := f.c.Conn.Software()
	r.FetchesWhenFree = software == javaClient || isLibrdkafka(software, version)
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			tp := ids.TopicIDPartition{Topic: t.TopicID, Partition: p.Partition}
			r.Add = append(r.Add, tp)
			if len(p.AcknowledgementBatches) > 0 {
				acks = append(acks, newShareAck(tp, p.AcknowledgementBatches, req.Version, req.IsRenewAck))
			}
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, p := range t.Partitions {
			r.Forget = append(r.Forget, ids.TopicIDPartition{Topic: t.TopicID, Partition: p})
		}
	}
	if len(acks) > 0 && req.ShareSessionEpoch == sharegroup.InitialEpoch {
		return nil, kerr.InvalidRequest
	}
	session, err := f.h.groups.Open(&r)
	if err != nil {
		return acks, err
	}
	if req.ShareSessionEpoch == sharegroup.InitialEpoch {
		groups, m := f.h.groups, f.memberOfGroup()
		f.c.Conn.WatchJobs(func() bool { return groups.HasLocks(m.Group, m.ID) })
	}
	f.setParts(session, acks)
	return acks, nil
}

// setParts creates a result for each partition of the session and of the acknowledgements. Different members begin
// with different partitions, because the broker forgets the fair order while the group has no sessions.
func (f *shareFetchCall) setParts(session []sharegroup.SessionPartition, acks []*shareAck) {
	f.settings = f.h.groups.Settings(f.group)
	f.parts = make([]sharePart, 0, len(session)+len(acks))
	fetches := !f.req.IsRenewAck && f.req.MaxRecords > 0 && f.req.MaxBytes > 0
	left := make(map[ids.TopicIDPartition]*shareAck, len(acks)) // acknowledgements without a result
	for _, a := range acks {
		left[a.TopicIDPartition] = a
	}
	first := int(uint16(crc32.ChecksumIEEE([]byte(f.member))))
	for i := range session {
		p := &session[(first+i)%len(session)]
		f.parts = append(f.parts, sharePart{TopicIDPartition: p.TopicIDPartition, report: p.Report, fetches: fetches, ack: left[p.TopicIDPartition]})
		delete(left, p.TopicIDPartition)
	}
	for _, a := range acks {
		if left[a.TopicIDPartition] == a {
			f.parts = append(f.parts, sharePart{TopicIDPartition: a.TopicIDPartition, ack: a})
		}
	}
}

func (f *shareFetchCall) refuse(err error) {
	resp := f.req.ResponseKind().(*kmsg.ShareFetchResponse)
	resp.ErrorCode = Code(err)
	f.c.Reply(resp)
}

// refuseLater waits until MaxWait has passed before it sends the error. The member repeats the request
// as soon as it gets the error, so an immediate error would cause many requests.
func (f *shareFetchCall) refuseLater(err error) {
	w := wait.New(1, func(wait.Reason) { f.refuse(err) })
	f.c.Notify(func(conn.Event) { w.Fire(wait.Enough) })
	w.Start(time.Duration(f.req.MaxWaitMillis) * time.Millisecond)
}

// fetch acquires records. If there are none, it parks the request.
func (f *shareFetchCall) fetch() {
	if f.waiter.Load() != nil { // they may have changed during the wait
		f.settings = f.h.groups.Settings(f.group)
		if f.h.access.isOutdated(&f.access) { // the member's next request is checked with the new rules
			f.leavesJobs = true
			f.finishFetch()
			return
		}
	}
	if f.c.Conn.IsRevoked() {
		f.waitWithoutRecords()
		return
	}
	records, bytes := f.req.MaxRecords, f.maxBytes
	if records > 0 && bytes > 0 && f.h.quotas.ShareFetched(f.c, 0) > 0 {
		f.finishFetch()
		return
	}
	if !f.enough(min(int(f.req.MinBytes), bytes)) {
		f.park()
		return
	}
	sharegroup.SortFairly(f.order)
	var waits bool
	var hold sharegroup.Hold
	if records > 0 && bytes > 0 && f.settings.HasOptions() {
		waits, hold = f.acquireInTurn()
	} else {
		waits = f.acquireAll(window.Request{MaxRecords: records})
	}
	switch {
	case !waits || f.last.Load():
		f.finishFetch()
	case hold.Wait > 0:
		f.awaitTurn(hold)
	case f.shortenWait():
		f.finishFetch()
	default:
		f.park()
	}
}

// waitWithoutRecords answers after MaxWait, because the member repeats its request at once.
func (f *shareFetchCall) waitWithoutRecords() {
	if f.waiter.Load() == nil && !f.last.Load() {
		f.start(wait.New(1, f.wake), time.Until(f.deadline))
		return
	}
	f.leavesJobs = true
	f.finishFetch()
}

// acquireAll acquires records of each partition in turn. It reports whether there are none, and some may come.
func (f *shareFetchCall) acquireAll(r window.Request) (waits bool) {
	r.Member, r.Exact, r.BatchSize = f.member, f.req.ShareAcquireMode == 1, f.req.BatchSize
	bytes, first := f.maxBytes, true
	for _, slot := range f.order {
		p := &f.parts[slot.Index]
		if p.err != nil {
			continue
		}
		p.tried = r.MaxRecords > 0 && bytes > 0
		if !p.tried {
			continue
		}
		p.acquire(f, r, bytes, first)
		if len(p.acquired) > 0 {
			slot.Delivered(p.count())
			r.MaxRecords, bytes, first = r.MaxRecords-p.count(), bytes-p.size(), false
		}
		waits = waits || p.err == nil
	}
	return first && waits
}

// size returns the size of the records in the response, in bytes.
func (f *shareFetchCall) size() (bytes int) {
	for i := range f.parts {
		bytes += f.parts[i].size()
	}
	return bytes
}

// enough reports whether the member can acquire enough records. Their size, for all partitions
// together, must be at least `least` bytes. The result is also true if the request must not wait.
func (f *shareFetchCall) enough(least int) bool {
	if least <= 1 || f.last.Load() || f.settings.Order != window.Unordered || f.settings.Parks() { // the size of the records that need not wait is unknown
		return true
	}
	waits := false
	for i := range f.parts {
		if p := &f.parts[i]; p.fetches && p.err == nil {
			least -= p.readable(f, least)
			waits = waits || p.err == nil
		}
	}
	return least <= 0 || !waits
}

// park makes the request wait until one of its partitions may have records for the member. After the
// call of Start, only the goroutine that fires the waiter may use the request.
func (f *shareFetchCall) park() {
	w := wait.New(1, f.wake)
	for i := range f.parts {
		if p := &f.parts[i]; p.fetches && p.err == nil {
			p.replica.Waiters.AddMember(f.group, w, p.awaits, p.moved)
		}
	}
	f.start(w, time.Until(f.deadline))
}

func (f *shareFetchCall) start(w *wait.Waiter, limit time.Duration) {
	if f.waiter.Swap(w) == nil {
		f.c.Notify(f.answerNow)
	}
	if f.last.Load() || f.again.Load() { // they were set after the previous waiter had fired
		w.Fire(wait.Enough)
	}
	w.Start(limit)
}

func (f *shareFetchCall) wake(why wait.Reason) {
	if why == wait.Deadline {
		f.last.Store(true)
	}
	f.again.Store(false)
	go f.fetch() // the caller may be a producer, and the member's next records may be on the disk only
}

// tryAgain ends the wait with another attempt. It may be called before the fetch waits, and after it was answered.
func (f *shareFetchCall) tryAgain() {
	f.again.Store(true)
	if w := f.waiter.Load(); w != nil {
		w.Fire(wait.Enough)
	}
}

// endWait is like tryAgain, but that attempt is the last one.
func (f *shareFetchCall) endWait() {
	f.last.Store(true)
	f.tryAgain()
}

// answerNow ends the wait after an event of the connection. A member that has disconnected must not
// acquire more records.
func (f *shareFetchCall) answerNow(ev conn.Event) {
	if ev != conn.Closed {
		f.endWait()
		return
	}
	f.last.Store(true)
	if f.waiter.Load().Cancel() {
		f.finishFetch()
	}
}

// finishFetch is called when the fetch is finished. A change of a partition wakes only one waiting
// request. If this request was woken, and the partition may have more records, this function also
// wakes the request of another member.
func (f *shareFetchCall) finishFetch() {
	bytes := f.size()
	if bytes > 0 && f.asksInTurn() {
		f.h.groups.Delivered(f.memberOfGroup())
	}
	f.pause = f.h.quotas.ShareFetched(f.c, bytes) // before the next member is woken, which may share the quota
	for i := range f.parts {
		p := &f.parts[i]
		if f.waiter.Load() != nil && p.share != nil && (f.leavesJobs || p.mayHaveMore()) {
			p.replica.Waiters.WakeMember(f.group)
		}
	}
	if f.settings.KeepsLocks() {
		f.confirm()
	}
	f.finish()
}

// confirm adds a step for each partition with records, which stores their delivery. After a failure the member gets none of them.
func (f *shareFetchCall) confirm() {
	for i := range f.parts {
		if p := &f.parts[i]; len(p.acquired) > 0 {
			f.unfinished.Add(1)
			p.share.Confirm(f.member, p.acquired, unlessCutOff(f.h.mayBeReplaced(p.TopicIDPartition), false, func(ok bool) {
				if !ok {
					p.acquired, p.filtered = nil, nil
					p.release()
					p.releaseKeys()
				}
				f.finish()
			}))
		}
	}
}

// maxPauseWithLocks is the longest pause of a member that has locked records.
const maxPauseWithLocks = 500 * time.Millisecond

// throttle makes the connection pause if the client has exceeded its quota.
func (f *shareFetchCall) throttle() {
	short := min(maxPauseWithLocks, time.Duration(f.settings.LockMs/10)*time.Millisecond)
	if f.pause > short && f.h.groups.HasLocks(f.group, f.member) {
		f.pause = short
	}
	f.c.Throttle(f.pause)
}

// finish is called at the end of each step. The last call sends the reply.
func (f *shareFetchCall) finish() {
	if f.unfinished.Add(-1) > 0 {
		return
	}
	if f.req.ShareSessionEpoch == sharegroup.FinalEpoch {
		f.h.groups.Close(f.group, f.member, leavesOnlyUnread(f.c.Conn))
	}
	f.reply()
}
