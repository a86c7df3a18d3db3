package vfs

import (
	"container/list"
	"time"
)

// reservationTime is the time after which the reader of a Reservation is assumed to have left.
const reservationTime = 30 * time.Second

// Reservation keeps old pages in the page cache from their load until they are sent. Otherwise the loads of other readers
// would push them out, and the disk would read them twice. The methods accept a nil Reservation.
type Reservation struct {
	old   *OldPages
	began time.Time

	// OldPages.mu guards these fields.
	element  *list.Element // in OldPages.reservations; nil after the release
	expected int64         // bytes that the load has not read yet
	ranges   []fileRange
	// needed is what the reader will be sent. It usually begins in the last range of the previous load.
	needed fileRange
}

// Reserve returns a Reservation for a load of about n bytes. It never refuses: the caller decides by Reserved.
func (o *OldPages) Reserve(n int64) *Reservation {
	if o == nil {
		return nil
	}
	r := &Reservation{old: o, began: time.Now(), expected: n}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.expireLocked()
	r.element = o.reservations.PushBack(r)
	o.expectedBytes += n
	return r
}

// Reserved returns the bytes of all reservations, including those that are not loaded yet.
func (o *OldPages) Reserved() int64 {
	if o == nil {
		return 0
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.expireLocked()
	return o.reservedBytes + o.expectedBytes
}

func (o *OldPages) expireLocked() {
	for r := o.oldestLocked(); r != nil && time.Since(r.began) > reservationTime; r = o.oldestLocked() {
		r.releaseLocked()
	}
}

func (o *OldPages) oldestLocked() *Reservation {
	if e := o.reservations.Front(); e != nil {
		return e.Value.(*Reservation)
	}
	return nil
}

// Loaded records that the load has ended. Only the pages that it has read stay reserved.
func (r *Reservation) Loaded() {
	if r != nil {
		r.old.mu.Lock()
		defer r.old.mu.Unlock()
		r.lowerExpectedLocked(r.expected)
	}
}

// Release makes the pages the newest of those that may be dropped, which leaves time to send them. It may be called repeatedly.
func (r *Reservation) Release() {
	if r != nil {
		r.old.mu.Lock()
		defer r.old.mu.Unlock()
		r.releaseLocked()
	}
}

func (r *Reservation) releaseLocked() {
	if r.element == nil {
		return
	}
	r.lowerExpectedLocked(r.expected)
	for _, loaded := range r.ranges {
		r.old.reservedBytes -= loaded.to - loaded.from
		r.old.mergeLocked(loaded)
	}
	r.old.reservations.Remove(r.element)
	r.element, r.ranges = nil, nil
}

// need records the range that the load is for, which may be cached already.
func (r *Reservation) need(needed fileRange) {
	if r != nil {
		r.old.mu.Lock()
		defer r.old.mu.Unlock()
		r.needed = needed
	}
}

// maxReserved is the limit of the reserved pages in bytes. It leaves room for released pages, until they are sent.
func (o *OldPages) maxReserved() int64 { return o.limit - o.limit/8 }

// rescueLocked gives a range that would be dropped to a reservation that needs a part of it, and reports whether there is one.
func (o *OldPages) rescueLocked(dropped fileRange) bool {
	if o.reservedBytes+dropped.to-dropped.from > o.maxReserved() {
		return false
	}
	for e := o.reservations.Front(); e != nil; e = e.Next() {
		r := e.Value.(*Reservation)
		if r.needed.from < dropped.to && dropped.from < r.needed.to && r.needed.name == dropped.name {
			return r.keepLocked(dropped)
		}
	}
	return false
}

// keepLocked adds a range to the reservation, unless that has been released.
func (r *Reservation) keepLocked(loaded fileRange) (kept bool) {
	if r == nil || r.element == nil {
		return false
	}
	r.ranges = append(r.ranges, loaded)
	r.old.reservedBytes += loaded.to - loaded.from
	r.lowerExpectedLocked(min(r.expected, loaded.to-loaded.from))
	return true
}

func (r *Reservation) lowerExpectedLocked(n int64) {
	r.expected -= n
	r.old.expectedBytes -= n
}
