package javaregexp

import (
	"encoding/binary"
	"slices"
	"strings"
)

const (
	// maxSearchBytes limits the memory for the choices of one search.
	maxSearchBytes = 64 << 20
	bytesPerChoice = 160
	// A step is about the work of one instruction.
	stepsPerChoice    = 3
	charactersPerStep = 4
)

// Find reports whether a part of text matches, like Java's Matcher.find. It passes all its steps to spend, and ends
// with ErrTooExpensive if spend returns false. It makes no choice twice in the same state, so only back references
// can take exponential time.
func (p *Program) Find(text string, spend func(steps int) bool) (bool, error) {
	s := search{text: []rune(text), spend: spend, visited: map[state]bool{}}
	none := captures(strings.Repeat("\xff", len(p.referenced)*marksPerGroup*bytesPerMark))
	found := false
	for at := 0; at <= len(s.text) && !found && !s.abandoned; at++ {
		_, found = s.match(state{in: p.start, at: at, captures: none})
	}
	if s.abandoned {
		return false, ErrTooExpensive
	}
	return found, nil
}

// state is all on which the rest of a match depends.
type state struct {
	in *instruction
	at int
	// counts has the iterations of the enclosing loops as the digits of one number. The innermost loop has the lowest.
	counts   uint64
	captures captures
}

// captures has the positions of the referenced groups, or -1. It is a string so that a state can be the key of a map.
type captures string

// The marks of a group. The first one is the beginning of a match that has not ended yet.
const (
	openMark = iota
	startMark
	endMark
	marksPerGroup

	bytesPerMark = 4
)

func (c captures) mark(group, which int) int {
	at := (group*marksPerGroup + which) * bytesPerMark
	return int(int32(binary.BigEndian.Uint32([]byte(c[at : at+bytesPerMark]))))
}

func (c captures) with(group, which, position int) captures {
	changed := []byte(c)
	binary.BigEndian.PutUint32(changed[(group*marksPerGroup+which)*bytesPerMark:], uint32(position))
	return captures(changed)
}

// alternative is a state to try after a failure, at each position from its own to last.
type alternative struct {
	state
	last int
}

type search struct {
	text      []rune
	spend     func(steps int) bool
	abandoned bool

	alternatives []alternative
	visited      map[state]bool // the choices that have failed, or are being tried
	trail        []state        // the keys of visited, oldest first
}

func (s *search) count(steps int) {
	s.abandoned = s.abandoned || !s.spend(steps)
}

// match returns the state at the end of the first match.
func (s *search) match(t state) (_ state, found bool) {
	outerAlternatives, outerTrail := len(s.alternatives), len(s.trail)
	for t.in != nil && !s.abandoned {
		if s.execute(&t) {
			continue
		}
		if len(s.alternatives) == outerAlternatives {
			return t, false
		}
		t = s.backtrack()
	}
	// Some of these choices have not failed, and a lookaround can reach them again from another position.
	for _, choice := range s.trail[outerTrail:] {
		delete(s.visited, choice)
	}
	s.alternatives, s.trail = s.alternatives[:outerAlternatives], s.trail[:outerTrail]
	return t, !s.abandoned
}

func (s *search) backtrack() state {
	newest := &s.alternatives[len(s.alternatives)-1]
	t := newest.state
	switch {
	case newest.at > newest.last:
		newest.at--
	case newest.at < newest.last:
		newest.at++
	default:
		s.alternatives = s.alternatives[:len(s.alternatives)-1]
	}
	return t
}

// visit records a choice, and reports whether it is new.
func (s *search) visit(t *state) bool {
	s.count(stepsPerChoice)
	if s.visited[*t] {
		return false
	}
	s.visited[*t] = true
	s.trail = append(s.trail, *t)
	s.abandoned = s.abandoned || len(s.trail)*(bytesPerChoice+len(t.captures)) > maxSearchBytes
	return true
}

// execute advances t by one instruction, and reports whether that has succeeded.
func (s *search) execute(t *state) bool {
	s.count(1 + len(t.captures)/64)
	in := t.in
	switch in.op {
	case opCharacters:
		return s.characters(t)
	case opLoop:
		return s.loop(t)
	case opEither:
		if !s.visit(t) {
			return false
		}
		t.in = in.next
		s.alternatives = append(s.alternatives, alternative{*t, t.at})
		t.in = in.body
		return true
	}
	t.in = in.next
	switch in.op {
	case opEnterLoop:
		t.counts *= in.next.counterValues()
	case opAssert:
		return in.holds(s.text, t.at)
	case opLook, opLookNot, opAtomic:
		end, found := s.match(state{in: in.body, at: t.at, captures: t.captures})
		if in.op == opLookNot {
			return !found
		}
		t.captures = end.captures
		if in.op == opAtomic {
			t.at = end.at
		}
		return found
	case opOpen:
		t.captures = t.captures.with(in.group, openMark, t.at)
	case opClose:
		opened := t.captures.mark(in.group, openMark)
		t.captures = t.captures.with(in.group, startMark, min(opened, t.at)).with(in.group, endMark, max(opened, t.at))
	case opReference:
		return s.reference(in, t)
	}
	return true
}

func (s *search) characters(t *state) bool {
	in := t.in
	if in.most > in.least && !s.visit(t) {
		return false
	}
	first, available := t.at, len(s.text)-t.at
	if in.direction < 0 {
		first, available = t.at-1, t.at
	}
	n := 0
	for n < min(in.most, available) && in.accepts(s.text[first+n*in.direction]) {
		n++
	}
	s.count(n / charactersPerStep)
	shortest := t.at + in.least*in.direction
	t.in, t.at = in.next, t.at+n*in.direction
	if n > in.least && !in.possessive {
		shorter := alternative{*t, shortest}
		shorter.at -= in.direction
		s.alternatives = append(s.alternatives, shorter)
	}
	return n >= in.least
}

func (s *search) loop(t *state) bool {
	if !s.visit(t) { // this also ends a loop whose body matches the empty text
		return false
	}
	in, values := t.in, t.in.counterValues()
	iterations := t.counts % values
	again, after := *t, *t
	again.in = in.body
	if iterations+1 < values {
		again.counts++
	}
	after.in, after.counts = in.next, t.counts/values
	switch {
	case int(iterations) < in.least:
		*t = again
	case int(iterations) == in.most:
		*t = after
	case in.lazy:
		*t, s.alternatives = after, append(s.alternatives, alternative{again, t.at})
	default:
		*t, s.alternatives = again, append(s.alternatives, alternative{after, t.at})
	}
	return true
}

func (s *search) reference(in *instruction, t *state) bool {
	start, end := t.captures.mark(in.group, startMark), t.captures.mark(in.group, endMark)
	other := t.at + (end-start)*in.direction
	if start < 0 || other < 0 || other > len(s.text) {
		return false
	}
	s.count((end - start) / charactersPerStep)
	captured, here := s.text[start:end], s.text[min(t.at, other):max(t.at, other)]
	t.at = other
	return slices.Equal(captured, here) || in.anyCase && strings.EqualFold(string(captured), string(here))
}
