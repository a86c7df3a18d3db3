package cli

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// moveProgressLine is the time between two lines of progress, where there is no progress bar.
const moveProgressLine = 10 * time.Second

// moveReport is the moves.Observer of commands. It prints entries as text or JSON, and warnings to the standard error.
type moveReport struct {
	out, err io.Writer
	json     bool
	all      bool // print every move of a long plan
	hasBar   bool // a progress bar replaces the lines of progress
	warned   map[string]bool
	bar      *command.Progress
	shown    int64     // the steps of the bar
	lastLine time.Time // of progress; zero while no plan runs
}

// newMoveReport returns the report of a command.
func newMoveReport(cmd *cobra.Command, o *Options) *moveReport {
	hasBar := !o.JSON() && !IsEmbedded(cmd.Context()) && command.IsTerminal(os.Stdout)
	return &moveReport{out: cmd.OutOrStdout(), err: cmd.ErrOrStderr(), json: o.JSON(), hasBar: hasBar, warned: map[string]bool{}}
}

// Say prints an entry. Errors are ignored, because moves must be finished or cancelled even if nobody reads.
func (r *moveReport) Say(e moves.Entry) {
	r.bar.End()
	if r.json {
		_ = command.JSON(r.out, []moves.Entry{e})
	} else {
		fmt.Fprintln(r.out, human.Text(e.Message))
	}
}

// Warn prints a warning, unless it has printed the same before.
func (r *moveReport) Warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !r.warned[text] {
		r.warned[text] = true
		r.bar.End()
		fmt.Fprintln(r.err, "warning:", human.Text(text))
	}
}

// Hint prints a line that JSON does not have.
func (r *moveReport) Hint(line string) {
	if !r.json {
		fmt.Fprintln(r.out, line)
	}
}

// Moved prints a finished move, unless a progress bar shows it.
func (r *moveReport) Moved(e moves.Entry) {
	if !r.hasBar {
		r.Say(e)
	}
}

// Progress advances the bar, or prints a line now and then.
func (r *moveReport) Progress(done, all int, p moves.Progress) {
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
	} else if time.Since(r.lastLine) >= moveProgressLine {
		r.lastLine = time.Now()
		r.Say(moves.Entry{Kind: "progress", Moves: done, Bytes: p.Copied, Message: fmt.Sprintf("%d of %d moves, %s of %s", done, all, human.Bytes(p.Copied), human.Bytes(p.Total))})
	}
}

// EndProgress removes the bar.
func (r *moveReport) EndProgress() {
	r.bar.End()
	r.bar, r.lastLine = nil, time.Time{}
}
