package javaregexp

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlclark/regexp2/v2/syntax"
)

// Program is a regular expression for searches that count their steps. So the result of a search depends only on the
// pattern and the text, and not on the load of the machine. Several goroutines may use a Program at once.
type Program struct {
	start *instruction
	// referenced has the numbers of the groups that a back reference names. No other group is captured.
	referenced []int
}

type opcode int

const (
	opCharacters opcode = iota // matches from least to most characters, as many as possible
	opEither                   // tries body, and then next
	opEnterLoop                // begins a count of iterations
	opLoop                     // chooses between another iteration of body and next
	opAssert                   // tests the position
	opLook                     // requires that body matches here
	opLookNot                  // requires that body does not match here
	opAtomic                   // continues after the first match of body
	opOpen                     // begins a captured group
	opClose                    // ends a captured group
	opReference                // matches the text of a captured group
)

// instruction is a step of a Program. A nil instruction is the end of a match.
type instruction struct {
	op          opcode
	next, body  *instruction
	accepts     func(rune) bool
	holds       func(text []rune, at int) bool
	least, most int
	direction   int // 1, or -1 in a lookbehind
	group       int // an index of Program.referenced

	lazy, possessive, anyCase bool
}

// unlimited is the value of most for * and +.
const unlimited = math.MaxInt32

// counterValues returns the number of iteration counts that a loop must distinguish.
func (in *instruction) counterValues() uint64 {
	if in.most == unlimited {
		return uint64(in.least) + 1
	}
	return uint64(in.most) + 1
}

// CompileProgram parses a pattern like Compile.
func CompileProgram(pattern string) (*Program, error) {
	p, err := assemble(pattern)
	if err != nil {
		return nil, fmt.Errorf("regular expression %s: %w", pattern, err)
	}
	return p, nil
}

func assemble(pattern string) (*Program, error) {
	translated, err := translate(pattern)
	if err != nil {
		return nil, err
	}
	tree, err := syntax.Parse(translated, syntax.ParseOptions{RegexOptions: syntax.RE2, MaintainCaptureOrder: true})
	if err != nil {
		return nil, err
	}
	a := assembler{counterValues: 1}
	a.findReferences(tree.Root)
	a.start = a.node(tree.Root, nil)
	return &a.Program, a.err
}

// assembler turns the syntax tree of regexp2 into instructions, from the last one to the first.
type assembler struct {
	Program
	counterValues float64 // of the loops around the present node together
	err           error
}

func (a *assembler) findReferences(n *syntax.RegexNode) {
	if n.T == syntax.NtRef && !slices.Contains(a.referenced, n.M) {
		a.referenced = append(a.referenced, n.M)
	}
	for _, child := range n.Children {
		a.findReferences(child)
	}
}

var (
	assertions = map[syntax.NodeType]func(text []rune, at int) bool{
		syntax.NtNothing:     func([]rune, int) bool { return false },
		syntax.NtBeginning:   atStart,
		syntax.NtStart:       atStart,
		syntax.NtEnd:         atEnd,
		syntax.NtEndZ:        atEnd,
		syntax.NtBoundary:    atBoundary,
		syntax.NtNonboundary: func(text []rune, at int) bool { return !atBoundary(text, at) },
	}
	innerSearches = map[syntax.NodeType]opcode{syntax.NtPosLook: opLook, syntax.NtNegLook: opLookNot, syntax.NtAtomic: opAtomic}
)

func atStart(_ []rune, at int) bool { return at == 0 }

func atEnd(text []rune, at int) bool { return at == len(text) }

func atBoundary(text []rune, at int) bool {
	return (at > 0 && syntax.IsWordChar(text[at-1])) != (at < len(text) && syntax.IsWordChar(text[at]))
}

