package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
)

// budgetMinutes limits the stated minutes of a run. With the downloads, a run then takes about 30.
const budgetMinutes = 28

// change is all that the choice of parts depends on.
type change struct {
	commit     string
	files      []string
	everything bool // the changed files are not known
}

func (c change) touches(prefixes []string) bool {
	if c.everything {
		return len(prefixes) > 0
	}
	return slices.ContainsFunc(c.files, func(file string) bool { return hasAnyPrefix(file, prefixes) })
}

// choose returns the parts for a change, as the package comment describes.
func choose(all []part, c change) []part {
	var chosen, optional []part
	left := budgetMinutes
	for _, p := range all {
		if p.suite == "always" || c.touches(p.requiredBy) {
			chosen = append(chosen, p)
			left -= p.minutes
		} else {
			optional = append(optional, p)
		}
	}
	slices.SortFunc(optional, func(a, b part) int {
		return cmp.Or(cmp.Compare(c.rank(a), c.rank(b)), bytes.Compare(c.shuffleKey(a), c.shuffleKey(b)))
	})
	for _, p := range optional {
		if p.minutes <= left {
			chosen = append(chosen, p)
			left -= p.minutes
		}
	}
	return chosen
}

func (c change) rank(p part) int {
	if c.touches(p.covers) {
		return 0
	}
	return 1
}

func (c change) shuffleKey(p part) []byte {
	sum := sha256.Sum256([]byte(c.commit + p.name))
	return sum[:]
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
