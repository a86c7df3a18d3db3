package cli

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

// maxStreamsRows is the number of tasks, and of members, that the text shows without --all.
const maxStreamsRows = 30

// printStreams writes the tables of a streams group.
func printStreams(r *group.Report, t io.Writer, all bool) {
	for _, p := range r.Streams.Problems {
		fmt.Fprintf(t, "\nNot ready: %s. %s.\n", human.Text(p.Problem), human.Text(p.Fix))
	}
	printStreamsRows(t, "SUBTOPOLOGY\tTASKS\tSTORES\tINPUTS", r.Streams.Subtopologies, all, nil, func(s group.Subtopology) string {
		return fmt.Sprintf("%s\t%d\t%d\t%s", textCell(s.ID), s.Tasks, len(s.Changelogs), textCell(group.ShortList(s.Inputs, ", ")))
	})
	printStreamsRows(t, "TASK\tLAG\tACTIVE\tSTANDBYS\tWARM-UPS\tMOVES TO", r.Streams.Tasks, all, group.CompareUrgency, func(task group.Task) string {
		var active []group.Replica
		if task.Active != nil {
			active = append(active, *task.Active)
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s", textCell(task.ID), human.Dash(task.Lag), taskReplicasCell(active), taskReplicasCell(task.Standbys), taskReplicasCell(task.Warmups), taskMoveCell(&task))
	})
	if all {
		printGroupPartitions(r, t)
	}
	busiest := func(a, b group.Member) int {
		return cmp.Or(cmp.Compare(b.Pending, a.Pending), cmp.Compare(b.Active, a.Active))
	}
	printStreamsRows(t, "MEMBER\tPROCESS\tHOST\tENDPOINT\tEPOCH\tACTIVE\tSTANDBY\tWARM-UP\tTAGS", r.Members, all, busiest, func(m group.Member) string {
		var tags []string
		for _, key := range slices.Sorted(maps.Keys(m.Tags)) {
			tags = append(tags, key+"="+m.Tags[key])
		}
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s", textCell(groupMemberName(&m)), textCell(m.Process), textCell(m.Host), textCell(m.Endpoint),
			human.Dash(int64(m.Epoch)), m.Active, m.Standby, m.Warmup, textCell(strings.Join(tags, ",")))
	})
}

// printStreamsRows writes a table. Of more than maxRows rows it shows the first in the given order, unless all is set.
func printStreamsRows[T any](t io.Writer, head string, rows []T, all bool, order func(a, b T) int, format func(T) string) {
	if len(rows) == 0 {
		return
	}
	shown := rows
	if !all && len(rows) > maxStreamsRows {
		if shown = slices.Clone(rows); order != nil {
			slices.SortStableFunc(shown, order)
		}
		shown = shown[:maxStreamsRows]
	}
	fmt.Fprint(t, "\n", head, "\n")
	for _, row := range shown {
		fmt.Fprintln(t, format(row))
	}
	if len(shown) < len(rows) {
		fmt.Fprintf(t, "… %d of %d rows; --all shows all\n", len(shown), len(rows))
	}
}

func taskReplicasCell(list []group.Replica) string {
	var out []string
	for _, r := range list {
		if r.Lag < 0 {
			out = append(out, r.Member)
		} else {
			out = append(out, fmt.Sprintf("%s (%d behind)", r.Member, r.Lag))
		}
	}
	return textCell(strings.Join(out, ", "))
}

func taskMoveCell(t *group.Task) string {
	if slices.ContainsFunc(t.Warmups, func(r group.Replica) bool { return r.Member == t.MovesTo }) {
		return textCell(t.MovesTo + " after its warm-up")
	}
	return textCell(t.MovesTo)
}
