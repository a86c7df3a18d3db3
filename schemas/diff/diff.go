// Package diff has what the compatibility checks of all schema formats share: their result, and a walk over pairs of
// recursive types with a limit for its work.
package diff

import (
	"fmt"
	"strings"
)

// Limits of one comparison.
const (
	maxSteps       = 3_000_000
	stepsPerPair   = 8  // a pair also takes memory
	bytesPerStep   = 64 // of a name that is copied or hashed
	maxDepth       = 2000
	maxPath        = 10 * maxDepth // bounds the stack also where types nest without a Pair, as Avro's arrays do
	maxDifferences = 100
)

// Difference is one reason why a reader cannot read a writer's data.
type Difference struct {
	Kind    string // Confluent's errorType, such as TYPE_MISMATCH
	Path    string // the place in the schema, as Confluent writes it
	Problem string // begins with the name of the field, if there is one
	Fix     string
}

// String returns d in the layout of the registry API's messages.
func (d Difference) String() string {
	return fmt.Sprintf("{errorType:'%s', description:'%s (path '%s')', additionalInfo:'%s'}", d.Kind, d.Problem, d.Path, d.Fix)
}

// Walk collects the differences of two schemas.
type Walk struct {
	Reader, Writer string // "the new schema" and "the old schema", or the reverse

	forward  bool
	root     string
	path     []step
	found    []Difference
	failures int // also counts the differences that are not in found
	trials   int // the number of running calls of Try
	steps    int
	depth    int
	verdicts map[pair]verdict
	assumed  []pair // the pairs with the verdict compatible, oldest first
}

type (
	step    struct{ segment, field string }
	pair    struct{ reader, writer any }
	verdict int
)

const (
	compatible verdict = iota + 1 // or still being compared
	incompatible
	reported
)

// NewWalk starts a comparison. forward says that the reader is the old schema. Each path begins with root.
func NewWalk(forward bool, root string) *Walk {
	w := &Walk{forward: forward, root: root, verdicts: map[pair]verdict{}}
	w.Reader, w.Writer = w.Either("the new schema", "the old schema"), w.Either("the old schema", "the new schema")
	return w
}

// Either returns the text for the direction of the comparison. Only the new schema can be fixed, so the fixes differ.
func (w *Walk) Either(ifReaderIsNew, ifWriterIsNew string) string {
	if w.forward {
		return ifWriterIsNew
	}
	return ifReaderIsNew
}

// Spend counts work, and reports whether the comparison may go on.
func (w *Walk) Spend(steps int) bool {
	w.steps += steps
	return w.steps <= maxSteps
}

// SpendOn is Spend for copying or hashing a name.
func (w *Walk) SpendOn(name string) bool { return w.Spend(1 + len(name)/bytesPerStep) }

// Abandon ends the comparison as too costly.
func (w *Walk) Abandon() { w.steps = maxSteps + 1 }

// At calls compare one segment deeper in the path. field is the name that people know this place by, or "".
func (w *Walk) At(segment, field string, compare func()) {
	if len(w.path) == maxPath {
		w.Abandon()
	}
	if w.SpendOn(segment) && w.Spend(len(field)/bytesPerStep) {
		w.path = append(w.path, step{segment, field})
		compare()
		w.path = w.path[:len(w.path)-1]
	}
}

// Pair calls compare unless the verdict on these two types is known. A pair that contains itself is assumed to be
// compatible there. If that proves wrong, the verdicts that may depend on the assumption are dropped.
func (w *Walk) Pair(reader, writer any, compare func()) {
	key := pair{reader, writer}
	if w.depth == maxDepth {
		w.Abandon()
	}
	switch known := w.verdicts[key]; {
	case !w.Spend(stepsPerPair) || known == compatible:
		return
	case known == reported || known == incompatible && w.trials > 0:
		w.failures++
		return
	}
	failures, older := w.failures, len(w.assumed)
	w.verdicts[key], w.assumed = compatible, append(w.assumed, key)
	w.depth++
	compare()
	w.depth--
	if w.failures == failures {
		return
	}
	for _, dependent := range w.assumed[older:] {
		delete(w.verdicts, dependent)
	}
	w.verdicts[key], w.assumed = reported, w.assumed[:older]
	if w.trials > 0 {
		w.verdicts[key] = incompatible
	}
}

// Try reports whether compare finds no difference, and discards those that it finds.
func (w *Walk) Try(compare func()) bool {
	before := w.failures
	w.trials++
	compare()
	w.trials--
	ok := w.failures == before
	w.failures = before
	return ok
}

// Add records a difference at the current path. problem and args are formatted as by fmt.Sprintf.
func (w *Walk) Add(kind, fix, problem string, args ...any) {
	w.failures++
	if w.trials > 0 || len(w.found) == maxDifferences {
		return
	}
	var segments, fields []string
	for _, s := range w.path {
		segments = append(segments, fmt.Sprintf("%.200s", s.segment))
		if s.field != "" {
			fields = append(fields, fmt.Sprintf("%.200s", s.field))
		}
	}
	problem = fmt.Sprintf("%.1000s", fmt.Sprintf(problem, args...))
	if fields != nil {
		problem = fmt.Sprintf("%.1000s: %s", strings.Join(fields, "."), problem)
	}
	w.found = append(w.found, Difference{kind, fmt.Sprintf("%s%.1000s", w.root, strings.Join(segments, "/")), problem, fix})
}

// Differences returns the result of the comparison.
func (w *Walk) Differences() []Difference {
	if !w.Spend(0) {
		return []Difference{{"TOO_COMPLEX", w.root, "the schemas are too complex to compare", "simplify their unions, or set the compatibility to NONE"}}
	}
	return w.found
}

// Reporting reports whether differences are kept. Otherwise only the verdict matters, and details are wasted work.
func (w *Walk) Reporting() bool { return w.trials == 0 }
