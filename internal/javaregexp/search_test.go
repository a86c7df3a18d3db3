package javaregexp

import (
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
)

// budget returns a function for Find that allows some steps.
func budget(steps int) func(int) bool {
	return func(spent int) bool {
		steps -= spent
		return steps >= 0
	}
}

// compareWithLibrary checks that a Program has the results of regexp2.
func compareWithLibrary(t *testing.T, pattern string, texts ...string) {
	t.Helper()
	library, wantErr := Compile(pattern)
	p, err := CompileProgram(pattern)
	if (err == nil) != (wantErr == nil) {
		t.Fatalf("%s: got the error %v, want %v", pattern, err, wantErr)
	}
	for i := 0; err == nil && i < len(texts); i++ {
		want, tooSlow := match(library.part, texts[i])
		if got, err := p.Find(texts[i], budget(1e6)); tooSlow == nil && (got != want || err != nil) {
			t.Errorf("%s on %q: got %t, %v", pattern, texts[i], got, err)
		}
	}
}

func TestProgramHasTheSyntaxOfJava(t *testing.T) {
	raw, err := os.ReadFile("testdata/java.tsv")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSuffix(string(raw), "\n"), "\n")[1:] {
		f := strings.SplitN(lineBreaks.Replace(line), "\t", 4)
		compareWithLibrary(t, f[0], f[1])
		compareWithLibrary(t, `\A(?:`+f[0]+`)\z`, f[1])
	}
}

// randomPattern returns a pattern that matches no empty text. Engines differ in their loops over empty matches.
func randomPattern(r *rand.Rand, depth int) string {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	if depth == 0 {
		return pick("a", "b", "ab", "[ab]", "[^a]", ".", " ", "(?i:A)") + pick("", "", "+", "+?", "++", "{2}", "{1,2}")
	}
	x, y := randomPattern(r, depth-1), randomPattern(r, r.IntN(depth))
	switch r.IntN(5) {
	case 0:
		return "(" + x + "|" + y + ")"
	case 1:
		return pick("(", "(?>") + x + ")" + pick("", "+", "+?", "{2}", "{1,2}", "{2,}", "{1,3}?")
	case 2:
		return x + "(" + y + ")" + pick("", "*", "?", "*?", "{0,2}")
	case 3:
		return pick("(?=", "(?!", "(?<=", "(?<!") + x + ")" + y
	}
	return pick("", "^", `\b`) + "(" + x + ")" + pick("$", `\B`, `\1`, `\1`)
}

func TestProgramHasTheResultsOfTheLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		texts := make([]string, 12)
		for i := range texts {
			for range r.IntN(9) {
				texts[i] += string("aab "[r.IntN(4)])
			}
		}
		compareWithLibrary(t, randomPattern(r, 1+r.IntN(4)), texts...)
	}
}

func TestNestedRepetitionsTakeFewSteps(t *testing.T) {
	text := strings.Repeat("a", 40) + "!"
	for _, pattern := range []string{`^(?!\s)([a-z]+\s?)*$`, `^(?=a)(a|aa){1,50}$`, `^(a*)*(?<!b)$`, `^(?=a).*.*.*.*.*.*b`} {
		p, err := CompileProgram(pattern)
		if err != nil {
			t.Fatal(err)
		}
		if found, err := p.Find(text, budget(50_000)); found || err != nil {
			t.Errorf("%s: %t, %v", pattern, found, err)
		}
		if _, err := p.Find(text, budget(50)); !errors.Is(err, ErrTooExpensive) {
			t.Errorf("%s with too few steps: %v", pattern, err)
		}
	}
}

func FuzzFind(f *testing.F) {
	f.Add(`(?i)(?<=(a|b){2})(c*?)\2++\b`, "abCc\xff")
	f.Fuzz(func(_ *testing.T, pattern, text string) {
		if p, err := CompileProgram(pattern); err == nil {
			_, _ = p.Find(text, budget(1e5))
		}
	})
}
