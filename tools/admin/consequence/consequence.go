// Package consequence describes what a change does besides its purpose. Operations compute the consequences from the
// cluster's state. The console, --dry-run, the question at a terminal and gregor apply only print and compare them.
//
// A change that the cluster would reject has no consequences: its preview returns that error instead.
package consequence

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tools/human"
)

// Kind is what happens to the subject of a consequence. Scripts use the values.
type Kind string

const (
	Deletes  Kind = "deletes"  // records, offsets or schemas are removed, now or by a stricter limit
	Skips    Kind = "skips"    // a group does not get records
	Repeats  Kind = "repeats"  // a group gets records again
	Reorders Kind = "reorders" // a queue can get the records of a key out of order
	Blocks   Kind = "blocks"   // the cluster rejects requests that it accepts today
	Replaces Kind = "replaces" // a setting or an offset gets another value
	Note     Kind = "note"     // a fact that helps to decide, such as the clients of a topic
)

// Unknown is the Count of a consequence whose extent the cluster does not report.
const Unknown = -1

// Consequence is one effect of a change. Its JSON names must not change, because scripts use them.
type Consequence struct {
	Kind    Kind   `json:"kind"`
	Subject string `json:"subject"` // the name of a topic, group or broker
	// Key is the setting that causes the consequence, if there is one.
	Key string `json:"key,omitempty"`
	// Of is what Count counts, such as records or bytes.
	Of    string `json:"of,omitempty"`
	Count int64  `json:"count"`
	// IsUpperBound means that the change may affect fewer than Count.
	IsUpperBound bool `json:"upperBound,omitempty"`
	// IsFinal means that the change loses data for good, so it needs a confirmation.
	IsFinal bool `json:"final,omitempty"`
	// UndoMs is the time after a deletion in which it can be undone.
	UndoMs int64  `json:"undoMs,omitempty"`
	Text   string `json:"text"` // whole sentences

	// Basis identifies the state that the user has decided on, such as a topic's id or a setting's old value.
	Basis string `json:"basis,omitempty"`
	// Grows means that Count rises by itself while producers write and time passes.
	Grows bool `json:"grows,omitempty"`
}

// Noted returns a consequence of the kind Note.
func Noted(subject, format string, args ...any) Consequence {
	return Consequence{Kind: Note, Subject: subject, Text: fmt.Sprintf(format, args...)}
}

// Amount returns the count with a noun, such as "up to 1,200 records".
func (c Consequence) Amount(one, more string) string {
	text := human.Grouped(c.Count) + " " + more
	switch {
	case c.Count == Unknown:
		return "an unknown number of " + more
	case c.Count == 1:
		text = "1 " + one
	}
	if c.IsUpperBound && c.Count > 0 {
		return "up to " + text
	}
	return text
}

// List contains the consequences of one change.
type List []Consequence

// Has reports whether a consequence has this kind.
func (l List) Has(kind Kind) bool {
	return slices.ContainsFunc(l, func(c Consequence) bool { return c.Kind == kind })
}

// IsFinal reports whether a consequence loses data for good.
func (l List) IsFinal() bool {
	return slices.ContainsFunc(l, func(c Consequence) bool { return c.IsFinal })
}

// NeedsConfirmation reports whether the user must confirm the change in addition to asking for it.
func (l List) NeedsConfirmation() bool { return l.IsFinal() || l.Has(Reorders) }

// ErrOutdated means that a change was not made, because it would do more than its preview has said.
var ErrOutdated = errors.New("the cluster has changed since the preview")

// CheckAgainst returns ErrOutdated if a consequence is new, has another basis, or is worse than in the preview.
func (l List) CheckAgainst(preview List) error {
	type key struct {
		kind                 Kind
		subject, setting, of string
	}
	shown := map[key]Consequence{}
	for _, c := range preview {
		shown[key{c.Kind, c.Subject, c.Key, c.Of}] = c
	}
	var lines []string
	for _, c := range l {
		before, wasShown := shown[key{c.Kind, c.Subject, c.Key, c.Of}]
		if c.Kind != Note && (!wasShown || c.exceeds(before)) {
			lines = append(lines, "  "+c.Text)
		}
	}
	if lines == nil {
		return nil
	}
	return fmt.Errorf("%w; begin again to confirm what applies now:\n%s", ErrOutdated, strings.Join(lines, "\n"))
}

// exceeds lets a count that Grows rise by a tenth, because a topic with producers could otherwise never be changed.
func (c Consequence) exceeds(before Consequence) bool {
	limit := before.Count
	if c.Grows {
		limit += limit / 10
	}
	canBeUndone := c.UndoMs > 0 && !c.IsFinal
	isLarger := !canBeUndone && before.Count != Unknown && (c.Count == Unknown || c.Count > limit)
	becameFinal := c.IsFinal && !before.IsFinal
	isHarderToUndo := becameFinal || c.UndoMs < before.UndoMs
	return isLarger || isHarderToUndo || c.Basis != before.Basis
}
