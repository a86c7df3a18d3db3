package jsonschema

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/gregorbroker/gregor/internal/javaregexp"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

const (
	maxPatternBytes = 10_000
	// maxPatternSize bounds the instructions and character ranges of all patterns of a schema.
	maxPatternSize = 500_000
	// backtrackingSizePerByte estimates the size of a pattern that package regexp cannot parse.
	backtrackingSizePerByte = 20
	// instructionsPerStep is the work of package regexp that counts as one step.
	instructionsPerStep = 64
	// maxStepsAtOnce is the work after which a linear search reports its steps.
	maxStepsAtOnce = 1000
)

// pattern is a regular expression. It backtracks only if it needs to, such as for lookahead.
type pattern struct {
	linear       *regexp.Regexp
	backtracking *javaregexp.Program
	instructions int
}

func (l *loader) addPattern(text string) (err error) {
	if l.patterns[text] != nil {
		return nil
	}
	if len(text) > maxPatternBytes {
		return fmt.Errorf("the pattern has more than %d bytes", maxPatternBytes)
	}
	p, size := &pattern{}, backtrackingSizePerByte*len(text)
	inGo := withEscapesOfGo(text)
	parsed, err := syntax.Parse(inGo, syntax.Perl)
	isLinear := err == nil
	if isLinear {
		instructions, ranges := measure(parsed)
		// Stored schemas may have patterns with such escapes that fit only because backtracking expands no repetition.
		isLinear = inGo == text || instructions+ranges <= size
		if isLinear {
			p.instructions, size = instructions, instructions+ranges
		}
	}
	l.patternSize += size
	if l.patternSize > maxPatternSize {
		return errors.New("the patterns of the schema are too large: use maxLength instead of long repetitions")
	}
	l.patterns[text] = p
	l.weight += size / instructionsPerStep
	if isLinear {
		p.linear, err = regexp.Compile(inGo)
	} else {
		p.backtracking, err = javaregexp.CompileProgram(text)
	}
	return err
}

// escape matches a surrogate pair, another character with its number, a control character, or any other escape.
var escape = lazyregexp.New(`(?s)\\u([dD][89abAB][[:xdigit:]]{2})\\u([dD][c-fC-F][[:xdigit:]]{2})|` +
	`\\u([[:xdigit:]]{4})|\\u\{([[:xdigit:]]{1,6})\}|\\c([A-Z])|\\Q.*?(?:\\E|$)|\\.`)

// withEscapesOfGo rewrites the escapes for single characters that ECMAScript has, and package regexp lacks.
func withEscapesOfGo(text string) string {
	number := func(digits string) rune {
		n, _ := strconv.ParseInt(digits, 16, 32) // the expression has checked them
		return rune(n)
	}
	return escape.ReplaceAllStringFunc(text, func(found string) string {
		m := escape.FindStringSubmatch(found)
		var c rune
		switch digits := m[3] + m[4]; {
		case m[1] != "":
			c = utf16.DecodeRune(number(m[1]), number(m[2]))
		case digits != "" && number(digits) <= unicode.MaxRune:
			c = number(digits)
		case m[5] != "":
			c = rune(m[5][0]-'A') + 1
		default:
			return found
		}
		return fmt.Sprintf(`\x{%x}`, c)
	})
}

func measure(re *syntax.Regexp) (instructions, ranges int) {
	instructions, ranges = 1, len(re.Rune)/2
	if re.Op == syntax.OpLiteral {
		instructions = len(re.Rune)
	}
	for _, sub := range re.Sub {
		i, r := measure(sub)
		instructions, ranges = instructions+i, ranges+r
	}
	return instructions * max(1, re.Min, re.Max), ranges
}

// find reports whether a part of text matches. It passes its work to spend. If spend returns false, or the search needs
// too much memory, then finished is false.
func (p *pattern) find(text string, spend func(steps int) bool) (found, finished bool) {
	if p.backtracking != nil {
		found, err := p.backtracking.Find(text, spend)
		return found, err == nil
	}
	// Each instruction can run once for each character, and once at the end of the text.
	if steps := 1 + (1+len(text))*(1+p.instructions)/instructionsPerStep; steps <= maxStepsAtOnce {
		return p.linear.MatchString(text), spend(steps)
	}
	in := &countedRunes{text: strings.NewReader(text), instructions: 1 + p.instructions, spend: spend}
	found = p.linear.MatchReader(in)
	return found, spend(1 + in.uncounted/instructionsPerStep)
}

// countedRunes gives a text to a linear search, and ends it early if spend returns false.
type countedRunes struct {
	text         *strings.Reader
	instructions int
	spend        func(steps int) bool
	uncounted    int // instructions
}

func (r *countedRunes) ReadRune() (rune, int, error) {
	r.uncounted += r.instructions
	if steps := r.uncounted / instructionsPerStep; steps > maxStepsAtOnce {
		r.uncounted = 0
		if !r.spend(steps) {
			return 0, 0, io.EOF
		}
	}
	return r.text.ReadRune()
}
