package javaregexp

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// lineBreaks replaces the symbols that testdata/java.tsv has for line breaks.
var lineBreaks = strings.NewReplacer("␊", "\n", "␍", "\r")

func TestResultsAreThoseOfJava(t *testing.T) {
	raw, err := os.ReadFile("testdata/java.tsv")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSuffix(string(raw), "\n"), "\n")[1:] {
		f := strings.SplitN(lineBreaks.Replace(line), "\t", 4)
		if got := results(f[0], f[1], f[2]); got != f[3] {
			t.Errorf("%s on %q with %s: %q, want %q", f[0], f[1], f[2], got, f[3])
		}
	}
}

// results returns the last columns of testdata/java.tsv.
func results(pattern, text, replacement string) string {
	r, err := Compile(pattern)
	if err != nil {
		return "invalid pattern"
	}
	matches, _ := r.Matches(text)
	all, err := r.ReplaceAll(text, replacement)
	if err != nil {
		return fmt.Sprintf("%t\tinvalid replacement", matches)
	}
	first, _ := r.ReplaceFirst(text, replacement)
	return fmt.Sprintf("%t\t%s\t%s", matches, all, first)
}

func TestUnsupportedSyntaxIsRefused(t *testing.T) {
	for _, pattern := range []string{`\N{DIGIT ONE}`, `\b{g}`, `(?c)a`, `\p{javaMirrored}`, `\p{IsLatn}`, `\p{InOgham}`} {
		if _, err := Compile(pattern); err == nil || !strings.Contains(err.Error(), "is not supported: ") {
			t.Errorf("%s: %v, want an error that says what to write instead", pattern, err)
		}
	}
}

func TestEverySetCompiles(t *testing.T) {
	for prefix, sets := range map[string][]map[string]string{"": {namedSets}, "Is": {posixSets, binaryProperties}, "In": {blocks}} {
		for _, set := range sets {
			for name := range set {
				if _, err := Compile(`\p{` + prefix + name + `}`); err != nil {
					t.Error(err)
				}
			}
		}
	}
}

func TestEndlessBacktrackingIsAnError(t *testing.T) {
	r, err := Compile(`(.*a){30}\1[bc]`)
	if err != nil {
		t.Fatal(err)
	}
	r.whole.MatchTimeout, r.part.MatchTimeout = time.Millisecond, time.Millisecond
	text := strings.Repeat("a", 60) + "!b"
	if _, err := r.Matches(text); !errors.Is(err, ErrTooExpensive) {
		t.Errorf("Matches: %v", err)
	}
	if _, err := r.ReplaceAll(text, "x"); !errors.Is(err, ErrTooExpensive) {
		t.Errorf("ReplaceAll: %v", err)
	}
}

// The pattern and the replacement come from the operator, and the text comes from a client.
func FuzzReplace(f *testing.F) {
	f.Add(`(?i)(?<n>[a-z&&[^b]]++)\Q.\E\p{Alpha}`, "a.b\xff", "${n}$1")
	f.Add(`x*`, "\xffä", `\$`)
	f.Fuzz(func(_ *testing.T, pattern, text, replacement string) { results(pattern, text, replacement) })
}
