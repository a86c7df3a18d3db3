package group

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// maxRows is the number of tasks, and of members, that the text shows without --all.
const maxRows = 30

// printStreams writes the tables of a streams group.
func printStreams(r *group.Report, t io.Writer, all bool) {
	for _, p := range r.Streams.Problems {
		fmt.Fprintf(t, "\nNot ready: %s. %s.\n", human.Text(p.Problem), human.Text(p.Cure))
	}
	printRows(t, "SUBTOPOLOGY\tTASKS\tSTORES\tINPUTS", r.Streams.Subtopologies, all, nil, func(s group.Subtopology) string {
		return fmt.Sprintf("%s\t%d\t%d\t%s", cell(s.ID), s.Tasks, len(s.Changelogs), cell(group.ShortList(s.Inputs, ", ")))
	})
	printRows(t, "TASK\tLAG\tACTIVE\tSTANDBYS\tWARM-UPS\tMOVES TO", r.Streams.Tasks, all, group.CompareUrgency, func(task group.Task) string {
		var active []group.Replica
		if task.Active != nil {
			active = append(active, *task.Active)
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s", cell(task.ID), human.Dash(task.Lag), replicasCell(active), replicasCell(task.Standbys), replicasCell(task.Warmups), moveCell(&task))
	})
	if all {
		printPartitions(r, t)
	}
	busiest := func(a, b group.Member) int {
		return cmp.Or(cmp.Compare(b.Pending, a.Pending), cmp.Compare(b.Active, a.Active))
	}
	printRows(t, "MEMBER\tPROCESS\tHOST\tENDPOINT\tEPOCH\tACTIVE\tSTANDBY\tWARM-UP\tTAGS", r.Members, all, busiest, func(m group.Member) string {
		var tags []string
		for _, key := range slices.Sorted(maps.Keys(m.Tags)) {
			tags = append(tags, key+"="+m.Tags[key])
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s", cell(memberName(&m)), cell(m.Process), cell(m.Host), cell(m.Endpoint),
			human.Dash(int64(m.Epoch)), m.Active, m.Standby, m.Warmup, cell(strings.Join(tags, ",")))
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

func replicasCell(list []group.Replica) string {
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

func moveCell(t *group.Task) string {
	if slices.ContainsFunc(t.Warmups, func(r group.Replica) bool { return r.Member == t.MovesTo }) {
		return cell(t.MovesTo + " after its warm-up")
	}
	return cell(t.MovesTo)
}
