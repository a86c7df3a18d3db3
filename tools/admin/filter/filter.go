// Package filter selects records by texts, regular expressions and JSON paths, for gregor consume and the console.
package filter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/protocol/batch"
)

const (
	// maxInstructions limits a regular expression, whose time per byte grows with its size.
	maxInstructions = 2000
	// pieceBytes is the most that a filter copies, or gives to a regular expression that cannot be interrupted.
	pieceBytes = 64 << 10
)

// Matcher reports whether a key or value matches. Its result means nothing once ctx has ended.
type Matcher func(ctx context.Context, data []byte) bool

// Filter selects records. The zero value selects all. Only one goroutine may use it.
type Filter struct {
	terms               []Matcher
	key, value, headers bool // the parts that are searched
	hasPath             bool
	header, decoded     []byte // buffers
}

// Parse returns nil for an empty query. `as` is text, regex or json, and `in` is key, value or headers. An empty `in`
// means all parts. With an empty `as`, blanks around a term are ignored, and a term that begins like $.id is a JSON path.
func Parse(query, as, in string) (_ *Filter, err error) {
	f := &Filter{key: in == "" || in == "key", value: in == "" || in == "value", headers: in == "" || in == "headers"}
	if as == "" {
		query = trimBlanks(query)
	}
	switch {
	case query == "":
		return nil, nil
	case !utf8.ValidString(query):
		return nil, errors.New("write UTF-8")
	case !f.key && !f.value && !f.headers:
		return nil, fmt.Errorf("%q is not a part of a record: write key, value or headers", in)
	}
	f.hasPath = as == "json" || as == "" && slices.ContainsFunc(split(query, " AND ", false), isRootedPath)
	for i, term := range split(query, " AND ", f.hasPath) {
		var match Matcher
		switch {
		case i == maxTerms:
			err = fmt.Errorf("join at most %d parts with AND", maxTerms)
		case as == "json":
			match, err = parseCondition(term)
		case as == "regex":
			match, err = parseRegexp(term)
			match = f.inAnySpelling(term, match)
		case as == "":
			match, err = f.parseTextOrPath(trimBlanks(term))
		case as == "text":
			match = f.inAnySpelling(term, Text(term))
		default:
			err = fmt.Errorf("%q is not a kind of filter: write text, regex or json", as)
		}
		if err != nil {
			return nil, err
		}
		f.terms = append(f.terms, match)
	}
	return f, nil
}

// parseTextOrPath parses a term whose kind the user has not named.
func (f *Filter) parseTextOrPath(term string) (Matcher, error) {
	condition, err := parseCondition(term)
	if isRootedPath(term) {
		return condition, err
	}
	text := f.inAnySpelling(term, Text(term))
	if err != nil || !f.hasPath {
		return text, nil
	}
	// Beside a path, total > 100 may be another one.
	return func(ctx context.Context, data []byte) bool { return text(ctx, data) || condition(ctx, data) }, nil
}

// HasPath reports whether the filter has a JSON path, which needs decoded records.
func (f *Filter) HasPath() bool { return f.hasPath }

// OfValues returns a filter that selects the records whose value matches.
func OfValues(match Matcher) *Filter { return &Filter{value: true, terms: []Matcher{match}} }

// Matches reports whether each term is in some part of a record. A nil filter matches every record. The result means
// nothing once ctx has ended.
func (f *Filter) Matches(ctx context.Context, r *batch.Record) bool {
	return f == nil || !slices.ContainsFunc(f.terms, func(term Matcher) bool { return !f.finds(ctx, term, r) })
}

// finds tests a header's name, its value, and the text name=value.
func (f *Filter) finds(ctx context.Context, match Matcher, r *batch.Record) bool {
	if f.key && r.Key != nil && match(ctx, r.Key) || f.value && r.Value != nil && match(ctx, r.Value) {
		return true
	}
	for i := 0; f.headers && i < len(r.Headers) && ctx.Err() == nil; i++ {
		h := r.Headers[i]
		if match(ctx, h.Key) || h.Value != nil && match(ctx, h.Value) {
			return true
		}
		if h.Value != nil && len(h.Key)+len(h.Value) < pieceBytes {
			if f.header = append(append(append(f.header[:0], h.Key...), '='), h.Value...); match(ctx, f.header) {
				return true
			}
		}
	}
	return false
}

// Text finds a text in any case.
func Text(text string) Matcher {
	if strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return regexpMatcher(regexp.MustCompile("(?i)" + regexp.QuoteMeta(strings.ToValidUTF8(text, "\uFFFD"))))
	}
	wanted := []byte(strings.ToLower(text))
	if strings.ToUpper(text) == string(wanted) {
		return func(_ context.Context, data []byte) bool { return bytes.Contains(data, wanted) }
	}
	return func(_ context.Context, data []byte) bool { return containsFold(data, wanted) }
}

func parseRegexp(expression string) (Matcher, error) {
	re, err := regexp.Compile(expression)
	if err != nil {
		return nil, fmt.Errorf("%w; the syntax is that of RE2", err)
	}
	parsed, _ := syntax.Parse(expression, syntax.Perl) // regexp.Compile has taken the same steps
	if program, _ := syntax.Compile(parsed.Simplify()); len(program.Inst) > maxInstructions {
		return nil, errors.New("this expression is too large; use smaller counts of repetitions")
	}
	return regexpMatcher(re), nil
}

func regexpMatcher(re *regexp.Regexp) Matcher {
	return func(ctx context.Context, data []byte) bool {
		if len(data) <= pieceBytes {
			return re.Match(data)
		}
		return re.MatchReader(interruptibleRunes{ctx, bytes.NewReader(data)})
	}
}

// interruptibleRunes ends early when its context ends.
type interruptibleRunes struct {
	ctx context.Context
	in  *bytes.Reader
}

func (r interruptibleRunes) ReadRune() (rune, int, error) {
	if r.ctx.Err() != nil {
		return 0, 0, io.EOF
	}
	return r.in.ReadRune()
}
