package moves

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// maxRows is the length of a table of moves or obstacles from which they are summed up by reason.
const maxRows = 30

func (r *Report) plan(p proposal, all bool) {
	v, plan := p.survey, p.Plan
	var moves, obstacles []Entry
	total := Entry{Kind: "plan", Moves: len(plan.Moves) + len(plan.DiskMoves), Message: "No move is needed."}
	for _, m := range plan.DiskMoves {
		moves, total.Bytes = append(moves, diskEntry("disk-move", m, asMove(m).Reason)), total.Bytes+m.Bytes
	}
	for _, m := range plan.Moves {
		moves, total.Bytes = append(moves, MoveEntry("move", m, m.Reason)), total.Bytes+m.Bytes
	}
	for _, o := range plan.Obstacles {
		obstacles = append(obstacles, Entry{Kind: "obstacle", Topic: o.Topic, Partition: &o.Partition, Message: o.Reason})
	}
	if len(moves) > 0 {
		total.Message = fmt.Sprintf("The plan has %s, with %s to copy.", client.Count(len(moves), "move", "moves"), command.Bytes(total.Bytes))
	} else if len(obstacles) > 0 || v.Err() != nil || len(v.Moving)+len(p.cancel) > 0 {
		total.Message = "The plan has no moves."
	}
	p.warn(r.Warn)
	if r.json {
		_ = command.JSON(r.out, slices.Concat(moves, obstacles))
	} else {
		_ = command.Table(r.out, func(t io.Writer) {
			printEntries(t, "MOVES", moves, all)
			printEntries(t, "OBSTACLES", obstacles, all)
			printBrokers(t, p.brokers())
		})
	}
	r.Say(total)
}

func printEntries(t io.Writer, title string, list []Entry, all bool) {
	switch {
	case len(list) == 0:
		return
	case len(list) > maxRows && !all:
		printReasons(t, title, list)
	case list[0].Kind == "obstacle":
		fmt.Fprintln(t, "PARTITION\tOBSTACLE")
		for _, e := range list {
			fmt.Fprintf(t, "%s-%d\t%s\n", command.Text(e.Topic), *e.Partition, command.Text(e.Message))
		}
	default:
		fmt.Fprintln(t, "PARTITION\tFROM\tTO\tCOPY\tREASON")
		for _, e := range list {
			fmt.Fprintf(t, "%s-%d\t%s\t%s\t%s\t%s\n", command.Text(e.Topic), *e.Partition, command.Join(e.From, ","), command.Join(e.To, ","), command.Bytes(e.Bytes), command.Text(e.Message))
		}
	}
	fmt.Fprintln(t)
}

// printReasons prints a row for each of the most frequent reasons.
func printReasons(t io.Writer, title string, list []Entry) {
	sums := map[string]*Entry{}
	for _, e := range list {
		if sums[e.Message] == nil {
			sums[e.Message] = &Entry{Topic: e.Topic, Partition: e.Partition, Message: e.Message}
		}
		sums[e.Message].Moves++
		sums[e.Message].Bytes += e.Bytes
	}
	rows := slices.SortedFunc(maps.Values(sums), func(a, b *Entry) int { return cmp.Or(b.Moves-a.Moves, cmp.Compare(a.Message, b.Message)) })
	fmt.Fprintf(t, "%s\tCOPY\tFOR EXAMPLE\tREASON\n", title)
	var rest Entry
	for i, e := range rows {
		if i < maxRows {
			fmt.Fprintf(t, "%d\t%s\t%s-%d\t%s\n", e.Moves, command.Bytes(e.Bytes), command.Text(e.Topic), *e.Partition, command.Text(e.Message))
		} else {
			rest.Moves, rest.Bytes = rest.Moves+e.Moves, rest.Bytes+e.Bytes
		}
	}
	if rest.Moves > 0 {
		fmt.Fprintf(t, "%d\t%s\t-\tother reasons\n", rest.Moves, command.Bytes(rest.Bytes))
	}
	fmt.Fprintln(t, "--all or -o json lists each one.")
}

// printBrokers prints what each broker holds before and after the moves.
func printBrokers(t io.Writer, brokers []BrokerChange) {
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
			free = command.Bytes(b.Free) + " of " + command.Bytes(b.Capacity)
		}
		from, to := b.Before, b.After
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\t%s\t%s\n", b.ID, command.OrDash(command.Text(b.Rack)), b.Status,
			change(from.Replicas, to.Replicas), change(from.Leaders, to.Leaders), change(command.Bytes(from.Bytes), command.Bytes(to.Bytes)), free)
	}
	fmt.Fprintln(t)
}
