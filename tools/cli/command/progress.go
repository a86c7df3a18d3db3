package command

import (
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
)

// Progress is a progress bar on a terminal. A nil Progress shows nothing.
type Progress struct{ bar *progressbar.ProgressBar }

// NewProgress returns a progress bar on a terminal, or nil if the file is not a terminal. Until
// SetTotal is called, the bar only shows that the program is working.
func NewProgress(terminal *os.File, what string, options ...progressbar.Option) *Progress {
	if !IsTerminal(terminal) {
		return nil
	}
	options = append([]progressbar.Option{progressbar.OptionSetWriter(terminal), progressbar.OptionSetDescription(what),
		progressbar.OptionThrottle(100 * time.Millisecond), progressbar.OptionClearOnFinish()}, options...)
	return &Progress{progressbar.NewOptions64(-1, options...)}
}

// IsTerminal reports whether the file is a terminal.
func IsTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
}

// Add advances the progress bar by n steps. Its errors are ignored.
func (p *Progress) Add(n int64) {
	if p != nil {
		_ = p.bar.Add64(n)
	}
}

// SetTotal changes the number of steps.
func (p *Progress) SetTotal(n int64) {
	if p != nil {
		p.bar.ChangeMax64(n)
	}
}

// End removes the progress bar from the terminal.
func (p *Progress) End() {
	if p != nil {
		_ = p.bar.Clear()
	}
}
