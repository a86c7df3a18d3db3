package vfs

import "time"

// An append reads the disk if the last page or the indexes of its segment were evicted. Loads keep the disk's queue full, and
// the appends of one connection run in turn, so each would wait for that queue again. The loads therefore pause during a slow
// append, and afterwards for twice as long as it took. The appends behind it then find the disk idle.
const (
	slowAppend   = 5 * time.Millisecond
	maxLoadPause = 100 * time.Millisecond
	// maxTimedAppend is a size in bytes. A larger append may be slow without any read.
	maxTimedAppend = 256 << 10
)

// TimedAppend is an append that has begun.
type TimedAppend struct {
	old   *OldPages // nil if it is not timed
	began *time.Time
}

// Loading reports whether a load uses the disk now.
func (o *OldPages) Loading() bool { return o != nil && o.waiting.Load() > 0 }

// BeginAppend is called before an append of n bytes. It reads the clock only while loads use the disk.
func (o *OldPages) BeginAppend(n int) TimedAppend {
	if n > maxTimedAppend || !o.Loading() {
		return TimedAppend{}
	}
	began := new(time.Now())
	o.appendBegan.CompareAndSwap(nil, began)
	return TimedAppend{o, began}
}

// End is called after the append.
func (a TimedAppend) End() {
	if a.old == nil {
		return
	}
	if took := time.Since(*a.began); took > slowAppend {
		a.old.pausedUntil.Store(new(time.Now().Add(min(2*took, maxLoadPause))))
	}
	a.old.appendBegan.CompareAndSwap(a.began, nil)
}

// yieldToAppends is called before each step of a load. Its waits are limited, so that loads always make progress.
func (o *OldPages) yieldToAppends() {
	for range maxLoadPause / slowAppend {
		if began := o.appendBegan.Load(); began == nil || time.Since(*began) <= slowAppend {
			break
		}
		time.Sleep(slowAppend)
	}
	if until := o.pausedUntil.Load(); until != nil {
		time.Sleep(time.Until(*until))
	}
}
