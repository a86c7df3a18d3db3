package fetchsession

import (
	"math"

	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Result is the result of reading a partition.
type Result struct {
	HighWatermark, LogStart ids.Offset
	End                     ids.Offset // of the records
	Topic                   string     // name of the topic, if known
	Bytes                   int        // size of the records
	Error                   bool       // any error code
	Notable                 bool       // the result has a diverging epoch or a preferred replica, which must always be sent
	More                    bool       // a limit has left out readable records
}

// Fetch is a fetch request that is being processed.
type Fetch struct {
	cache *Cache
	req   *Request
	s     *session // nil for a full fetch
	epoch int32    // epoch of s after Open
	full  bool     // the reply may create a session
	// live[i] is the session's own copy of Partitions[i]. It is valid as long as the session's epoch is
	// equal to f.epoch.
	live []*entry
	// The next three fields are only set if the session had a watch at Open. watchKeys[i] is the
	// watch key of Partitions[i]. The value of `version` is passed to wait.Watch.Park.
	watch     *wait.Watch
	watchKeys []wait.DueKey
	version   uint64
	// Partitions are the partitions to read, in order. A partition that has returned records moves to the
	// end. So every partition gets its turn when the size of a response is limited.
	Partitions []Partition
	Cursors    []Cursor // of Partitions; only set in a stream
	// ReadsAll is true if Partitions has all partitions of a follower's session, because readAllAfter has passed. The
	// request should not wait, because it would read them all again after each wait.
	ReadsAll bool
	// Partial is true if Partitions may lack partitions that have not changed.
	Partial bool
}

// nextEpoch returns the epoch after e. It skips the special epochs on overflow.
func nextEpoch(e int32) int32 {
	if e < 0 {
		return finalEpoch
	}
	if e == math.MaxInt32 {
		return 1
	}
	return e + 1
}

// setPartitions stores the given partitions in f.live, and copies of them in f.Partitions.
func (f *Fetch) setPartitions(live []*entry) {
	if f.live = live; f.req.Allocate != nil {
		f.Partitions = f.req.Allocate(len(live))
	} else {
		f.Partitions = make([]Partition, len(live))
	}
	for i, p := range live {
		f.Partitions[i] = p.Partition
		f.Partitions[i].WasReadable = p.sentHighWatermark != ids.NoOffset
	}
}

// setChanged updates f.Partitions, which then contains only the partitions that have changed. The session
// must have a watch.
func (f *Fetch) setChanged() {
	f.watchKeys, f.version = f.watch.Due(f.watchKeys[:0])
	f.Partial = f.s.privileged || len(f.watchKeys) < len(f.s.order)
	live := make([]*entry, len(f.watchKeys))
	for i, l := range f.watchKeys {
		live[i] = l.Value.(*entry)
	}
	if f.setPartitions(live); f.Streams() {
		f.setCursors()
	}
}

// Rotates reports whether a session orders f.Partitions by the time at which they have last returned records.
func (f *Fetch) Rotates() bool { return f.s != nil }

// Watches reports whether the fetch reads only the partitions that have changed. It then waits with Park.
func (f *Fetch) Watches() bool { return f.watch != nil }

// Refresh must be called before the partitions are read again. It updates f.Partitions, which then
// contains only the partitions that have changed. The result is false if the session has ended or has a later request. No
// change may wake this one then.
func (f *Fetch) Refresh() (current bool) {
	f.cache.lock(f.s)
	defer f.cache.unlock(f.s)
	f.setChanged()
	return f.cache.sessions[f.s.id] == f.s && f.s.epoch == f.epoch
}

// Follow connects Partitions[i] to the list l: a change that wakes the waiters in l also marks the
// partition as changed.
func (f *Fetch) Follow(i int, l *wait.List) { l.Watch(f.watchKeys[i].Key) }

// Park registers w, which is woken by the next change of a partition. It returns false if a partition
// has changed since Open or Refresh.
func (f *Fetch) Park(w *wait.Waiter) bool { return f.watch.Park(w, f.version) }

// NeedsResults reports whether Reply reads its results. It does so if the fetch has a session or may create one.
func (f *Fetch) NeedsResults() bool { return f.s != nil || f.full }

// Reply ends a fetch. results[i] is the result for f.Partitions[i]. Reply sets include[i]
// if the response must contain that partition, and returns the session id for the response.
func (f *Fetch) Reply(results []Result, include []bool) (id int32, err error) {
	c := f.cache
	switch {
	case f.s != nil:
		c.lock(f.s)
		defer c.unlock(f.s)
		return f.s.id, f.replyIncremental(results, include)
	case f.full:
		c.mu.Lock()
		defer c.mu.Unlock()
		id = c.create(f, results)
	}
	for i := range include {
		include[i] = true
	}
	return id, nil
}

// ReplyNothing ends a fetch whose response contains no partition. It returns the session id for the
// response. It creates no session, and leaves an existing session unchanged.
func (f *Fetch) ReplyNothing() (id int32, err error) {
	if f.s == nil {
		return 0, nil
	}
	f.cache.lock(f.s)
	defer f.cache.unlock(f.s)
	if f.s.epoch != f.epoch {
		return f.s.id, ErrEpoch
	}
	return f.s.id, nil
}

func (f *Fetch) replyIncremental(results []Result, include []bool) error {
	s := f.s
	if s.epoch != f.epoch {
		return ErrEpoch // a repeated request with the same epoch was processed in the meantime
	}
	if f.Streams() {
		f.addToWindow(results)
	}
	served := false
	outcomes := make([]wait.Outcome, len(f.watchKeys))
	for i := range results {
		r := &results[i]
		p := f.live[i]
		p.Topic = r.Topic
		if f.watchKeys != nil {
			outcomes[i] = wait.Outcome{Served: r.Bytes > 0, Again: r.More || r.Error || r.Notable}
		}
		if include[i] = p.mustSend(r); !include[i] {
			continue
		}
		p.sent(r)
		served = served || r.Bytes > 0
	}
	switch {
	case f.Watches():
		f.watch.Settle(f.watchKeys, outcomes)
	case served:
		s.rotate(f, results, include)
	}
	return nil
}

// sent remembers what the client knows after a response. After an error, and after a diverging epoch, it
// knows neither the high watermark nor the log start offset: a follower that truncates its log ignores them. So
// the next result is sent in any case.
func (p *entry) sent(r *Result) {
	p.sentHighWatermark, p.sentLogStart, p.Topic = r.HighWatermark, r.LogStart, r.Topic
	if r.Error || r.Notable {
		p.sentHighWatermark = ids.NoOffset
	}
}

// mustSend reports whether the response must contain the result: it has records or an
// error, or differs from what the client knows.
func (p *entry) mustSend(r *Result) bool {
	return r.Bytes > 0 || r.Error || r.Notable || r.HighWatermark != p.sentHighWatermark || r.LogStart != p.sentLogStart
}
