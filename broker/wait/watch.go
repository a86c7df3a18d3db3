package wait

import (
	"cmp"
	"slices"
	"sync"
)

// Watch keeps track of the partitions that have changed since a follower last read them. It is used
// for all requests of a follower's fetch session. A follower fetches thousands of partitions, but only
// a few of them have new records.
//
//	NewKey, List.Watch          once per partition
//	Due → read → Park           while there is not enough to reply
//	Due → read → Settle         with the reply
//
// A key remains due until Settle is called for it. If a response is lost, its partitions are therefore
// read again.
type Watch struct {
	mu      sync.Mutex
	due     []*Key
	waiter  *Waiter // waiter of the parked request; nil if no request is parked
	version uint64  // number of changes that wake a waiting request
	closed  bool
	turns   uint64 // the highest turn of a key
}

// Key is one partition in a Watch.
type Key struct {
	Value any // chosen by the caller
	watch *Watch

	// Guarded by Watch.mu:
	in      *List
	due     bool
	gone    bool
	changes uint32
	turn    uint64   // the position in the order of reading
	wakeOn  Position // positions that wake a waiting request
}

// NewKey returns a new key. The key is due: its partition must be read.
func (w *Watch) NewKey(value any) *Key {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.turns++
	k := &Key{watch: w, Value: value, wakeOn: LogEnd, turn: w.turns}
	k.markLocked()
	return k
}

// Mark makes the key due: its partition must be read again.
func (k *Key) Mark() {
	k.watch.mu.Lock()
	defer k.watch.mu.Unlock()
	k.markLocked()
}

func (k *Key) markLocked() {
	k.changes++
	if !k.due && !k.gone {
		k.due = true
		k.watch.due = append(k.watch.due, k)
	}
}

// WakeAt sets the positions whose changes wake a waiting request. The default is the log end. Changes
// of other positions do not wake the request, but are sent with the next response.
func (k *Key) WakeAt(until Position) {
	k.watch.mu.Lock()
	defer k.watch.mu.Unlock()
	k.wakeOn = until
}

// Remove removes the key from its Watch.
func (k *Key) Remove() {
	k.watch.mu.Lock()
	defer k.watch.mu.Unlock()
	k.gone = true
}

// Close removes all keys.
func (w *Watch) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
}

// removed returns true if the key was removed or its Watch was closed.
func (k *Key) removed() bool {
	k.watch.mu.Lock()
	defer k.watch.mu.Unlock()
	return k.gone || k.watch.closed
}

// DueKey is a key that Due() has returned, with the number of changes that the key had at that time.
type DueKey struct {
	*Key
	changes uint32
}

// Due appends the due keys to dst. Pass the returned version to Park. The keys that were served or added last are at
// the end, as in Kafka. So partitions with many unread records cannot fill every response, or use up a quota.
func (w *Watch) Due(dst []DueKey) ([]DueKey, uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.SortFunc(w.due, func(a, b *Key) int { return cmp.Compare(a.turn, b.turn) })
	live := w.due[:0]
	for _, k := range w.due {
		if k.gone {
			k.due = false
			continue
		}
		live = append(live, k)
		dst = append(dst, DueKey{k, k.changes})
	}
	clear(w.due[len(live):])
	w.due = live
	return dst, w.version
}

// Outcome is the result of reading the partition of a key.
type Outcome struct {
	Served bool // the response has records of the partition
	Again  bool // the partition must be read again, even if it does not change
}

// Settle is called after a reply. The argument `looks` contains the keys whose partitions were read.
// These keys are no longer due, except if they have changed since Due() returned them, or if their
// outcome says so.
func (w *Watch) Settle(looks []DueKey, outcomes []Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, l := range looks {
		l.due = l.Key.changes != l.changes || outcomes[i].Again
		if outcomes[i].Served {
			w.turns++
			l.turn = w.turns
		}
	}
	w.due = slices.DeleteFunc(w.due, func(k *Key) bool { return !k.due })
}

// Park stores a waiter, which is woken by the next change. The argument version is the result of
// Due(). If the partitions have changed since that call of Due(), Park stores nothing and returns
// false.
func (w *Watch) Park(waiter *Waiter, version uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.version != version {
		return false
	}
	w.waiter = waiter
	return true
}

// Watch adds the key k to the list. Whenever the list is woken, k becomes due. Repeated calls have no
// effect.
func (l *List) Watch(k *Key) {
	k.watch.mu.Lock()
	known := k.in == l
	k.in = l
	k.watch.mu.Unlock()
	if known {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	live := l.watched[:0]
	for _, old := range l.watched {
		if !old.removed() {
			live = append(live, old)
		}
	}
	clear(l.watched[len(live):])
	l.watched = append(live, k)
	l.size.Store(int32(len(l.entries) + len(l.watched)))
}

// changed() makes the key due, because its partition has changed. If a request is parked and now has
// enough bytes, the result is the waiter of this request.
func (k *Key) changed(bytes int64, moved Position) *Waiter {
	w := k.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	k.markLocked()
	if moved&k.wakeOn == 0 {
		return nil
	}
	w.version++
	if w.waiter == nil || w.waiter.need.Add(-bytes) > 0 {
		return nil
	}
	due := w.waiter
	w.waiter = nil
	return due
}
