package moving

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// progressLine is the time between two lines of progress, where there is no progress bar.
const progressLine = 10 * time.Second

// Report is the moves.Observer of commands. It prints entries as text or JSON, and warnings to the standard error.
type Report struct {
	out, err io.Writer
	json     bool
	all      bool // print every move of a long plan
	hasBar   bool // a progress bar replaces the lines of progress
	warned   map[string]bool
	bar      *command.Progress
	shown    int64     // the steps of the bar
	lastLine time.Time // of progress; zero while no plan runs
}

// NewReport returns the report of a command.
func NewReport(cmd *cobra.Command, o *cli.Options) *Report {
	hasBar := !o.JSON() && !cli.IsEmbedded(cmd.Context()) && command.IsTerminal(os.Stdout)
	return &Report{out: cmd.OutOrStdout(), err: cmd.ErrOrStderr(), json: o.JSON(), hasBar: hasBar, warned: map[string]bool{}}
}

// Say prints an entry. Errors are ignored, because moves must be finished or cancelled even if nobody reads.
func (r *Report) Say(e moves.Entry) {
	r.bar.End()
	if r.json {
		_ = command.JSON(r.out, []moves.Entry{e})
	} else {
		fmt.Fprintln(r.out, human.Text(e.Message))
	}
}

// Warn prints a warning, unless it has printed the same before.
func (r *Report) Warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !r.warned[text] {
		r.warned[text] = true
		r.bar.End()
		fmt.Fprintln(r.err, "warning:", human.Text(text))
	}
}

// Hint prints a line that JSON does not have.
func (r *Report) Hint(line string) {
	if !r.json {
		fmt.Fprintln(r.out, line)
	}
}

// Moved prints a finished move, unless a progress bar shows it.
func (r *Report) Moved(e moves.Entry) {
	if !r.hasBar {
		r.Say(e)
	}
}

// Progress advances the bar, or prints a line now and then.
func (r *Report) Progress(done, all int, p moves.Progress) {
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
		r.Say(moves.Entry{Kind: "progress", Moves: done, Bytes: p.Copied, Message: fmt.Sprintf("%d of %d moves, %s of %s", done, all, human.Bytes(p.Copied), human.Bytes(p.Total))})
	}
}

// EndProgress removes the bar.
func (r *Report) EndProgress() {
	r.bar.End()
	r.bar, r.lastLine = nil, time.Time{}
}
