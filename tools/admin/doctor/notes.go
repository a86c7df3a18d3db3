package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/human"
)

// note is something that may be deliberate, or that anybody who can connect can cause. It never changes the exit code.
type note struct{ where, problem, advice string }

func (r *Report) note(where, problem, advice string) {
	r.notes = append(r.notes, note{where, problem, advice})
}

// warn adds a note that contradicts "nothing is wrong".
func (r *Report) warn(where, problem, advice string) {
	r.note(where, problem, advice)
	r.HasWarning = true
}

var quotedCommand = lazyregexp.New(`'gregor [^']*'`)

// mergeNotes returns the lines of notes. Notes that differ only in their subject share a line. Notes whose advice
// differs only in its commands follow each other, and only the first line has the prose.
func mergeNotes(notes []note) (lines []string) {
	var subjects groups[note]
	for _, n := range notes {
		subjects.add(note{problem: n.problem, advice: n.advice}, n.where)
	}
	var byProse groups[string]
	firstAdvice := map[string]string{}
	for _, n := range subjects.keys {
		prose := quotedCommand.ReplaceAllString(n.advice, "")
		advice := n.advice
		if first, isRepeated := firstAdvice[prose]; isRepeated {
			advice = referTo(first, advice)
		} else {
			firstAdvice[prose] = advice
		}
		byProse.add(prose, human.Text(fmt.Sprintf("%s: %s. %s.", strings.Join(subjects.names[n], "; "), n.problem, advice)))
	}
	for _, prose := range byProse.keys {
		lines = append(lines, byProse.names[prose]...)
	}
	return lines
}

// referTo shortens an advice to the commands that the first advice lacks.
func referTo(first, advice string) string {
	own := slices.DeleteFunc(quotedCommand.FindAllString(advice, -1), func(command string) bool {
		return strings.Contains(first, command)
	})
	if len(own) == 0 {
		return "As above"
	}
	return "As above, with " + strings.Join(own, " and ")
}
