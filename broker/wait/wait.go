// Package wait parks requests until there are enough new records or their maximum wait time has
// passed.
//
// A Waiter is one parked request. A List holds the waiters for one partition. When the partition
// changes, its list is woken with the number of new bytes. A waiter that has enough bytes fires: it
// calls its fire function, which reads again and replies. A waiter may be in many lists, but it fires
// only once.
//
//	request: read → not enough → New, List.Add for each partition, Start
//	append:  change the partition → List.Wake(bytes, …)
//
// A waiting request uses no goroutine, only a timer. The fire function must not block. Normally, each
// fire function runs on a new goroutine. If the caller of Wake allows it, one fire function runs on
// the caller's goroutine. This saves a goroutine switch between an append and the response to the
// reader. If many waiters fire at once, they share a few goroutines.
//
// Invariants:
//   - A waiter fires at most once, and not before Start: until then, another goroutine still
//     uses its request.
//   - No wake-up is lost. If the partition has changed since the request read it, Add fires the
//     waiter at once.
//   - If several members of a share group wait for the same partition, a change wakes only one
//     member. If this member leaves records for the others, it calls WakeMember. So one new
//     record does not wake 1,000 members.
//   - A list holds at most twice as many entries as there are active waiters, plus purgeMin.
package wait

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Reason is the reason why a waiter fired.
type Reason uint8

const (
	// Enough: the required number of bytes has arrived, or another change requires the
	// request to read again.
	Enough Reason = iota
	// Deadline: the maximum wait time has passed.
	Deadline
)

// States of a waiter: arming → armed → fired. If it is fired before Start: arming → early →
// fired.
const (
	arming int32 = iota
	armed
	early
	fired
)

// Waiter is one parked request.
type Waiter struct {
	need  atomic.Int64
	state atomic.Int32
	fire  func(Reason)
	timer atomic.Pointer[time.Timer]
}

// New returns a waiter that calls fire() when `need` new bytes have arrived.
func New(need int64, fire func(Reason)) *Waiter {
	w := &Waiter{fire: fire}
	w.need.Store(need)
	return w
}

// Start arms the waiter. The waiter fires after the duration d at the latest. Call Start once, after
// the waiter was added to its lists. After this call, another goroutine may own the request.
func (w *Waiter) Start(d time.Duration) {
	if !w.state.CompareAndSwap(arming, armed) {
		if w.state.CompareAndSwap(early, fired) {
			go w.fire(Enough)
		}
		return
	}
	t := time.AfterFunc(d, func() { w.Fire(Deadline) })
	w.timer.Store(t)
	if w.state.Load() == fired { // the waiter fired before the timer was stored, and so could not stop the timer
		t.Stop()
	}
}

// Fire fires the waiter, unless it has fired already or was cancelled.
func (w *Waiter) Fire(r Reason) {
	if w.state.CompareAndSwap(arming, early) || !w.state.CompareAndSwap(armed, fired) {
		return
	}
	w.stop()
	w.fire(r)
}

// Cancel prevents the waiter from firing. It returns false if the waiter has fired already.
func (w *Waiter) Cancel() bool {
	for {
		s := w.state.Load()
		if s == fired {
			return false
		}
		if w.state.CompareAndSwap(s, fired) {
			w.stop()
			return true
		}
	}
}

func (w *Waiter) stop() {
	if t := w.timer.Load(); t != nil {
		t.Stop()
	}
}

func (w *Waiter) done() bool { return w.state.Load() >= early }

// Position is a position in a partition's log that readers wait for, or a set of positions.
type Position uint8

const (
	HighWatermark Position = 1 << iota // consumers
	LastStable                         // read_committed consumers
	LogEnd                             // followers
	Released                           // members of share groups: only WakeMember and WakeAll wake them
	Loaded                             // readers of records in remote storage, or outside the page cache

	everything = HighWatermark | LastStable | LogEnd | Released | Loaded
)

// entry is a waiter in a list, with the positions whose changes wake the waiter.
type entry struct {
	w      *Waiter
	wakeOn Position
	group  string // share group of the waiting member; empty for other readers
}

// purgeMin is the minimum number of entries for a purge. Shorter lists keep their fired waiters.
const purgeMin = 8

// List is the list of waiters for one partition. The zero value is an empty list.
type List struct {
	mu      sync.Mutex
	entries []entry
	watched []*Key
	purgeAt int
	// size is the number of entries and watched keys. It lets Wake skip an empty list without a lock. Add
	// sets size before it reads the partition's position, and Wake reads size after the position has
	// moved. So either Wake sees the new waiter, or Add sees the new position.
	size atomic.Int32
}

