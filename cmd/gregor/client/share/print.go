package share

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// printReports writes the tables of share groups.
func printReports(t io.Writer, reports []*Report) {
	for i, r := range reports {
		if i > 0 {
			fmt.Fprintln(t)
		}
		r.print(t)
	}
}

// printList writes one line per group.
func printList(t io.Writer, reports []*Report) {
	fmt.Fprintln(t, header)
	for _, r := range reports {
		r.printHead(t)
	}
}

const header = "GROUP\tSTATE\tEPOCH\tCOORDINATOR\tMEMBERS\tLAG"

func (r *Report) printHead(t io.Writer) {
	fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d\t%s\n", command.Text(r.Group), r.State, r.Epoch, r.Coordinator, len(r.Members), command.Dash(r.Lag))
}

func (r *Report) print(t io.Writer) {
	fmt.Fprintln(t, header)
	r.printHead(t)
	if len(r.Partitions) > 0 {
		fmt.Fprintln(t, "\nTOPIC\tPARTITION\tSTART\tLAG\tAVAILABLE\tACQUIRED\tCLAIMED\tDELAYED\tBLOCKED\tACKNOWLEDGED\tARCHIVED\tOLDEST LOCK\tREDELIVERIES\tSCHEDULED")
	}
	for _, p := range r.Partitions {
		lock := "-"
		if p.OldestLockMs > 0 {
			lock = (time.Duration(p.OldestLockMs) * time.Millisecond).String()
		}
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", command.Text(p.Topic), p.Partition, command.Dash(p.Start), command.Dash(p.Lag), command.Dash(p.Available), command.Dash(p.Acquired),
			command.Dash(p.Claimed), command.Dash(p.Delayed), command.Dash(p.Blocked), command.Dash(p.Acknowledged), command.Dash(p.Archived), lock, command.Dash(p.Redeliveries),
			command.Dash(p.Scheduled))
	}
	givenUp := map[string]int64{}
	for _, p := range r.Partitions {
		for cause, n := range p.GivenUp {
			givenUp[cause] += n
		}
	}
	if len(givenUp) > 0 {
		fmt.Fprintln(t, "\nCAUSE\tGIVEN UP")
	}
	for _, cause := range slices.Sorted(maps.Keys(givenUp)) {
		fmt.Fprintf(t, "%s\t%d\n", command.Text(cause), givenUp[cause])
	}
	if len(r.Members) > 0 {
		fmt.Fprintln(t, "\nMEMBER\tCLIENT\tHOST\tEPOCH\tPARTITIONS")
	}
	for _, m := range r.Members {
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\n", command.Text(m.ID), command.Text(m.Client), command.Text(m.Host), m.Epoch, m.Partitions)
	}
}
