package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/lag"
	"github.com/gregorbroker/gregor/tools/human"
)

// printGroups writes the table of groups.
func printGroups(t io.Writer, list []group.Listed) {
	fmt.Fprintln(t, "GROUP\tTYPE\tPROTOCOL\tSTATE\tLAG")
	for _, g := range list {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", human.Text(g.Group), textCell(g.Type), textCell(g.Protocol), textCell(g.State), human.Dash(g.Lag))
	}
}

// printGroupReports writes the tables of groups. The argument `all` prints the long tables of streams groups whole.
func printGroupReports(t io.Writer, reports []lag.GroupReport, all bool) {
	for i, r := range reports {
		if i > 0 {
			fmt.Fprintln(t)
		}
		printGroupReport(r.Report, t, time.Now(), all)
		printEstimate(t, r.Lag, r.Estimate)
	}
}

// printGroupReport writes the tables of a group. With `all`, no table is shortened.
func printGroupReport(r *group.Report, t io.Writer, now time.Time, all bool) {
	fmt.Fprintln(t, "GROUP\tTYPE\tSTATE\tEPOCH\tASSIGNOR\tCOORDINATOR\tMEMBERS\tLAG")
	fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%d\t%d\t%s\n", human.Text(r.Group), r.Type, textCell(r.State), human.Dash(int64(r.Epoch)), textCell(r.Assignor), r.Coordinator, len(r.Members), human.Dash(r.Lag))
	if r.Streams != nil {
		printStreams(r, t, all)
	} else {
		printGroupPartitions(r, t)
		printGroupMembers(r, t)
	}
	if len(r.Rebalances) > 0 {
		fmt.Fprintln(t, "\nREBALANCE\tEPOCH\tTOOK\tWHY\tWAITS FOR")
	}
	for _, b := range r.Rebalances {
		waitsFor := strings.Join(b.WaitingFor, ", ")
		if r.Streams != nil && !all {
			waitsFor = group.ShortList(b.WaitingFor, ", ")
		}
		fmt.Fprintf(t, "%s\t%d → %d\t%s\t%s\t%s\n", time.UnixMilli(b.Began).UTC().Format(time.RFC3339), b.From, b.To, rebalanceTimeCell(b, now), textCell(b.Reason), textCell(waitsFor))
	}
}

func printGroupPartitions(r *group.Report, t io.Writer) {
	if len(r.Partitions) > 0 {
		fmt.Fprintln(t, "\nTOPIC\tPARTITION\tCOMMITTED\tEND\tLAG\tMEMBER")
	}
	for _, p := range r.Partitions {
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%s\n", human.Text(p.Topic), p.Partition, human.Dash(p.Committed), human.Dash(p.End), human.Dash(p.Lag), textCell(p.Member))
	}
}

func printGroupMembers(r *group.Report, t io.Writer) {
	if len(r.Members) > 0 {
		fmt.Fprintln(t, "\nMEMBER\tCLIENT\tHOST\tEPOCH\tPARTITIONS\tPENDING")
	}
	for _, m := range r.Members {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%d\n", textCell(groupMemberName(&m)), textCell(m.Client), textCell(m.Host), human.Dash(int64(m.Epoch)), m.Partitions, m.Pending)
	}
}

// groupMemberName returns the member id, with the instance id of a static member.
func groupMemberName(m *group.Member) string {
	if m.Instance != "" {
		return m.ID + " (" + m.Instance + ")"
	}
	return m.ID
}

// textCell returns a text from the cluster as a column shows it.
func textCell(s string) string { return human.OrDash(human.Text(s)) }

// rebalanceTimeCell returns the duration of a rebalance as text. For a rebalance that has not ended yet, this is
// the duration until now.
func rebalanceTimeCell(b extensions.Rebalance, now time.Time) string {
	if b.Ended == 0 {
		return (time.Duration(now.UnixMilli()-b.Began) * time.Millisecond).String() + " so far"
	}
	return (time.Duration(b.Ended-b.Began) * time.Millisecond).String()
}
