package main

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tests/history"
)

// period is the time from the begin of a fault to the begin of the next one.
type period struct {
	from  int64
	fault string
}

// beginFault starts the period of a fault.
func (l *traffic) beginFault(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now().UnixMicro()
	l.periods = append(l.periods, period{now, name})
	l.note("fault", now, name)
	for _, p := range l.producers {
		p.longestInFault = 0
	}
}

// faultAt returns the latest fault that had begun at a time.
func (l *traffic) faultAt(t int64) string {
	for _, p := range slices.Backward(l.periods) {
		if p.from <= t {
			return p.fault
		}
	}
	return "before the first fault"
}

// note adds a line to the file history.txt. The caller holds l.mu.
func (l *traffic) note(fields ...any) { fmt.Fprintln(l.history, fields...) }

// violate records and prints a violation after which the run can go on.
func (l *traffic) violate(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	fmt.Println(clock(time.Now()), "violation:", text)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.violations = append(l.violations, text)
}

var namedRecord = regexp.MustCompile(`\d+/\d+`)

// explain returns a violation with the library that sent its first record, and the fault under which it did so.
func (l *traffic) explain(violation history.Violation) string {
	v := parse(namedRecord.FindString(violation.Evidence) + "/")
	sent := func(what string, from, to int64) string {
		return fmt.Sprintf("%v; %s ran the %s from %s to %s (%s)", violation, l.producers[v.Producer-1].library, what,
			clock(time.UnixMicro(from)), clock(time.UnixMicro(to)), l.faultAt(to))
	}
	for _, t := range l.txns {
		if slices.Contains(t.Values, v) {
			return sent("transaction", t.invoked, t.completed)
		}
	}
	for _, p := range l.partitions {
		if i := slices.IndexFunc(p.Sends, func(s history.Send) bool { return s.Value == v }); i >= 0 {
			return sent("send", p.Sends[i].Invoked, p.Sends[i].Completed)
		}
	}
	return violation.String()
}
