package cli

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// maxPlanRows is the length of a table of moves or obstacles from which they are summed up by reason.
const maxPlanRows = 30

// Plan prints a plan.
func (r *moveReport) Plan(list, obstacles []moves.Entry, brokers []moves.BrokerChange) {
	if r.json {
		_ = command.JSON(r.out, slices.Concat(list, obstacles))
		return
	}
	_ = command.Table(r.out, func(t io.Writer) {
		printPlanEntries(t, "MOVES", list, r.all)
		printPlanEntries(t, "OBSTACLES", obstacles, r.all)
		printPlanBrokers(t, brokers)
	})
}

func printPlanEntries(t io.Writer, title string, list []moves.Entry, all bool) {
	switch {
	case len(list) == 0:
		return
	case len(list) > maxPlanRows && !all:
		printPlanReasons(t, title, list)
	case list[0].Kind == "obstacle":
		fmt.Fprintln(t, "PARTITION\tOBSTACLE")
		for _, e := range list {
			fmt.Fprintf(t, "%s-%d\t%s\n", human.Text(e.Topic), *e.Partition, human.Text(e.Message))
		}
	default:
		fmt.Fprintln(t, "PARTITION\tFROM\tTO\tCOPY\tREASON")
		for _, e := range list {
			fmt.Fprintf(t, "%s-%d\t%s\t%s\t%s\t%s\n", human.Text(e.Topic), *e.Partition, human.Join(e.From, ","), human.Join(e.To, ","), human.Bytes(e.Bytes), human.Text(e.Message))
		}
	}
	fmt.Fprintln(t)
}

// printPlanReasons prints a row for each of the most frequent reasons.
func printPlanReasons(t io.Writer, title string, list []moves.Entry) {
	sums := map[string]*moves.Entry{}
	for _, e := range list {
		if sums[e.Message] == nil {
			sums[e.Message] = &moves.Entry{Topic: e.Topic, Partition: e.Partition, Message: e.Message}
		}
		sums[e.Message].Moves++
		sums[e.Message].Bytes += e.Bytes
	}
	rows := slices.SortedFunc(maps.Values(sums), func(a, b *moves.Entry) int { return cmp.Or(b.Moves-a.Moves, cmp.Compare(a.Message, b.Message)) })
	fmt.Fprintf(t, "%s\tCOPY\tFOR EXAMPLE\tREASON\n", title)
	var rest moves.Entry
	for i, e := range rows {
		if i < maxPlanRows {
			fmt.Fprintf(t, "%d\t%s\t%s-%d\t%s\n", e.Moves, human.Bytes(e.Bytes), human.Text(e.Topic), *e.Partition, human.Text(e.Message))
		} else {
			rest.Moves, rest.Bytes = rest.Moves+e.Moves, rest.Bytes+e.Bytes
		}
	}
	if rest.Moves > 0 {
		fmt.Fprintf(t, "%d\t%s\t-\tother reasons\n", rest.Moves, human.Bytes(rest.Bytes))
	}
	fmt.Fprintln(t, "--all or -o json lists each one.")
}

// printPlanBrokers prints what each broker holds before and after the moves.
func printPlanBrokers(t io.Writer, brokers []moves.BrokerChange) {
	change := func(from, to any) string {
		if from == to {
			return fmt.Sprint(from)
		}
		return fmt.Sprint(from, " -> ", to)
	}
	fmt.Fprintln(t, "BROKER\tRACK\tSTATE\tREPLICAS\tPREFERRED LEADERS\tSIZE\tFREE")
	for _, b := range brokers {
		free := "-"
		if b.Capacity > 0 {
			free = human.Bytes(b.Free) + " of " + human.Bytes(b.Capacity)
		}
		from, to := b.Before, b.After
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\t%s\t%s\n", b.ID, human.OrDash(human.Text(b.Rack)), b.Status,
			change(from.Replicas, to.Replicas), change(from.Leaders, to.Leaders), change(human.Bytes(from.Bytes), human.Bytes(to.Bytes)), free)
	}
	fmt.Fprintln(t)
}
