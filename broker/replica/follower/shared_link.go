package follower

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/semaphore"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// The catch-up fetchers of one leader share one limit for the link, so that together they delay the replicas in sync no more
// than one of them would. On a slow link they take turns. On a fast link their responses are transferred in parallel, because
// one connection could not keep up with the producers. A fetcher holds its part of the link only until the response has
// arrived, so a disk that hangs stops no other fetcher.

const (
	// catchUpTransfer is the time for which the responses in flight may fill the link. If the link has one queue
	// for all connections, the replicas in sync wait that long.
	catchUpTransfer = 10 * time.Millisecond
	// catchUpFarRoundTrip is the round trip from which such responses would leave the link idle for too long. The
	// fetchers then use streams without that limit.
	catchUpFarRoundTrip = 3 * time.Millisecond
	minCatchUpBytes     = 64 << 10
	maxCatchUpBytes     = 1 << 29
	// minParallelBytes is the smallest part into which the limit is divided.
	minParallelBytes = 256 << 10
	// wholeLink is the size of sharedLink.inFlight. Its unit is a fraction, because the limit changes.
	wholeLink = 1 << 16
	// The pause after an empty response doubles from firstEmptyPause to longestEmptyPause.
	firstEmptyPause, longestEmptyPause = time.Millisecond, 100 * time.Millisecond
)

// sharedLink is the link to one leader, as its catch-up fetchers use it.
type sharedLink struct {
	inFlight *semaphore.Weighted

	mu       sync.Mutex // guards the fields below; no other lock is acquired while mu is held
	fetchers int
	limit    int // bytes that the link transfers in catchUpTransfer
	// roundTrip is the shortest response time of any fetcher of the leader. It never rises: while followers catch up, each response
	// waits in the link's queue, and a fetcher that mistook this for a long link would fill the queue with a stream.
	roundTrip time.Duration
}

func newSharedLink() *sharedLink {
	return &sharedLink{inFlight: semaphore.New(wholeLink), limit: minCatchUpBytes, roundTrip: math.MaxInt64}
}

// addFetchers changes the number of fetchers, and returns the new one.
func (s *sharedLink) addFetchers(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fetchers += n
	return s.fetchers
}

// fetcherCount returns at least 1, because a fetcher may still run after its last partition has left.
func (s *sharedLink) fetcherCount() int { return max(s.addFetchers(0), 1) }

func (s *sharedLink) observe(responseTime time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roundTrip = min(s.roundTrip, responseTime)
}

func (s *sharedLink) isFar() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.roundTrip >= catchUpFarRoundTrip
}

// linkPart is the part of a sharedLink that one response may use.
type linkPart struct {
	bytes   int   // the limit of the response
	divisor int   // the link's limit, divided by bytes
	weight  int64 // in sharedLink.inFlight
}

// nextPart returns the part for a fetcher whose latest records had the given size, or 0 if that is unknown. The size counts
// because a response contains at least one batch, whatever its limit is.
func (s *sharedLink) nextPart(latestBytes int) linkPart {
	s.mu.Lock()
	defer s.mu.Unlock()
	divisor := max(min(s.fetchers, s.limit/minParallelBytes), 1)
	part := linkPart{bytes: s.limit / divisor, divisor: divisor, weight: wholeLink}
	if latestBytes > 0 {
		part.weight = min(int64(max(part.bytes, latestBytes))*wholeLink/int64(s.limit), wholeLink)
	}
	return part
}

// transferred adapts the limit to a response that has taken `transfer` from its first to its last byte.
func (s *sharedLink) transferred(part linkPart, bytes int, transfer time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit = nextCatchUpLimit(s.limit, int64(bytes)*int64(part.divisor), transfer*time.Duration(part.divisor))
}

// nextCatchUpLimit returns the limit of bytes after the link has needed `transfer` for the given bytes. The limit changes by
// a factor of at most two, because one time may be an outlier.
func nextCatchUpLimit(limit int, bytes int64, transfer time.Duration) int {
	saysLittle := transfer <= catchUpTransfer && bytes < int64(limit)/2
	if saysLittle {
		return limit
	}
	fitting := bytes * int64(catchUpTransfer) / int64(max(transfer, 1))
	return int(max(min(fitting, 2*int64(limit), maxCatchUpBytes), int64(limit)/2, minCatchUpBytes))
}

// linkUser is the state of one catch-up fetcher on a sharedLink. Only the fetcher's goroutine uses it.
type linkUser struct {
	*sharedLink
	latestBytes int // of the latest response with records
	empties     int // responses without records, in a row
}

// fetch sends a request when the link has room for its response.
func (u *linkUser) fetch(ctx context.Context, x *conn.Exchange, req *kmsg.FetchRequest) (kmsg.Response, error) {
	part := u.nextPart(u.latestBytes)
	req.MaxBytes = min(req.MaxBytes, int32(part.bytes))
	if u.fetcherCount() > 1 && !u.isFar() {
		if err := u.inFlight.Acquire(ctx, part.weight); err != nil {
			return nil, err
		}
		defer u.inFlight.Release(part.weight)
		// The other fetchers would wait too while the leader waits for its disk or its quota.
		req.MaxWaitMillis = min(req.MaxWaitMillis, int32(catchUpTransfer.Milliseconds()))
		if u.empties > 0 {
			req.MaxWaitMillis = 0
		}
	}
	resp, err := x.Do(ctx, req)
	if fetched, ok := resp.(*kmsg.FetchResponse); ok && err == nil {
		_, bytes := measure(fetched)
		u.transferred(part, bytes, x.TransferTime())
		u.empties++
		if bytes > 0 {
			u.latestBytes, u.empties = bytes, 0
		}
	}
	return resp, err
}

// pause returns the time until the next request. It replaces the wait at the leader that fetch has shortened.
func (u *linkUser) pause() time.Duration {
	if u.empties == 0 || u.fetcherCount() == 1 || u.isFar() {
		return 0
	}
	return backoff.Delay(firstEmptyPause, longestEmptyPause, u.empties)
}
