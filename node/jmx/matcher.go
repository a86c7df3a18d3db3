package jmx

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"time"
)

// retryAfter is the time for which an attribute is left out after a rule has failed for it. The rule may need a second
// for each attempt. It may also have failed only because the process was paused.
const retryAfter = 10 * time.Minute

var errOutOfTime = errors.New("the patterns need too long, so some series come only with later scrapes: " +
	"exclude the beans that you do not need, or simplify the patterns")

// matcher finds the first rule that matches an attribute. It remembers the results, because nearly all the work of a
// scrape would be to repeat them. One goroutine uses it at a time.
type matcher struct {
	filter filter
	rules  []*rule
	known  map[string]*match // by the text of the bean and the attribute
	failed map[string]failure
	scrape uint32 // the number of the running scrape
}

type failure struct {
	at  time.Time
	err error
}

// match is what the rules have made of an attribute.
type match struct {
	input  string // the key in matcher.known
	series series
	text   string // with bits, the value that gave the series
	bits   uint64
	scrape uint32 // the last one that had the attribute
	// rule is the index of the rule that gave the series, or the number of rules. No earlier rule has matched.
	rule int32
	// isStable is true if that rule has given the same series for two values.
	isStable, isExcluded bool
}

func newMatcher(f *ruleFile, n naming) (*matcher, error) {
	m := &matcher{known: map[string]*match{}, failed: map[string]failure{}}
	written := f.Rules
	if written == nil {
		written = []writtenRule{{}} // the default format
	}
	for i, w := range written {
		r, err := newRule(w, f, n)
		if err != nil {
			return nil, fmt.Errorf("rule %d: %w", i+1, err)
		}
		m.rules = append(m.rules, r)
	}
	var err error
	m.filter, err = newFilter(f)
	return m, err
}

// find returns the match of an attribute. input is the text of the bean and the attribute. After the deadline, find
// returns only what it remembers.
func (m *matcher) find(b Bean, attribute string, v Value, input []byte, deadline time.Time) (*match, error) {
	old := m.known[string(input)]
	if old != nil {
		old.scrape = m.scrape
		if old.isExcluded || old.text == v.Text && old.bits == math.Float64bits(v.Number) {
			return old, nil
		}
	}
	now := time.Now()
	if f, ok := m.failed[string(input)]; ok {
		return nil, f.err
	}
	if now.After(deadline) {
		return nil, errOutOfTime
	}
	found := old
	if old == nil {
		found = &match{input: string(input), scrape: m.scrape, rule: -1, isExcluded: !m.filter.selects(b, attribute)}
	}
	if err := m.applyRules(found, b, attribute, v); err != nil {
		m.failed[found.input] = failure{now, err}
		return nil, err
	}
	found.text, found.bits = v.Text, math.Float64bits(v.Number)
	if old == nil {
		m.known[found.input] = found
	}
	return found, nil
}

// applyRules updates a match for a new value. It skips the rules whose result cannot have changed.
func (m *matcher) applyRules(found *match, b Bean, attribute string, v Value) error {
	if found.isExcluded {
		return nil
	}
	beanText, value := found.input[:len(found.input)-len(attribute)], v.String()
	for i, r := range m.rules {
		isLast := int32(i) == found.rule
		if int32(i) < found.rule && !r.readsValue {
			continue
		}
		if isLast && found.isStable {
			return nil
		}
		s, matches, err := r.apply(b, beanText, attribute, value)
		if err != nil {
			return fmt.Errorf("rule %d: %w", i+1, err)
		}
		if matches {
			found.isStable = r.Cache || isLast && !r.readsValue && s == found.series
			found.series, found.rule = s, int32(i)
			return nil
		}
	}
	found.series, found.rule, found.isStable = series{}, int32(len(m.rules)), false
	return nil
}

// endScrape forgets the attributes that the scrape did not have, and old failures.
func (m *matcher) endScrape(now time.Time) {
	maps.DeleteFunc(m.known, func(_ string, found *match) bool { return found.scrape != m.scrape })
	maps.DeleteFunc(m.failed, func(_ string, f failure) bool { return now.Sub(f.at) > retryAfter })
	m.scrape++
}
