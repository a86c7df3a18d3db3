package sharegroup

import (
	"maps"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// KeyReader reads the keys of records, for groups with the order window.ByKey, and the times of scheduled records.
type KeyReader interface {
	// ReadKeys returns the keys from the offset `from` to the end of the batch that has the offset to-1, or fewer.
	// They are valid until the next call.
	ReadKeys(from, to ids.Offset) (LogKeys, error)
	// ReadTimes is like ReadKeys, but returns the results of window.HeaderTime.
	ReadTimes(from, to ids.Offset) (LogKeys, error)
	// Committed reports whether the keys of aborted transactions are left out.
	Committed() bool
}

// LogKeys are the keys or the times of a part of the log.
type LogKeys struct {
	LogStart ids.Offset
	Keys     []window.Key
	Times    []window.Time
	End      ids.Offset // after the records that were read; equal to `from` at the end of the log
}

// keyOrder is a partition's state for the order window.ByKey.
type keyOrder struct {
	committed bool             // of the KeyReader that has read the window's keys
	fetchedAt map[string]int64 // by member, in ms
}

// noteMember counts the members that have fetched within the time of a lock. The window divides the keys among them.
func (p *Partition) noteMember(r *window.Request, s *window.Settings, log KeyReader) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return
	}
	o := &p.order
	if o.fetchedAt == nil || o.committed != log.Committed() {
		*o = keyOrder{log.Committed(), map[string]int64{}}
		p.window.ForgetKeys()
	}
	o.fetchedAt[r.Member] = r.Now
	maps.DeleteFunc(o.fetchedAt, func(_ string, at int64) bool { return at < r.Now-s.LockMs })
	p.window.Spread(len(o.fetchedAt))
}

// missingKeys returns the offsets whose keys the window needs next. areRunning means that they are a result of
// window.MissingRunningKeys.
func (p *Partition) missingKeys(s *window.Settings) (from, to ids.Offset, areRunning bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return 0, 0, false
	}
	if from, to = p.window.MissingKeys(s); from < to {
		return from, to, false
	}
	from, to = p.window.MissingRunningKeys()
	return from, to, true
}

// readKeys gives the window the keys that it needs. The result is true if it needs more than the log has. The caller
// holds p.acquiring, but not p.mu: acknowledgements continue while batches are decompressed.
func (p *Partition) readKeys(s *window.Settings, log KeyReader) (atEnd bool, err error) {
	for {
		redrives := p.redrives.Load()
		from, to, areRunning := p.missingKeys(s)
		if from >= to {
			return false, nil
		}
		part, err := log.ReadKeys(from, to)
		if err != nil {
			return false, err
		}
		if part.End == from && part.LogStart <= from {
			return true, nil
		}
		p.addKeys(part, areRunning, redrives)
	}
}

// addKeys discards keys whose read has begun before the last redrive, because the window then needs earlier ones first.
func (p *Partition) addKeys(part LogKeys, areRunning bool, redrives int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || redrives != p.redrives.Load() {
		return
	}
	if end := max(part.End, part.LogStart); areRunning {
		p.window.AddRunningKeys(part.Keys, end)
	} else {
		p.window.AddKeys(part.Keys, end)
	}
	if p.truncate(part.LogStart) {
		p.store(nil, func(error) {})
	}
}

// nextInOrder is like next, but first reads keys, and more of them while all known records are blocked. The result
// `atEnd` is true if an append to the log may bring records that are not blocked.
func (p *Partition) nextInOrder(r *window.Request, s *window.Settings, log KeyReader) (from, to ids.Offset, atEnd bool, err error) {
	p.noteMember(r, s, log)
	for {
		if atEnd, err = p.readKeys(s, log); err != nil {
			return 0, 0, false, err
		}
		if from, to, err = p.next(r, s); err != nil || from < to || atEnd {
			return from, to, atEnd, err
		}
		if first, end, _ := p.missingKeys(s); first == end {
			return from, to, false, nil
		}
	}
}

// Confirm stores that a member of a group with Settings.KeepsLocks has acquired records, so that the next leader keeps their locks.
// It calls done on another goroutine. The member must get the records only if `ok` is true.
func (p *Partition) Confirm(member string, got []window.Acquired, done func(ok bool)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		go done(false)
		return
	}
	p.store(window.Deliveries(got), func(err error) { done(p.confirm(member, got, err == nil)) })
}

func (p *Partition) confirm(member string, got []window.Acquired, stored bool) bool {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	defer p.mu.Unlock()
	ok := p.window.Confirm(member, got, stored, &s)
	if !ok {
		delete(p.unanswered, member)
		p.setTimer(p.service.Clock())
	}
	return ok
}

// withdraw takes back the records that a member without a session has just acquired. With an order, it keeps its others.
func (p *Partition) withdraw(member string, got []window.Acquired) {
	ranges := make([]window.Range, len(got))
	for i, g := range got {
		ranges[i] = window.Range{First: g.First, Last: g.Last}
	}
	p.giveBack(member, false, ranges...)
	if p.service.Settings(p.key.Group).Order == window.Unordered {
		p.release(member)
	} else {
		p.confirm(member, got, false)
	}
}
