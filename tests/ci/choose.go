package main

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
)

// budgetMinutes limits the stated minutes of a run. With the downloads, a run then takes about 30.
const budgetMinutes = 28

// overrunMinutes is the time by which the first drawn part may exceed the budget. Without it, a long part would never
// run beside a large change.
const overrunMinutes = 2

// change is all that the choice of parts depends on.
type change struct {
	commit      string
	lines       map[string]int // added and removed, by file; at least 1
	allFiles    []string
	everything  bool // the changed files are not known
	mayBeLarger bool // the base is a guess
}

// share measures how much of a subject has changed, in changed lines per file of the subject.
func (c change) share(prefixes []string) float64 {
	if c.everything {
		return float64(min(len(prefixes), 1))
	}
	lines, files := 0, 0
	for file, n := range c.lines {
		if hasAnyPrefix(file, prefixes) {
			lines += n
		}
	}
	for _, file := range c.allFiles {
		if hasAnyPrefix(file, prefixes) {
			files++
		}
	}
	return float64(lines) / float64(max(files, 1))
}

// choose returns the parts for a change, as the package comment describes.
func choose(all []part, c change) []part {
	var chosen, optional []part
	left := budgetMinutes
	draws := map[string]float64{}
	for _, p := range all {
		isRequired := c.share(p.requiredBy) > 0 || c.mayBeLarger && p.suite == "simulations"
		if p.suite == "always" || isRequired {
			chosen = append(chosen, p)
			left -= p.minutes
		} else {
			optional = append(optional, p)
			draws[p.name] = c.draw(p)
		}
	}
	slices.SortStableFunc(optional, func(a, b part) int { return cmp.Compare(draws[a.name], draws[b.name]) })
	for i, p := range optional {
		fits := p.minutes <= left || i == 0 && p.minutes <= left+overrunMinutes
		if fits && left > 0 {
			chosen = append(chosen, p)
			left -= p.minutes
		}
	}
	return chosen
}

// draw returns an exponentially distributed number. So the chance of a part to have the smallest one is proportional to
// its share of changes.
func (c change) draw(p part) float64 {
	const unchangedShare = 1e-12 // so small that an unchanged subject comes after all changed ones
	random := rand.New(rand.NewChaCha8(sha256.Sum256([]byte(c.commit + p.name))))
	return random.ExpFloat64() / max(c.share(p.covers), unchangedShare)
}

// named returns the parts that the names select. A name is a part, a suite, or "all".
func named(all []part, names []string) ([]part, error) {
	var chosen []part
	for _, name := range names {
		before := len(chosen)
		for _, p := range all {
			if name == "all" || name == p.suite || name == p.name {
				chosen = append(chosen, p)
			}
		}
		if len(chosen) == before {
			return nil, fmt.Errorf("%s is no suite or part of .ci/suites", name)
		}
	}
	return chosen, nil
}
