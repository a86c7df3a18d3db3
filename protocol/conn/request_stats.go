package conn

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

// Phase is a value that is measured for each request: the duration of one part of the request, or its
// size.
type Phase uint8

// The phases of a request. Times are in µs, sizes in bytes.
const (
	QueueTime    Phase = iota // from the request's arrival until the handler was called: the request waited for earlier requests of the connection
	LocalTime                 // how long the handler ran
	RemoteTime                // from the end of the handler until the reply was ready: the request waited for replicas, other nodes or new records
	ThrottleTime              // the pause of the connection after the reply
	ReplyTime                 // from the moment when the reply was ready until its write began: the reply waited for the replies to earlier requests
	SendTime                  // from the start of the write until the socket had taken the reply
	TotalTime                 // from the request's arrival to the end of SendTime
	RequestSize               // bytes of the request
	Phases                    // the number of phases
)

// histogramSize is the number of buckets: four for each power of two, for values below 1<<32.
const histogramSize = 4 * 31

// bucketOf returns the index of the bucket for a value.
func bucketOf(v uint64) int {
	if v < 4 {
		return int(v)
	}
	shift := bits.Len64(v) - 3
	return min(4*shift+int(v>>shift), histogramSize-1)
}

// BucketEnd returns the largest value in bucket i.
func BucketEnd(i int) uint64 {
	if i < 8 {
		return uint64(i)
	}
	shift := i/4 - 1
	return uint64(i%4+5)<<shift - 1
}

// lastErrorCode is the largest error code that is counted.
const lastErrorCode = 140

// countedVersions exceeds the highest version of every request.
const countedVersions = 32

// requestCounters counts the requests of one API key. Most phases of most requests take less than 1
// µs. Such times belong to bucket 0, which has no counter, because counting them would cost time. The
// count of bucket 0 is the number of requests minus the counts of all other buckets.
type requestCounters struct {
	requests [countedVersions]atomic.Uint64
	failed   atomic.Uint64
	sums     [Phases]atomic.Uint64
	buckets  [Phases][histogramSize]atomic.Uint64
	errors   [lastErrorCode + 2]atomic.Uint64 // the index is the error code + 1
}

func (r *requestCounters) add(p Phase, v uint64) {
	if v > 0 {
		r.sums[p].Add(v)
		r.buckets[p][bucketOf(v)].Add(1)
	}
}

func (r *requestCounters) addTime(p Phase, d time.Duration) {
	r.add(p, uint64(max(d, 0)/time.Microsecond))
}

// followerFetch is the index in a requestTable for the Fetch requests of followers. These requests are
// counted separately, because they nearly always wait for new records.
var followerFetch = len(apikey.All())

// requestShards is the number of sets of counters. Connections are distributed among them, so that the
// processors rarely write the same memory.
const requestShards = 4

// requestTable has the counters by shard and API key. They are allocated when they are first used.
type requestTable [requestShards][]atomic.Pointer[requestCounters]

func newRequestTable() (t requestTable) {
	for i := range t {
		t[i] = make([]atomic.Pointer[requestCounters], followerFetch+1)
	}
	return t
}

// countersFor returns the counters for the key of a call, or nil if the key is unknown.
func (t *requestTable) countersFor(c *Call) *requestCounters {
	i := int(c.Header.Key)
	if c.Exempt && c.Header.Key == apikey.Fetch {
		i = followerFetch
	}
	shard := t[c.Conn.number%requestShards]
	if i < 0 || i >= len(shard) {
		return nil
	}
	if r := shard[i].Load(); r != nil {
		return r
	}
	shard[i].CompareAndSwap(nil, new(requestCounters))
	return shard[i].Load()
}

// count counts a call. The parameters `began` and `sent` are the times at which the write of its reply
// started and ended.
func (t *requestTable) count(c *Call, began, sent time.Time) {
	r := t.countersFor(c)
	if r == nil || c.started.IsZero() {
		return
	}
	r.requests[min(uint16(c.Header.Version), countedVersions-1)].Add(1)
	work := c.workTime()
	r.addTime(QueueTime, c.started.Sub(c.Received))
	r.addTime(LocalTime, work)
	r.addTime(RemoteTime, c.replied.Sub(c.started)-work)
	r.addTime(ThrottleTime, c.pause)
	r.addTime(ReplyTime, began.Sub(c.replied))
	r.addTime(SendTime, sent.Sub(began))
	r.addTime(TotalTime, sent.Sub(c.Received))
	r.add(RequestSize, uint64(c.bodySize))
	if c.failed {
		r.failed.Add(1)
	}
}

// CountError counts an error code in the response to a call. Handlers that encode their own responses
// must call CountError before the call is finished.
func (c *Call) CountError(code int16) {
	if r := c.Conn.srv.requests.countersFor(c); r != nil && code != 0 && code >= -1 && code <= lastErrorCode {
		r.errors[code+1].Add(1)
		c.failed, c.errorCode = true, code
	}
}

// RequestStats describes the requests of one API key since the start of the server.
type RequestStats struct {
	Requests, Failed uint64 // Failed is the number of requests whose response has an error code
	ByVersion        [countedVersions]uint64
	Sums             [Phases]uint64
	Buckets          [Phases][histogramSize]uint64
	Errors           map[int16]uint64 // by code
}

// Add adds the numbers in o to s.
func (s *RequestStats) Add(o *RequestStats) {
	s.Requests += o.Requests
	s.Failed += o.Failed
	for version, n := range o.ByVersion {
		s.ByVersion[version] += n
	}
	for p := range s.Sums {
		s.Sums[p] += o.Sums[p]
		for i := range s.Buckets[p] {
			s.Buckets[p][i] += o.Buckets[p][i]
		}
	}
	for code, n := range o.Errors {
		if s.Errors == nil {
			s.Errors = map[int16]uint64{}
		}
		s.Errors[code] += n
	}
}

func (r *requestCounters) stats() *RequestStats {
	s := &RequestStats{Failed: r.failed.Load(), Errors: map[int16]uint64{}}
	for version := range r.requests {
		s.ByVersion[version] = r.requests[version].Load()
		s.Requests += s.ByVersion[version]
	}
	for p := range s.Sums {
		s.Sums[p] = r.sums[p].Load()
		others := uint64(0)
		for i := range s.Buckets[p] {
			s.Buckets[p][i] = r.buckets[p][i].Load()
			others += s.Buckets[p][i]
		}
		s.Buckets[p][0] = s.Requests - min(others, s.Requests)
	}
	for i := range r.errors {
		if n := r.errors[i].Load(); n > 0 {
			s.Errors[int16(i-1)] = n
		}
	}
	return s
}

// Requests returns the statistics by API key. The Fetch requests of followers are not in byKey, but in
// the second result.
func (s *Server) Requests() (byKey map[apikey.Key]*RequestStats, followers *RequestStats) {
	byKey, followers = map[apikey.Key]*RequestStats{}, &RequestStats{}
	for _, shard := range s.requests {
		for i := range shard {
			r := shard[i].Load()
			switch {
			case r == nil:
			case i == followerFetch:
				followers.Add(r.stats())
			case byKey[apikey.Key(i)] == nil:
				byKey[apikey.Key(i)] = r.stats()
			default:
				byKey[apikey.Key(i)].Add(r.stats())
			}
		}
	}
	return byKey, followers
}
