package group

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// printReports writes the tables of groups. The argument `all` prints the long tables of streams groups whole.
func printReports(t io.Writer, reports []*Report, all bool) {
	for i, r := range reports {
		if i > 0 {
			fmt.Fprintln(t)
		}
		r.print(t, time.Now(), all)
	}
}

func (r *Report) print(t io.Writer, now time.Time, all bool) {
	fmt.Fprintln(t, "GROUP\tTYPE\tSTATE\tEPOCH\tASSIGNOR\tCOORDINATOR\tMEMBERS\tLAG")
	fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%d\t%d\t%s\n", command.Text(r.Group), r.Type, cell(r.State), command.Dash(int64(r.Epoch)), cell(r.Assignor), r.Coordinator, len(r.Members), command.Dash(r.Lag))
	if r.Streams != nil {
		r.printStreams(t, all)
	} else {
		r.printPartitions(t)
		r.printMembers(t)
	}
	if len(r.Rebalances) > 0 {
		fmt.Fprintln(t, "\nREBALANCE\tEPOCH\tTOOK\tWHY\tWAITS FOR")
	}
	for _, b := range r.Rebalances {
		waitsFor := strings.Join(b.WaitingFor, ", ")
		if r.Streams != nil && !all {
			waitsFor = shortList(b.WaitingFor, ", ")
		}
		fmt.Fprintf(t, "%s\t%d → %d\t%s\t%s\t%s\n", time.UnixMilli(b.Began).UTC().Format(time.RFC3339), b.From, b.To, took(b, now), cell(b.Reason), cell(waitsFor))
	}
}

func (r *Report) printPartitions(t io.Writer) {
	if len(r.Partitions) > 0 {
		fmt.Fprintln(t, "\nTOPIC\tPARTITION\tCOMMITTED\tEND\tLAG\tMEMBER")
	}
	for _, p := range r.Partitions {
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%s\n", command.Text(p.Topic), p.Partition, command.Dash(p.Committed), command.Dash(p.End), command.Dash(p.Lag), cell(p.Member))
	}
}

func (r *Report) printMembers(t io.Writer) {
	if len(r.Members) > 0 {
		fmt.Fprintln(t, "\nMEMBER\tCLIENT\tHOST\tEPOCH\tPARTITIONS\tPENDING")
	}
	for _, m := range r.Members {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%d\n", cell(m.name()), cell(m.Client), cell(m.Host), command.Dash(int64(m.Epoch)), m.Partitions, m.Pending)
	}
}

// name returns the member id, with the instance id of a static member.
func (m *Member) name() string {
	if m.Instance != "" {
		return m.ID + " (" + m.Instance + ")"
	}
	return m.ID
}

// cell returns a text from the cluster as a column shows it.
func cell(s string) string { return command.OrDash(command.Text(s)) }

// took returns the duration of a rebalance as text. For a rebalance that has not ended yet, this is
// the duration until now.
func took(b extensions.Rebalance, now time.Time) string {
	if b.Ended == 0 {
		return (time.Duration(now.UnixMilli()-b.Began) * time.Millisecond).String() + " so far"
	}
	return (time.Duration(b.Ended-b.Began) * time.Millisecond).String()
}
