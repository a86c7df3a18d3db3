package moves

import (
	"context"
	"fmt"
	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/human"
)

// Entry is a line of a plan or of its execution. Its JSON names must not change, because scripts use them.
type Entry struct {
	// Kind is move, disk-move, obstacle or plan for the plan. Then follow cordoned, progress, moved, disk-moved, skipped and cancelled, and at last done or stopped.
	Kind      string  `json:"kind"`
	Topic     string  `json:"topic,omitempty"`
	Partition *int32  `json:"partition,omitempty"`
	From      []int32 `json:"from,omitempty"`
	To        []int32 `json:"to,omitempty"`
	FromDir   string  `json:"fromDir,omitempty"` // of a move between disks; From and To then have only its broker
	ToDir     string  `json:"toDir,omitempty"`
	Moves     int     `json:"moves"` // 1 for a single move
	Bytes     int64   `json:"bytes"`
	Message   string  `json:"message"` // for a move or an obstacle, its reason
}

// MoveEntry returns the entry for one move.
func MoveEntry(kind string, m balance.Move, message string) Entry {
	return Entry{Kind: kind, Topic: m.Topic, Partition: &m.Partition, From: m.From, To: m.To, Moves: 1, Bytes: m.Bytes, Message: message}
}

// Observer follows a job. Its methods cannot fail, because moves must be finished or cancelled even if nobody watches.
type Observer interface {
	// Plan gets the moves and obstacles of a plan, and what it does to each broker.
	Plan(moves, obstacles []Entry, brokers []BrokerChange)
	Say(Entry)
	// Moved gets a finished move. Progress also counts it.
	Moved(Entry)
	Progress(done, all int, p Progress)
	EndProgress()
	// Hint gets a line that only people need.
	Hint(line string)
	Warn(format string, args ...any)
	// Guard is called before the first change. `work` ends when the job must stop, and `cleanUp` some time later.
	Guard(parent context.Context) (work, cleanUp context.Context, release func())
}

func showPlan(out Observer, p proposal) {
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
		total.Message = fmt.Sprintf("The plan has %s, with %s to copy.", human.Count(len(moves), "move", "moves"), human.Bytes(total.Bytes))
	} else if len(obstacles) > 0 || v.Err() != nil || len(v.Moving)+len(p.cancel) > 0 {
		total.Message = "The plan has no moves."
	}
	p.warn(out.Warn)
	out.Plan(moves, obstacles, p.brokers())
	out.Say(total)
}

func (r *run) result(kind string, moves int, bytes int64, conclusion string) {
	text := fmt.Sprintf("Finished %s with %s.", human.Count(moves, "move", "moves"), human.Bytes(bytes))
	if kind == "stopped" {
		text = fmt.Sprintf("Stopped after %s with %s.", human.Count(moves, "move", "moves"), human.Bytes(bytes))
	}
	if conclusion != "" {
		text += " " + conclusion
	}
	r.out.Say(Entry{Kind: kind, Moves: moves, Bytes: bytes, Message: text})
}
