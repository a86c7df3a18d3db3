package refusal

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

const (
	// maxSources applies to each reason, so that a port scan cannot hide the clients whose logins fail.
	maxSources = 100
	// otherAddresses stands for the addresses beyond maxSources.
	otherAddresses = "*"
	// A source gets at most linesPerInterval log lines in a logInterval, each with another error or object.
	logInterval      = time.Minute
	linesPerInterval = 5
	// comparedBytes is the part of an error that makes it differ. The rest may contain the time.
	comparedBytes = 80
)

// Event is one refusal. The caller limits the length of its strings.
type Event struct {
	Reason   *Reason
	Listener string
	Client   extensions.UsageKey // as far as it is known
	Error    string
	Object   Object
}

// Table stores the totals and the recent refusals of one server, in bounded memory. The zero value is ready, and safe
// for concurrent use.
type Table struct {
	mu       sync.Mutex
	byReason map[*Reason]*history
}

// history is the part of a Table for one reason.
type history struct {
	total    int64
	bySource map[source]*series
	sweptAt  time.Time
}

type source struct{ listener, address string }

// series is the refusals of a source since its last long pause.
type series struct {
	count  int64
	last   Event
	lastAt time.Time

	logged      []string // the errors that have a line since loggedSince
	loggedSince time.Time
	omitted     int64
}

// Add counts a refusal, and reports whether it gets a log line. If so, `omitted` is the number of the source's
// refusals since its previous line.
func (t *Table) Add(e Event, now time.Time) (isLogged bool, omitted int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.historyLocked(e.Reason)
	h.total++
	s := h.seriesOf(source{e.Listener, e.Client.Address}, now)
	if !s.lasts(now) {
		s.count = 0
	}
	s.count++
	s.last = e
	s.lastAt = now
	return s.takeLine(e.Error[:min(len(e.Error), comparedBytes)]+e.Object.Name+e.Object.Operation, now)
}

func (t *Table) historyLocked(r *Reason) *history {
	if t.byReason == nil {
		t.byReason = map[*Reason]*history{}
	}
	if t.byReason[r] == nil {
		t.byReason[r] = &history{bySource: map[source]*series{}}
	}
	return t.byReason[r]
}

func (h *history) seriesOf(from source, now time.Time) *series {
	if now.Sub(h.sweptAt) >= time.Second {
		h.sweptAt = now
		maps.DeleteFunc(h.bySource, func(_ source, s *series) bool {
			return !s.lasts(now) && now.Sub(s.loggedSince) >= logInterval
		})
	}
	if h.bySource[from] == nil && len(h.bySource) >= maxSources {
		from.address = otherAddresses
	}
	if h.bySource[from] == nil {
		h.bySource[from] = &series{}
	}
	return h.bySource[from]
}

func (s *series) lasts(now time.Time) bool {
	return s.count > 0 && now.Sub(s.lastAt) <= s.last.Reason.notice.lasts
}

func (s *series) takeLine(text string, now time.Time) (isLogged bool, omitted int64) {
	if now.Sub(s.loggedSince) >= logInterval {
		s.loggedSince = now
		s.logged = nil
	}
	if len(s.logged) == linesPerInterval || slices.Contains(s.logged, text) {
		s.omitted++
		return false, 0
	}
	s.logged = append(s.logged, text)
	omitted = s.omitted
	s.omitted = 0
	return true, omitted
}

// Total returns the number of all refusals for a reason.
func (t *Table) Total(r *Reason) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.historyLocked(r).total
}

// Lasting returns the refusals that doctor names, with one entry for each reason and listener.
func (t *Table) Lasting(now time.Time) (out []extensions.RefusedClients) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range reasons {
		byListener := map[string][]*series{}
		for from, s := range t.historyLocked(r).bySource {
			if r.notice.least > 0 && s.lasts(now) {
				byListener[from.listener] = append(byListener[from.listener], s)
			}
		}
		for _, listener := range slices.Sorted(maps.Keys(byListener)) {
			if sum := summarize(byListener[listener]); sum.Count >= r.notice.least {
				out = append(out, sum)
			}
		}
	}
	return out
}

func summarize(all []*series) extensions.RefusedClients {
	slices.SortFunc(all, func(a, b *series) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.last.Client.Address, b.last.Client.Address))
	})
	e := all[0].last
	sum := extensions.RefusedClients{Reason: e.Reason.Name, Listener: e.Listener, Problem: e.Reason.problem,
		Fix: e.Reason.fix, IsHarmful: e.Reason.notice.isHarmful, Client: e.Client, Error: e.Error}
	for _, s := range all {
		sum.Count += s.count
		sum.Addresses = append(sum.Addresses, s.last.Client.Address)
	}
	return sum
}
