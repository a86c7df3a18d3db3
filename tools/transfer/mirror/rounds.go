package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
)

const (
	roundInterval = time.Second
	// idleRoundInterval applies while neither records nor offsets arrive. A round reads every offset of every group.
	idleRoundInterval = 4 * time.Second
	// recommitInterval is the time after which unchanged offsets are committed again. They expire, and another mirror may
	// have committed older ones.
	recommitInterval = time.Minute
)

// round has what the source's readers had finished at one time. It reaches the destination only after all records that
// the source had then, because these include their results. So after a failover an application repeats, but skips nothing.
type round struct {
	groups groups
	active map[reader]bool // whether they have members, if the source lists that
	starts map[*partition]int64
	ends   map[*partition]int64 // of the copies
	unread error                // some groups are missing

	time   time.Time // after the above were read
	topics *site     // listed after that time, because results may be in a new topic
}

// offsetsProgress is the state of the rounds.
type offsetsProgress struct {
	time time.Time // of the last round that has reached the destination whole
	err  error     // why the next one has not
}

func (m *Mirror) setOffsets(complete time.Time, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.offsets.err = err
	if err == nil {
		m.offsets.time = complete
	}
}

func (m *Mirror) runRounds(ctx context.Context) {
	sent, recommitAt := groups{}, time.Time{}
	var lastRound, lastWork time.Time
	var copied int64
	for began := time.Now(); ctx.Err() == nil; began = time.Now() {
		if bytes := m.CopiedBytes(); bytes != copied {
			copied, lastWork = bytes, began
		}
		isIdle := began.Sub(lastWork) > idleRoundInterval && began.Sub(lastRound) < idleRoundInterval
		if s := m.state.Load(); s.hasActiveCopy() && !isIdle {
			isThorough := !began.Before(recommitAt)
			if isThorough {
				recommitAt = began.Add(recommitInterval)
			}
			isChanged, err := m.runRound(ctx, sent, isThorough)
			m.setOffsets(began, err)
			lastRound = began
			if isChanged || err != nil {
				lastWork = time.Now()
			}
		}
		sleep.For(ctx, roundInterval-time.Since(began))
	}
}

func (s *state) hasActiveCopy() bool {
	for _, t := range s.copies {
		if t.isActive {
			return true
		}
	}
	return false
}

// runRound updates `sent`, which has the source's offsets that the destination has got from this process.
func (m *Mirror) runRound(ctx context.Context, sent groups, isThorough bool) (isChanged bool, _ error) {
	before := m.state.Load()
	r := m.readRoundWithQueues(ctx, sent)
	if r.unread == nil {
		maps.DeleteFunc(sent, func(g reader, _ offsets) bool { return r.groups[g] == nil })
	}
	isChanged = !maps.EqualFunc(r.groups, sent, func(a, b offsets) bool { return maps.EqualFunc(a, b, isSamePlace) })
	if !isChanged && !isThorough && len(r.starts) == 0 {
		return false, r.unread
	}
	waiting := func(hold error) { m.setOffsets(time.Time{}, hold) }
	if err := m.awaitRecords(ctx, r, waiting); err != nil {
		return isChanged, err
	}
	for name, t := range m.state.Load().copies {
		if known := before.copies[name]; known != nil && known.era != t.era {
			return isChanged, fmt.Errorf("%s has been open since the offsets were read", name)
		}
	}
	_, err := m.applyRound(ctx, r, sent, isThorough)
	return isChanged, cmp.Or(r.unread, err)
}

// readRound takes only the log starts that the copies do not have yet.
func (m *Mirror) readRound(ctx context.Context) *round {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	r := &round{starts: map[*partition]int64{}}
	for _, t := range m.state.Load().copies {
		for _, shared := range t.partitions {
			if p := shared.read(); t.isActive && p.sourceStart > p.copyStart {
				r.starts[shared] = p.sourceStart
			}
		}
	}
	if !m.NoGroups {
		r.groups, r.active, r.unread = readAllGroups(ctx, m.Source.Client, m.Topics)
	}
	if r.unread != nil {
		r.unread = fmt.Errorf("the source: %w", r.unread)
	}
	r.ends, _ = m.state.Load().readEnds(nil)
	r.time = time.Now()
	return r
}
