package conn

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
)

const (
	// freeReplyBytes is the size up to which the queued replies of a connection are not counted.
	freeReplyBytes = 4 << 10
	// replyPause is the time after which a request that waits for unread replies looks at them again.
	replyPause = 50 * time.Millisecond
	// repliesAheadBytes is the size of unwritten replies from which a client's next request waits. One read can bring a
	// hundred requests, whose replies would otherwise all be computed before the first one is written.
	repliesAheadBytes = 64 << 10
	// The bounds of unreadReplies.socketBytes. The upper one is the largest send buffer that Linux chooses by default.
	minSocketBytes = 128 << 10
	maxSocketBytes = 4 << 20
)

// unreadReplies limits the memory of the replies that are not written yet. Regions of files do not count. The size of
// a reply is known only when it exists, so no reply waits. Above the limit, the requests of owners with a full share wait
// instead, and connections that do not read are closed.
type unreadReplies struct {
	limit atomic.Int64 // bytes; 0 = none
	bytes atomic.Int64

	mu      sync.Mutex
	reserve fair.Reserve // has the replies that were queued above the limit
	last    StalledReader
}

// StalledReader is a client that reads nothing, while such clients hold much of the memory for replies.
type StalledReader struct {
	Owner  fair.Owner
	SeenAt time.Time
}

// UnreadReplies returns the bytes of the replies that are not written yet, and the last stalled reader, if any.
func (s *Server) UnreadReplies() (bytes int64, last StalledReader) {
	s.replies.mu.Lock()
	defer s.replies.mu.Unlock()
	return s.replies.bytes.Load(), s.replies.last
}

func (u *unreadReplies) setLimit(bytes int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.limit.Store(bytes)
	u.reserve.Size = bytes / 4
}

func (u *unreadReplies) exceeded() bool {
	limit := u.limit.Load()
	return limit > 0 && u.bytes.Load() > limit
}

// socketBytes returns how many unsent bytes a socket may keep. They count for the memory limit of the node's
// container, where 40 full send buffers would take 160 MiB. A small value costs more system calls for large replies.
func (u *unreadReplies) socketBytes() int64 {
	limit := u.limit.Load()
	if limit == 0 {
		return maxSocketBytes
	}
	return min(max(limit/128, minSocketBytes), maxSocketBytes)
}

// isBehindWithReading reports whether the client must take replies before its next request is handled. Replies behind
// an unfinished call do not count, because that call may wait for a later request. The caller holds mu.
func (c *Conn) isBehindWithReading() bool {
	return c.unread.Load() >= repliesAheadBytes && (c.writing || c.headDone())
}

// add counts the reply of a call.
func (u *unreadReplies) add(call *Call) {
	call.unread = int64(cap(call.out.mem))
	u.bytes.Add(call.unread)
	call.Conn.unreadOwner.Store(call.Owner())
	call.Conn.unread.Add(call.unread)
	call.aboveLimit = u.exceeded()
	u.addToReserve(call, call.unread)
}

// remove undoes add.
func (u *unreadReplies) remove(call *Call) {
	u.bytes.Add(-call.unread)
	call.Conn.unread.Add(-call.unread)
	u.addToReserve(call, -call.unread)
	call.unread = 0
}

func (u *unreadReplies) addToReserve(call *Call, n int64) {
	if call.aboveLimit {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.reserve.Add(*call.Owner(), n)
	}
}

// blocks reports whether the next request of an owner must wait.
func (u *unreadReplies) blocks(o *fair.Owner) bool {
	if !u.exceeded() {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.reserve.HasItsShare(*o)
}

// stalledConn is a connection that has taken no byte of its replies for activity.budgetGrace.
type stalledConn struct {
	*Conn
	bytes int64 // a copy of Conn.unread
}

// toClose selects the connections with the most bytes, until the rest fits into half of the limit. It records
// the StalledReader long before that, because replies that stay just below the limit would otherwise never be reported.
func (u *unreadReplies) toClose(stalled []stalledConn) (out []*Conn) {
	var held int64
	for _, c := range stalled {
		if c.bytes > 0 { // otherwise it is a consumer that is busy between two polls
			held += c.bytes + u.socketBytes()
		}
	}
	limit := u.limit.Load()
	isMuch := limit > 0 && held > limit/4
	if held == 0 || (!isMuch && !u.exceeded()) {
		return nil
	}
	slices.SortFunc(stalled, func(a, b stalledConn) int { return cmp.Compare(b.bytes, a.bytes) })
	u.mu.Lock()
	u.last = StalledReader{*stalled[0].unreadOwner.Load(), time.Now()}
	u.mu.Unlock()
	if !u.exceeded() {
		return nil
	}
	excess := u.bytes.Load() - limit/2
	for _, c := range stalled {
		if excess > 0 && c.bytes > 0 {
			out, excess = append(out, c.Conn), excess-c.bytes
		}
	}
	return out
}
