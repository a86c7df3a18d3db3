package records

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/cmd/gregor/console/web"
	"github.com/gregorbroker/gregor/protocol/batch"
)

const (
	// maxInstructions limits a regular expression, whose time per byte grows with its size.
	maxInstructions = 2000
	// pieceBytes is the most that a filter copies, or gives to a regular expression that cannot be interrupted.
	pieceBytes = 64 << 10
)

// matcher reports whether a key or value matches. Its result means nothing once ctx has ended.
type matcher func(ctx context.Context, data []byte) bool

// filter selects records. Only one goroutine may use it.
type filter struct {
	terms               []matcher
	key, value, headers bool   // the parts that are searched
	header, decoded     []byte // buffers
}

// parseFilter returns nil for an empty query.
func parseFilter(query, by, in string) (_ *filter, err error) {
	f := &filter{key: in == "" || in == "key", value: in == "" || in == "value", headers: in == "" || in == "headers"}
	switch {
	case query == "":
		return nil, nil
	case !utf8.ValidString(query):
		return nil, web.Invalid("Search: write UTF-8.")
	case !f.key && !f.value && !f.headers:
		return nil, web.Invalid("in: write key, value or headers, or leave it out.")
	case by != "" && by != "regex" && by != "json":
		return nil, web.Invalid("by: write regex or json, or leave it out.")
	}
	for i, term := range splitTerms(query, by == "json") {
		var match matcher
		switch {
		case i == maxTerms:
			err = web.Invalid("Search: join at most %d parts with AND.", maxTerms)
		case by == "json":
			match, err = parseCondition(term)
		case by == "regex":
			match, err = parseRegexp(term)
			match = f.alsoDecoded(match)
		default:
			match = f.alsoDecoded(textMatcher(term))
		}
		if err != nil {
			return nil, err
		}
		f.terms = append(f.terms, match)
	}
	return f, nil
}

// matches reports whether each term is in some part of a record. A nil filter matches every record.
func (f *filter) matches(ctx context.Context, r *batch.Record) bool {
	return f == nil || !slices.ContainsFunc(f.terms, func(term matcher) bool { return !f.finds(ctx, term, r) })
}

// finds tests a header's name, its value, and the text name=value.
func (f *filter) finds(ctx context.Context, match matcher, r *batch.Record) bool {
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

// textMatcher finds a text in any case.
func textMatcher(text string) matcher {
	if strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return regexpMatcher(regexp.MustCompile("(?i)" + regexp.QuoteMeta(strings.ToValidUTF8(text, "\uFFFD"))))
	}
	wanted := []byte(strings.ToLower(text))
	if strings.ToUpper(text) == string(wanted) {
		return func(_ context.Context, data []byte) bool { return bytes.Contains(data, wanted) }
	}
	var lower [256]byte
	for i := range lower {
		if lower[i] = byte(i); 'A' <= i && i <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	var buffer []byte
	return func(_ context.Context, data []byte) bool {
		for {
			piece := append(buffer[:0], data[:min(len(data), pieceBytes)]...)
			for i, b := range piece {
				piece[i] = lower[b]
			}
			if buffer = piece; bytes.Contains(piece, wanted) {
				return true
			} else if len(piece) == len(data) {
				return false
			}
			data = data[len(piece)-len(wanted):]
		}
	}
}

func parseRegexp(expression string) (matcher, error) {
	re, err := regexp.Compile(expression)
	if err != nil {
		return nil, web.Invalid("Search: %v. The syntax is that of RE2.", err)
	}
	parsed, _ := syntax.Parse(expression, syntax.Perl) // regexp.Compile has taken the same steps
	if program, _ := syntax.Compile(parsed.Simplify()); len(program.Inst) > maxInstructions {
		return nil, web.Invalid("Search: this expression is too large. Use smaller counts of repetitions.")
	}
	return regexpMatcher(re), nil
}

func regexpMatcher(re *regexp.Regexp) matcher {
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
