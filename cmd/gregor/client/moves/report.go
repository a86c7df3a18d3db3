package moves

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/controller/balance"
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

// progressLine is the time between two lines of progress, where there is no progress bar.
const progressLine = 10 * time.Second

// Report prints entries as text or JSON, and warnings to the standard error.
type Report struct {
	out, err io.Writer
	json     bool
	hasBar   bool // a progress bar replaces the lines of progress
	warned   map[string]bool
	bar      *command.Progress
	shown    int64     // the steps of the bar
	lastLine time.Time // of progress; zero while no plan runs
}

// NewReport returns the report of a command.
func NewReport(cmd *cobra.Command, o *client.Options) *Report {
	hasBar := !o.JSON() && !client.IsEmbedded(cmd.Context()) && command.IsTerminal(os.Stdout)
	return &Report{out: cmd.OutOrStdout(), err: cmd.ErrOrStderr(), json: o.JSON(), hasBar: hasBar, warned: map[string]bool{}}
}

// Say prints an entry. Errors are ignored, because moves must be finished or cancelled even if nobody reads.
func (r *Report) Say(e Entry) {
	r.bar.End()
	if r.json {
		_ = command.JSON(r.out, []Entry{e})
	} else {
		fmt.Fprintln(r.out, command.Text(e.Message))
	}
}

// Warn prints a warning, unless it has printed the same before.
func (r *Report) Warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !r.warned[text] {
		r.warned[text] = true
		r.bar.End()
		fmt.Fprintln(r.err, "warning:", command.Text(text))
	}
}

// hint prints a line that JSON does not have.
func (r *Report) hint(line string) {
	if !r.json {
		fmt.Fprintln(r.out, line)
	}
}

// moved prints a finished move, unless a progress bar shows it.
func (r *Report) moved(e Entry) {
	if !r.hasBar {
		r.Say(e)
	}
}

func (r *Report) progress(done, all int, p Progress) {
	if r.lastLine.IsZero() {
		r.lastLine = time.Now()
		if r.hasBar {
			r.bar, r.shown = command.NewProgress(os.Stderr, "moving", progressbar.OptionShowBytes(true), progressbar.OptionShowCount(),
				progressbar.OptionSetSpinnerChangeInterval(0)), 0 // the goroutine of a spinner would draw over printed lines
		}
	}
	if r.bar != nil {
		// Each move counts as a byte, so that empty partitions advance the bar. The bar must not fill, because it then stops drawing.
		steps := p.Copied + int64(done)
		r.bar.SetTotal(max(p.Total+int64(all), r.shown) + 1)
		r.bar.Add(max(steps-r.shown, 0))
		r.shown = max(steps, r.shown)
	} else if time.Since(r.lastLine) >= progressLine {
		r.lastLine = time.Now()
		r.Say(Entry{Kind: "progress", Moves: done, Bytes: p.Copied, Message: fmt.Sprintf("%d of %d moves, %s of %s", done, all, command.Bytes(p.Copied), command.Bytes(p.Total))})
	}
}

func (r *Report) endProgress() {
	r.bar.End()
	r.bar, r.lastLine = nil, time.Time{}
}

func (r *Report) result(kind string, moves int, bytes int64, conclusion string) {
	text := fmt.Sprintf("Finished %s with %s.", client.Count(moves, "move", "moves"), command.Bytes(bytes))
	if kind == "stopped" {
		text = fmt.Sprintf("Stopped after %s with %s.", client.Count(moves, "move", "moves"), command.Bytes(bytes))
	}
	if conclusion != "" {
		text += " " + conclusion
	}
	r.Say(Entry{Kind: kind, Moves: moves, Bytes: bytes, Message: text})
}