// Add adds the waiter w to the list. It calls moved() to check whether the partition has changed since
// the request read it. If the partition has changed, w fires at once. The list is locked during the
// call of moved().
func (l *List) Add(w *Waiter, until Position, moved func() bool) { l.AddMember("", w, until, moved) }

// AddMember does the same as Add, for a member of a share group.
func (l *List) AddMember(group string, w *Waiter, until Position, moved func() bool) {
	l.mu.Lock()
	l.purge()
	l.entries = append(l.entries, entry{w, until, group})
	l.size.Store(int32(len(l.entries) + len(l.watched)))
	now := moved()
	l.mu.Unlock()
	if now {
		w.Fire(Enough)
	}
}

// purge removes fired waiters when the list has doubled since the last purge.
func (l *List) purge() {
	if len(l.entries) < max(l.purgeAt, purgeMin) {
		return
	}
	l.keep(func(e entry) bool { return !e.w.done() })
	l.purgeAt = 2 * len(l.entries)
}

// keep calls f() for each entry, and removes the entry if the result is false.
func (l *List) keep(f func(entry) bool) {
	live := l.entries[:0]
	for _, e := range l.entries {
		if f(e) {
			live = append(live, e)
		}
	}
	clear(l.entries[len(live):])
	if l.entries = live; len(live) == 0 && cap(live) > purgeMin {
		l.entries = nil
	}
	l.size.Store(int32(len(live) + len(l.watched)))
}

// Wake is called when positions of the partition have moved. The argument `bytes` is the number of new
// bytes; this number may be too high, but not too low. Wake fires the waiters that wait for one of
// these positions and now have enough bytes. If `inline` is set, one of the waiters fires on this
// goroutine. The others fire on goroutines of their own, so that the readers of one partition do not
// wait for each other. Many waiters share a few goroutines, and none of them fires on this one (see crowd).
func (l *List) Wake(bytes int64, moved Position, inline bool) {
	if l.size.Load() == 0 {
		return
	}
	var buf [4]*Waiter
	due := l.take(buf[:0], bytes, moved)
	if len(due) >= crowdMin {
		fireCrowd(slices.Clone(due)) // a copy, so that buf stays on the stack
		return
	}
	for i, w := range due { // the list is not locked here, because fire() may use it
		if inline && i == len(due)-1 {
			w.Fire(Enough)
		} else {
			go w.Fire(Enough)
		}
	}
}

// WakeMember fires the member of a share group that has waited for the longest time.
func (l *List) WakeMember(group string) {
	if l.size.Load() == 0 {
		return
	}
	l.mu.Lock()
	i := slices.IndexFunc(l.entries, func(e entry) bool { return e.group == group && !e.w.done() })
	var w *Waiter
	if i >= 0 {
		w = l.entries[i].w
		l.entries = slices.Delete(l.entries, i, i+1)
		l.size.Store(int32(len(l.entries) + len(l.watched)))
	}
	l.mu.Unlock()
	if w != nil {
		go w.Fire(Enough)
	}
}

// take subtracts the new bytes from the number of bytes that each waiter still needs. It removes the
// waiters that now have enough bytes from the list, and returns them.
func (l *List) take(due []*Waiter, bytes int64, moved Position) []*Waiter {
	var buf [4]string
	woken := buf[:0] // share groups in which a member was already woken
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keepKeys(func(k *Key) bool {
		w, stays := k.changed(l, bytes, moved)
		if w != nil {
			due = append(due, w)
		}
		return stays
	})
	l.keep(func(e entry) bool {
		if e.w.done() {
			return false
		}
		if e.wakeOn&moved == 0 || e.group != "" && moved != everything && slices.Contains(woken, e.group) || e.w.need.Add(-bytes) > 0 {
			return true
		}
		if e.group != "" && moved != everything {
			woken = append(woken, e.group)
		}
		due = append(due, e.w)
		return false
	})
	return due
}

// WakeAll fires all waiters. It is for changes that every request must see: an election, a
// truncation, the end of a transaction, a deletion.
func (l *List) WakeAll() {
	l.Wake(math.MaxInt64, everything, false)
}

// Len returns the number of entries, including fired ones that were not purged yet.
func (l *List) Len() int { return int(l.size.Load()) }