// node returns the instructions that match n, and then continue with next.
func (a *assembler) node(n *syntax.RegexNode, next *instruction) *instruction {
	switch n.T {
	case syntax.NtEmpty, syntax.NtUpdateBumpalong:
		return next
	case syntax.NtOne, syntax.NtNotone, syntax.NtSet:
		return characters(n, 1, 1, next)
	case syntax.NtOneloop, syntax.NtNotoneloop, syntax.NtSetloop:
		return characters(n, n.M, n.N, next)
	case syntax.NtOneloopatomic, syntax.NtNotoneloopatomic, syntax.NtSetloopatomic:
		in := characters(n, n.M, n.N, next)
		in.possessive = true
		return in
	case syntax.NtOnelazy, syntax.NtNotonelazy, syntax.NtSetlazy:
		return a.loop(n, next, func(end *instruction) *instruction { return characters(n, 1, 1, end) })
	case syntax.NtLoop, syntax.NtLazyloop:
		return a.loop(n, next, func(end *instruction) *instruction { return a.node(n.Children[0], end) })
	case syntax.NtMulti:
		return literal(n, next)
	case syntax.NtConcatenate, syntax.NtGroup: // in a lookbehind, the parser has reversed the children
		for _, child := range slices.Backward(n.Children) {
			next = a.node(child, next)
		}
		return next
	case syntax.NtAlternate:
		last := len(n.Children) - 1
		rest := a.node(n.Children[last], next)
		for _, child := range slices.Backward(n.Children[:last]) {
			rest = &instruction{op: opEither, body: a.node(child, next), next: rest}
		}
		return rest
	case syntax.NtPosLook, syntax.NtNegLook, syntax.NtAtomic:
		return &instruction{op: innerSearches[n.T], body: a.node(n.Children[0], nil), next: next}
	case syntax.NtCapture:
		group := slices.Index(a.referenced, n.M)
		if group < 0 {
			return a.node(n.Children[0], next)
		}
		end := &instruction{op: opClose, group: group, next: next}
		return &instruction{op: opOpen, group: group, next: a.node(n.Children[0], end)}
	case syntax.NtRef:
		return &instruction{op: opReference, group: slices.Index(a.referenced, n.M), direction: directionOf(n),
			anyCase: n.Options&syntax.IgnoreCase != 0, next: next}
	}
	if assertions[n.T] == nil {
		a.err = errors.New("conditions are not supported: use alternatives with lookahead")
	}
	return &instruction{op: opAssert, holds: assertions[n.T], next: next}
}

func directionOf(n *syntax.RegexNode) int {
	if n.Options&syntax.RightToLeft != 0 {
		return -1
	}
	return 1
}

func characters(n *syntax.RegexNode, least, most int, next *instruction) *instruction {
	in := &instruction{op: opCharacters, least: least, most: most, direction: directionOf(n), next: next}
	if n.IsSetFamily() {
		in.accepts = n.Set.CharIn
	} else {
		wanted, negated := n.Ch, n.IsNotoneFamily()
		in.accepts = func(c rune) bool { return (c == wanted) != negated }
	}
	return in
}

func literal(n *syntax.RegexNode, next *instruction) *instruction {
	lastFirst := slices.Clone(n.Str)
	if directionOf(n) > 0 {
		slices.Reverse(lastFirst)
	}
	for _, c := range lastFirst {
		next = characters(&syntax.RegexNode{T: syntax.NtOne, Ch: c, Options: n.Options}, 1, 1, next)
	}
	return next
}

func (a *assembler) loop(n *syntax.RegexNode, next *instruction, body func(end *instruction) *instruction) *instruction {
	choice := &instruction{op: opLoop, least: n.M, most: n.N, lazy: n.T != syntax.NtLoop, next: next}
	outer := a.counterValues
	a.counterValues *= float64(choice.counterValues())
	if a.counterValues > math.MaxInt64 {
		a.err = errors.New("the nested repetitions are too large: use smaller counts")
	}
	choice.body = body(choice)
	a.counterValues = outer
	return &instruction{op: opEnterLoop, next: choice}
}
