package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/lag"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

// printShareReports writes the tables of share groups.
func printShareReports(t io.Writer, reports []lag.QueueReport) {
	for i, r := range reports {
		if i > 0 {
			fmt.Fprintln(t)
		}
		printShareReport(t, r.Report)
		printEstimate(t, r.Lag, r.Estimate)
	}
}

// printShareGroups writes one line per group.
func printShareGroups(t io.Writer, reports []*share.Report) {
	fmt.Fprintln(t, shareHeader)
	for _, r := range reports {
		printShareHead(t, r)
	}
}

const shareHeader = "GROUP\tSTATE\tEPOCH\tCOORDINATOR\tMEMBERS\tLAG"

func printShareHead(t io.Writer, r *share.Report) {
	state := r.State
	if r.IsPaused {
		state += ",Paused" // without a blank, so that scripts find the same columns
	}
	fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d\t%s\n", human.Text(r.Group), state, r.Epoch, r.Coordinator, len(r.Members), human.Dash(r.Lag))
}

func printShareReport(t io.Writer, r *share.Report) {
	fmt.Fprintln(t, shareHeader)
	printShareHead(t, r)
	if len(r.Partitions) > 0 {
		fmt.Fprintln(t, "\nTOPIC\tPARTITION\tSTART\tLAG\tAVAILABLE\tACQUIRED\tCLAIMED\tDELAYED\tBLOCKED\tACKNOWLEDGED\tARCHIVED\tOLDEST LOCK\tREDELIVERIES\tSCHEDULED")
	}
	for _, p := range r.Partitions {
		lock := "-"
		if p.OldestLockMs > 0 {
			lock = (time.Duration(p.OldestLockMs) * time.Millisecond).String()
		}
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", human.Text(p.Topic), p.Partition, human.Dash(p.Start), human.Dash(p.Lag), human.Dash(p.Available), human.Dash(p.Acquired),
			human.Dash(p.Claimed), human.Dash(p.Delayed), human.Dash(p.Blocked), human.Dash(p.Acknowledged), human.Dash(p.Archived), lock, human.Dash(p.Redeliveries),
			human.Dash(p.Scheduled))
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
		fmt.Fprintf(t, "%s\t%d\n", human.Text(cause), givenUp[cause])
	}
	if len(r.Members) > 0 {
		fmt.Fprintln(t, "\nMEMBER\tCLIENT\tHOST\tEPOCH\tPARTITIONS")
	}
	for _, m := range r.Members {
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\n", human.Text(m.ID), human.Text(m.Client), human.Text(m.Host), m.Epoch, m.Partitions)
	}
}
