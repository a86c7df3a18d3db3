package clients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Ledger collects the events that members of groups report, and checks them: a partition has at most
// one owner at a time, only its owner reads it, and a committed record is not read again. Events of
// several processes can arrive in the wrong order, so the checks use the timestamps of the events.
type Ledger struct {
	mu     sync.Mutex
	more   chan struct{} // closed and replaced at each event
	lines  []string
	owners map[string]string // partition → member, according to the events so far
	terms  []*term
	open   map[[2]string]*term        // periods of ownership that have not ended, by member and partition
	read   map[string]map[int64]int64 // partition → offset → how often the record was read
	again  map[string]bool            // partitions with records that may be read again
	faults []string
	events map[[2]string]int   // member, event → how often the member reported the event
	took   map[[2]string]int64 // member, command → duration of the latest command, in ms
}

// term is a period in which a member owned a partition. Its times are in ms.
type term struct {
	member, partition string
	from, to          int64
}

const forEver = 1<<63 - 1

// NewLedger returns an empty ledger.
func NewLedger() *Ledger {
	return &Ledger{more: make(chan struct{}), owners: map[string]string{}, open: map[[2]string]*term{}, read: map[string]map[int64]int64{},
		again: map[string]bool{}, events: map[[2]string]int{}, took: map[[2]string]int64{}}
}

// Event adds one line of a member's output. A line that is not an event is only kept for the error
// message.
func (l *Ledger) Event(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, line)
	var at int64
	if w := strings.Fields(line); len(w) >= 4 && w[0] == "e" {
		if _, err := fmt.Sscan(w[1], &at); err != nil {
			l.fault("cannot read %q", line)
		}
		l.take(at, w[2], w[3], w[4:])
	}
	close(l.more)
	l.more = make(chan struct{})
}

func (l *Ledger) fault(format string, args ...any) {
	l.faults = append(l.faults, fmt.Sprintf(format, args...))
}

func (l *Ledger) take(at int64, member, what string, args []string) {
	l.events[[2]string{member, what}]++
	switch what {
	case "assigned":
		for _, p := range args {
			l.assigned(at, member, p)
		}
	case "revoked":
		for _, p := range args {
			l.revoked(at, member, p)
		}
	case "records":
		l.records(at, member, args)
	case "uncommitted":
		l.forgive(member)
	case "failed":
		l.fault("%s failed: %s", member, strings.Join(args, " "))
	case "did":
		var ms int64
		if _, err := fmt.Sscan(args[1], &ms); err != nil {
			l.fault("cannot read %v", args)
		}
		l.took[[2]string{member, args[0]}] = ms
		if args[0] == "stop" {
			l.gone(at, member)
		}
	}
}

func (l *Ledger) assigned(at int64, member, p string) {
	l.owners[p] = member
	if key := [2]string{member, p}; l.open[key] == nil {
		l.open[key] = &term{member, p, at, forEver}
		l.terms = append(l.terms, l.open[key])
	}
}

func (l *Ledger) revoked(at int64, member, p string) {
	if l.owners[p] == member {
		delete(l.owners, p)
	}
	if t := l.open[[2]string{member, p}]; t != nil {
		t.to = at
		delete(l.open, [2]string{member, p})
	}
}

func (l *Ledger) records(_ int64, member string, args []string) {
	var first, last int64
	p := args[0]
	if _, err := fmt.Sscan(args[1]+" "+args[2], &first, &last); err != nil {
		l.fault("cannot read %v", args)
		return
	}
	if l.open[[2]string{member, p}] == nil {
		l.fault("%s reads %s, which is not its own", member, p)
	}
	if l.read[p] == nil {
		l.read[p] = map[int64]int64{}
	}
	for o := first; o <= last; o++ {
		l.read[p][o]++
	}
}

// forgive allows other members to read the last records of the given member again, because this member
// may not have committed them.
func (l *Ledger) forgive(member string) {
	for key := range l.open {
		if key[0] == member {
			l.again[key[1]] = true
		}
	}
}

func (l *Ledger) gone(at int64, member string) {
	for _, key := range slices.Collect(maps.Keys(l.open)) {
		if key[0] == member {
			l.revoked(at, member, key[1])
		}
	}
}

// Killed tells the ledger that the given members were killed. Their uncommitted records may be read
// again, and their partitions have no owner.
func (l *Ledger) Killed(members ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range members {
		l.forgive(m)
		l.gone(time.Now().UnixMilli(), m)
	}
}

// Judge returns an error if a check has failed so far.
func (l *Ledger) Judge() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, f := range l.faults {
		errs = append(errs, errors.New(f))
	}
	for i, a := range l.terms {
		for _, b := range l.terms[:i] {
			if a.partition == b.partition && a.member != b.member && a.from < b.to && b.from < a.to {
				errs = append(errs, fmt.Errorf("%s is %s's from %d to %d and %s's from %d to %d", a.partition, a.member, a.from, a.to, b.member, b.from, b.to))
			}
		}
	}
	for p, offsets := range l.read {
		for o, n := range offsets {
			if n > 1 && !l.again[p] {
				errs = append(errs, fmt.Errorf("%s@%d was read %d times", p, o, n))
				break
			}
		}
	}
	if len(errs) > 0 {
		errs = append(errs, errors.New(l.tail(80)))
	}
	return errors.Join(errs...)
}

func (l *Ledger) tail(n int) string { return strings.Join(l.lines[max(0, len(l.lines)-n):], "\n") }

// Await calls the given function after each event, and returns when the function returns true.
func (l *Ledger) Await(ctx context.Context, what string, yes func(*Ledger) bool) error {
	for {
		l.mu.Lock()
		late := ctx.Err() != nil
		ok, more, tail := yes(l), l.more, l.tail(40)
		faults := slices.Clone(l.faults)
		l.mu.Unlock()
		switch {
		case len(faults) > 0:
			return errors.New(strings.Join(faults, "; "))
		case ok:
			return nil
		case late:
			return fmt.Errorf("waited in vain: %s\n%s", what, tail)
		}
		select {
		case <-more:
		case <-ctx.Done():
		}
	}
}

// Owned returns the number of partitions with an owner, and the number of owners. Only functions that
// are passed to Await may call Owned and the methods below.
func (l *Ledger) Owned() (partitions, members int) {
	seen := map[string]bool{}
	for _, m := range l.owners {
		seen[m] = true
	}
	return len(l.owners), len(seen)
}

// Read returns the number of different records of a topic that were read.
func (l *Ledger) Read(topic string) (n int) {
	for p, offsets := range l.read {
		if p[:strings.LastIndexByte(p, '-')] == topic {
			n += len(offsets)
		}
	}
	return n
}

// Count returns how often a member has reported an event.
func (l *Ledger) Count(member, what string) int { return l.events[[2]string{member, what}] }

// Took returns how long a member needed for its last command of the given kind, in ms, or -1 if no
// duration is recorded. Call Forget before the command is sent again.
func (l *Ledger) Took(member, command string) int64 {
	if ms, ok := l.took[[2]string{member, command}]; ok {
		return ms
	}
	return -1
}

// Forget clears the duration of a command.
func (l *Ledger) Forget(member, command string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.took, [2]string{member, command})
}
