package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

const (
	librdkafka = "librdkafka"
	java       = "Java"
	franzGo    = "franz-go"
)

var libraries = []string{librdkafka, java, franzGo}

// producer counts what one producer has done. traffic.mu guards its fields.
type producer struct {
	id            int32
	library       string
	transactional bool
	// served has, for each partition, the time at which the latest acknowledged record was sent. A transactional producer
	// has one element: the begin of its latest committed transaction.
	served     []int64
	lastCommit int64
	outcomes   map[history.Outcome]int // of records or transactions
	open       int                     // the number of transactions that were aborted with unanswered records
	fatal      int                     // the number of fatal errors
	replaced   int                     // the number of clients that were given up at a known limit of librdkafka
	// The longest time that a record waited for its answer, or between two commits: in the run, and in the current fault.
	longest, longestInFault time.Duration
	longestFault            string
	failedIn                string // the latest fault in which a record failed
}

func (p *producer) String() string { return fmt.Sprintf("producer %d (%s)", p.id, p.library) }

// addProducer adds an idempotent producer that writes to the first partitions of the load.
func (l *traffic) addProducer(library string, partitions int) *producer {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &producer{id: int32(len(l.producers) + 1), library: library, served: make([]int64, partitions), outcomes: map[history.Outcome]int{}}
	l.producers = append(l.producers, p)
	return p
}

func (l *traffic) addTransactional(library string) *producer {
	p := l.addProducer(library, 1)
	p.transactional = true
	return p
}

// waited records a pause of a producer. The caller holds l.mu.
func (l *traffic) waited(p *producer, from, to int64) {
	d := (time.Duration(to-from) * time.Microsecond).Round(time.Millisecond)
	p.longestInFault = max(p.longestInFault, d)
	if d > p.longest && l.periods != nil { // before the first fault, the clients start
		p.longest, p.longestFault = d, l.faultAt(to)
	}
}

// sendFailed prints the first error of an idempotent producer in each fault. The record may be stored or not.
func (l *traffic) sendFailed(id int32, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.note("failed", now.UnixMicro(), id, text)
	if p, fault := l.producers[id-1], l.faultAt(now.UnixMicro()); p.failedIn != fault {
		p.failedIn = fault
		fmt.Printf("%s %v has no acknowledgement of %s\n", clock(now), p, text)
	}
}

// goOn waits until every producer has new records in all its partitions, or has committed a new transaction.
func (l *traffic) goOn(limit time.Duration) error {
	since := time.Now().UnixMicro()
	var ended error
	err := load.Await(limit, "all producers to go on", func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		var stuck []string
		for _, p := range l.producers {
			if slices.Min(p.served) < since {
				stuck = append(stuck, p.String())
			}
		}
		if ended = errors.Join(l.errs...); ended != nil || stuck == nil {
			return nil
		}
		return fmt.Errorf("no progress of %s", strings.Join(stuck, ", "))
	})
	return errors.Join(ended, err)
}

// waitsInFault returns the longest pause of each library since the current fault began.
func (l *traffic) waitsInFault() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest := map[string]time.Duration{}
	for _, p := range l.producers {
		longest[p.library] = max(longest[p.library], p.longestInFault)
	}
	var parts []string
	for _, library := range libraries {
		parts = append(parts, fmt.Sprintf("%.1fs of %s", longest[library].Seconds(), library))
	}
	return strings.Join(parts, ", ")
}

// summarize prints what each producer has done.
func (l *traffic) summarize() {
	for _, p := range l.producers {
		done := fmt.Sprintf("%d records acknowledged, %d not", p.outcomes[history.OK], p.outcomes[history.Unknown])
		if p.transactional {
			done = fmt.Sprintf("%d transactions committed, %d aborted (%d with open writes), %d unknown",
				p.outcomes[history.OK], p.outcomes[history.Failed], p.open, p.outcomes[history.Unknown])
		}
		fmt.Printf("%-25s %s; %d fatal errors, %d replaced clients; longest pause %v (%s)\n",
			p.String()+":", done, p.fatal, p.replaced, p.longest, p.longestFault)
	}
	for _, library := range libraries {
		fmt.Printf("%s: %d transactions\n", library, transactionsOf(l.producers, library))
	}
}

func transactionsOf(producers []*producer, library string) (n int) {
	for _, p := range producers {
		if p.transactional && p.library == library {
			n += p.outcomes[history.OK] + p.outcomes[history.Failed]
		}
	}
	return n
}

// The least that the producers must do in a minute, if a run is to show anything.
const (
	minCommits                = 5   // of each producer
	minLibrdkafkaTransactions = 167 // of all producers together: 5,000 in half an hour
)

// checkActivity returns a violation for each producer that did too little in a run of the given length.
func checkActivity(producers []*producer, length time.Duration) (found []string) {
	atLeast := func(who any, what string, have int, perMinute int) {
		if want := max(1, int(float64(perMinute)*length.Minutes())); have < want {
			found = append(found, fmt.Sprintf("too-little: %v: %d %s, want at least %d", who, have, what, want))
		}
	}
	for _, p := range producers {
		if !p.transactional {
			atLeast(p, "acknowledged records", p.outcomes[history.OK], *rate*60/10)
			continue
		}
		atLeast(p, "commits", p.outcomes[history.OK], minCommits)
		if p.library != franzGo {
			atLeast(p, "aborts with open writes", p.open, 1)
		}
	}
	if slices.ContainsFunc(producers, func(p *producer) bool { return p.library == librdkafka }) {
		atLeast(librdkafka, "transactions", transactionsOf(producers, librdkafka), minLibrdkafkaTransactions)
	}
	return found
}
