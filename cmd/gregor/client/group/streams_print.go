package group

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// maxRows is the number of tasks, and of members, that the text shows without --all.
const maxRows = 30

// printStreams writes the tables of a streams group.
func (r *Report) printStreams(t io.Writer, all bool) {
	for _, p := range r.Streams.Problems {
		fmt.Fprintf(t, "\nNot ready: %s. %s.\n", command.Text(p.Problem), command.Text(p.Cure))
	}
	printRows(t, "SUBTOPOLOGY\tTASKS\tSTORES\tINPUTS", r.Streams.Subtopologies, all, nil, func(s Subtopology) string {
		return fmt.Sprintf("%s\t%d\t%d\t%s", cell(s.ID), s.Tasks, len(s.Changelogs), cell(shortList(s.Inputs, ", ")))
	})
	printRows(t, "TASK\tLAG\tACTIVE\tSTANDBYS\tWARM-UPS\tMOVES TO", r.Streams.Tasks, all, CompareUrgency, func(task Task) string {
		var active []Replica
		if task.Active != nil {
			active = append(active, *task.Active)
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s", cell(task.ID), command.Dash(task.Lag), replicasCell(active), replicasCell(task.Standbys), replicasCell(task.Warmups), task.moveCell())
	})
	if all {
		r.printPartitions(t)
	}
	busiest := func(a, b Member) int {
		return cmp.Or(cmp.Compare(b.Pending, a.Pending), cmp.Compare(b.Active, a.Active))
	}
	printRows(t, "MEMBER\tPROCESS\tHOST\tENDPOINT\tEPOCH\tACTIVE\tSTANDBY\tWARM-UP\tTAGS", r.Members, all, busiest, func(m Member) string {
		var tags []string
		for _, key := range slices.Sorted(maps.Keys(m.Tags)) {
			tags = append(tags, key+"="+m.Tags[key])
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s", cell(m.name()), cell(m.Process), cell(m.Host), cell(m.Endpoint),
			command.Dash(int64(m.Epoch)), m.Active, m.Standby, m.Warmup, cell(strings.Join(tags, ",")))
	})
}

// printRows writes a table. Of more than maxRows rows it shows the first in the given order, unless all is set.
func printRows[T any](t io.Writer, head string, rows []T, all bool, order func(a, b T) int, format func(T) string) {
	if len(rows) == 0 {
		return
	}
	shown := rows
	if !all && len(rows) > maxRows {
		if shown = slices.Clone(rows); order != nil {
			slices.SortStableFunc(shown, order)
		}
		shown = shown[:maxRows]
	}
	fmt.Fprint(t, "\n", head, "\n")
	for _, row := range shown {
		fmt.Fprintln(t, format(row))
	}
	if len(shown) < len(rows) {
		fmt.Fprintf(t, "… %d of %d rows; --all shows all\n", len(shown), len(rows))
	}
}

// CompareUrgency puts first the tasks that do not run, then those that warm up, those that move, and the slowest.
func CompareUrgency(a, b Task) int {
	rank := func(t *Task) int {
		return slices.Index([]bool{t.Active == nil || t.Active.Lag > 0, len(t.Warmups) > 0, t.MovesTo != "", true}, true)
	}
	return cmp.Or(cmp.Compare(rank(&a), rank(&b)), cmp.Compare(b.Lag, a.Lag))
}

func replicasCell(list []Replica) string {
	var out []string
	for _, r := range list {
		if r.Lag < 0 {
			out = append(out, r.Member)
		} else {
			out = append(out, fmt.Sprintf("%s (%d behind)", r.Member, r.Lag))
		}
	}
	return cell(strings.Join(out, ", "))
}

func (t *Task) moveCell() string {
	if slices.ContainsFunc(t.Warmups, func(r Replica) bool { return r.Member == t.MovesTo }) {
		return cell(t.MovesTo + " after its warm-up")
	}
	return cell(t.MovesTo)
}
