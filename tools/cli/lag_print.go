package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/gregorbroker/gregor/tools/admin/lag"
	"github.com/gregorbroker/gregor/tools/human"
)

// estimateHelp is part of the help of both commands that call printEstimate.
const estimateHelp = `If records wait, the last table has the age of the oldest one, by the first timestamp of its batch, and the trend of
the last 90 s: when the group catches up at that pace, or that its lag is steady or growing. A
note says why a figure is not known, and the exit status stays 0. Apache Kafka records no trend,
and tells the age only to a user with READ. JSON has lagMs, trend and catchUpMs, with -1 for unknown.`

// printEstimate writes the lag in time and its trend, if records wait. It follows the tables whose lines scripts count.
func printEstimate(t io.Writer, records int64, e lag.Estimate) {
	if records <= 0 {
		return
	}
	age, oldest := "-", "-"
	if e.LagMs >= 0 {
		age = human.Duration(e.Age.Duration)
	}
	if e.LagMsAtLeast {
		age = ">=" + age
	}
	if e.LagMs > 0 {
		oldest = human.Text(e.Age.In.String())
	}
	trend := strings.ToLower(e.Trend.Word)
	switch e.Direction {
	case lag.Steady, lag.Growing, lag.CatchingUp:
		trend += " " + e.Trend.Detail
	case lag.AfterEnd:
		trend += ". " + e.Trend.Detail
	}
	fmt.Fprintf(t, "\nLAG IN TIME\tOLDEST IN\tTREND\n%s\t%s\t%s\n", age, oldest, human.OrDash(trend))
	for _, note := range e.Notes {
		fmt.Fprintln(t, note)
	}
}
