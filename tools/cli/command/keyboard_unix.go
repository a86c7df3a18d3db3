//go:build unix

package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// statusQuery asks a terminal for its status (ECMA-48). The reply takes the path of its keys.
const statusQuery = "\x1b[5n"

const (
	replyTimeout = time.Second
	// keyTimeout is for a person at a terminal that is slow, or knows no queries.
	keyTimeout = 5 * time.Second
	pollPeriod = 100 * time.Millisecond
)

// readAnswer returns the line that a person types. It returns errNoKeyboard if no input shows that anybody can.
func readAnswer(ctx context.Context, in *os.File, out io.Writer) (string, error) {
	fd := int(in.Fd())
	if awaitInput(ctx, fd, 0) == nil { // a line was typed ahead, or the input of a script has ended
		if line, err := readLine(ctx, in); !errors.Is(err, io.EOF) {
			return line, err
		}
	}
	former, err := term.MakeRaw(fd) // the reply ends no line
	if err != nil {
		return "", err
	}
	defer term.Restore(fd, former)
	fmt.Fprint(out, statusQuery)
	err = awaitInput(ctx, fd, replyTimeout)
	if errors.Is(err, errNoKeyboard) {
		fmt.Fprintf(out, "\r\nThe terminal is silent, as in a script: going on in %v unless a key is pressed. ", keyTimeout)
		err = awaitInput(ctx, fd, keyTimeout)
	}
	if err != nil {
		return "", err
	}
	editor := term.NewTerminal(struct { // it passes over the reply, as over other unknown keys
		io.Reader
		io.Writer
	}{Interruptible(ctx, in), out}, "")
	return editor.ReadLine()
}

// awaitInput returns errNoKeyboard if nothing can be read within the timeout. It uses select, because macOS cannot poll
// a terminal.
func awaitInput(ctx context.Context, fd int, timeout time.Duration) error {
	for left := timeout; ctx.Err() == nil; left -= pollPeriod {
		var readable unix.FdSet
		readable.Set(fd)
		period := unix.NsecToTimeval(int64(min(left, pollPeriod)))
		ready, err := unix.Select(fd+1, &readable, nil, nil, &period)
		if errors.Is(err, unix.EINTR) {
			left += pollPeriod
			continue
		}
		if err != nil || ready > 0 {
			return err
		}
		if left <= pollPeriod {
			return errNoKeyboard
		}
	}
	return ctx.Err()
}
