package main

import (
	"fmt"
	"slices"
	"strings"
)

// otherCases is the prefix of the cases that no other part of a target names.
const otherCases = "*"

// part is one call of make.
type part struct {
	suite, name string   // such as race and race/nodes
	requiredBy  []string // prefixes of paths

	target    string
	variables []string
	cases     []string // prefixes of names
}

// parse reads the format that the top of .ci/suites describes.
func parse(text string) ([]part, error) {
	var all []part
	var suite part // the fields that the parts of the current suite share
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		followsPart := len(all) > 0 && all[len(all)-1].suite == suite.suite
		switch {
		case len(words) == 0 || strings.HasPrefix(words[0], "#"):
		case words[0] == "suite" && len(words) == 2:
			suite = part{suite: words[1]}
		case words[0] == "required" && followsPart:
			last := &all[len(all)-1]
			last.requiredBy = append(last.requiredBy, words[1:]...)
		default:
			p, ok := parsePart(suite, words)
			if !ok {
				return nil, fmt.Errorf("line %d: want PART TARGET below a suite, got %q", i+1, line)
			}
			if slices.ContainsFunc(all, func(other part) bool { return other.name == p.name }) {
				return nil, fmt.Errorf("line %d: the part %s exists already", i+1, p.name)
			}
			all = append(all, p)
		}
	}
	return all, nil
}

func parsePart(p part, words []string) (part, bool) {
	if p.suite == "" || len(words) < 2 || words[0] == "suite" || words[0] == "required" {
		return p, false
	}
	p.name = p.suite + "/" + words[0]
	p.target = words[1]
	for _, word := range words[2:] {
		if strings.Contains(word, "=") {
			p.variables = append(p.variables, word)
		} else {
			p.cases = append(p.cases, word)
		}
	}
	return p, true
}

// makeArguments turns the part's prefixes into ONLY, and the longer prefixes of other parts into SKIP.
func (p part) makeArguments(all []part) []string {
	takesOthers := slices.Contains(p.cases, otherCases)
	var skipped []string
	for _, other := range all {
		if other.target != p.target || other.name == p.name {
			continue
		}
		for _, prefix := range other.cases {
			if takesOthers || hasAnyPrefix(prefix, p.cases) {
				skipped = append(skipped, prefix)
			}
		}
	}
	args := append([]string{p.target}, p.variables...)
	if len(p.cases) > 0 && !takesOthers {
		args = append(args, "ONLY=^("+strings.Join(p.cases, "|")+")")
	}
	if len(skipped) > 0 {
		args = append(args, "SKIP=^("+strings.Join(skipped, "|")+")")
	}
	return args
}

func hasAnyPrefix(text string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}
