package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/group"
)

const (
	roundInterval = time.Second
	// idleRoundInterval applies while neither records nor offsets arrive. A round reads every offset of every group.
	idleRoundInterval = 4 * time.Second
	// recommitInterval is the time after which unchanged offsets are committed again. They expire, and another mirror may
	// have committed older ones.
	recommitInterval = time.Minute
	// firstRoundTime is the time that the first offsets may take after the first copy of the records.
	firstRoundTime = time.Minute
)

// round is a snapshot of the source's committed offsets and log starts. It is applied only when the copies have caught up with
// the source's log ends at that time, because an application may have written its results to any topic. So after a failover,
// an application repeats some work, but skips none.
type round struct {
	groups groups
	active map[reader]bool // whether each group has members, if the source lists that
	starts map[*partition]int64
	ends   map[*partition]int64 // of the copies
	unread error                // why some groups are missing

	time     time.Time // after the fields above were read
	topics   *site     // listed after that time, because results may be in a new topic
	uncopied []string  // the topics without a copy, for which the round has not waited
}

// offsetsProgress is the state of the rounds.
type offsetsProgress struct {
	time time.Time // of the last round that has reached the destination whole
	err  error     // why the next one has not
	// firstCopyAt is the last time at which a round has waited for a first copy that was making progress.
	firstCopyAt time.Time
	// inUse names the groups that the last thorough round could not move.
	inUse error
}

func (m *Mirror) setOffsets(complete time.Time, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.offsets.err = err
	if err == nil {
		m.offsets.time = complete
	}
	if errors.Is(err, errFirstCopy) {
		m.offsets.firstCopyAt = time.Now()
	}
}

// resumeOffsets takes the age of the offsets from an earlier process, so that a restart does not hide old offsets.
func (m *Mirror) resumeOffsets(last report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.offsets.time.IsZero() && !last.NoGroups {
		m.offsets.time = last.OffsetsAt
	}
}

func (m *Mirror) setGroupsInUse(names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.offsets.inUse = errorOfGroupsInUse(names)
}

func errorOfGroupsInUse(names []string) error {
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("these groups have members on the destination, and are behind the source there: %s", group.ShortList(names, ", "))
}

func (m *Mirror) runRounds(ctx context.Context) {
	sent, recommitAt := groups{}, time.Time{}
	var lastRound, lastWork time.Time
	var copied int64
	var hasFailed bool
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
			isChanged, err := m.runRound(ctx, sent, isThorough, hasFailed)
			m.setOffsets(began, err)
			lastRound, hasFailed = began, err != nil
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

// runRound takes one snapshot and applies it. It updates `sent`, the offsets that this process has committed on the destination.
// A thorough round also commits the offsets that have not changed.
func (m *Mirror) runRound(ctx context.Context, sent groups, isThorough, followsFailure bool) (isChanged bool, _ error) {
	before := m.state.Load()
	r := m.readRoundWithQueues(ctx, sent)
	wanted := before.inActiveCopies(r.groups)
	if r.unread == nil {
		maps.DeleteFunc(sent, func(g reader, _ offsets) bool { return wanted[g] == nil })
	}
	isChanged = !maps.EqualFunc(wanted, sent, func(a, b offsets) bool { return maps.EqualFunc(a, b, isSamePlace) })
	if !isChanged && !isThorough && len(r.starts) == 0 {
		return false, r.unread
	}
	applyEarly := func() { m.noticeError(ctx, "First offsets of groups", m.applyEarly(ctx, r, sent)) }
	earlyAt := time.Now().Add(roundInterval)
	waitBegan := time.Now()
	whileWaiting := func(hold error) {
		// Every round waits briefly, which must not hide why the last one was incomplete.
		if !followsFailure || time.Since(waitBegan) > problemAfter {
			m.setOffsets(time.Time{}, hold)
		}
		if time.Now().After(earlyAt) {
			applyEarly()
			earlyAt = time.Now().Add(idleRoundInterval)
		}
	}
	if err := m.awaitRecords(ctx, r, whileWaiting); err != nil {
		return isChanged, err
	}
	for name, t := range m.state.Load().copies {
		if known := before.copies[name]; known != nil && known.era != t.era {
			return isChanged, fmt.Errorf("%s has been open since the offsets were read", name)
		}
	}
	held := r.leaveOutWriters(m.state.Load())
	inUse, err := m.applyRound(ctx, r, sent, isThorough)
	if isThorough {
		m.setGroupsInUse(inUse)
	}
	if len(held) > 0 {
		applyEarly()
	}
	return isChanged, cmp.Or(r.unread, err, errorOfHeldGroups(held, wanted, sent))
}

// errorOfHeldGroups names the groups that a round has left out, unless the destination already has their offsets. The error keeps
// the round from counting as complete, so the reported age of the offsets is that of these groups.
func errorOfHeldGroups(held []reader, wanted, sent groups) error {
	var names []string
	for _, g := range held {
		if !maps.EqualFunc(wanted[g], sent[g], isSamePlace) {
			names = append(names, g.name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return fmt.Errorf("these groups write to a topic without a copy: %s", group.ShortList(names, ", "))
}

// leaveOutWriters removes the groups that are known to write to a topic without a copy, and the log starts of their inputs.
// It returns these groups. Kafka Streams begins the names of its internal topics with the name of its group.
func (r *round) leaveOutWriters(s *state) (held []reader) {
	for g, list := range r.groups {
		if !slices.ContainsFunc(r.uncopied, func(topic string) bool { return strings.HasPrefix(topic, g.name+"-") }) {
			continue
		}
		for tp := range list {
			delete(r.starts, s.partition(tp))
		}
		delete(r.groups, g)
		held = append(held, g)
	}
	return held
}

// inActiveCopies returns the offsets in the partitions that this process copies. It shares the maps of groups that have no others.
func (s *state) inActiveCopies(all groups) groups {
	isOther := func(tp ids.TopicPartition, _ offset) bool { return s.partition(tp) == nil }
	found := make(groups, len(all))
	for g, list := range all {
		for tp, o := range list {
			if isOther(tp, o) {
				list = maps.Clone(list)
				maps.DeleteFunc(list, isOther)
				break
			}
		}
		if len(list) > 0 {
			found[g] = list
		}
	}
	return found
}

// readRound takes a snapshot. It leaves out the log starts that the copies already have.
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
