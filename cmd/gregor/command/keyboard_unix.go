//go:build unix

package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// A terminal answers statusQuery with statusReply (ECMA-48, device status report), on the path that its keys take.
const (
	statusQuery = "\x1b[5n"
	statusReply = "\x1b[0n"
)

const (
	replyTimeout = time.Second
	// keyTimeout is for a person at a terminal that is slow, or knows no queries.
	keyTimeout = 5 * time.Second
	pollPeriod = 100 * time.Millisecond
)

// awaitKeyboard waits until any input shows that a person can type at a terminal. It returns the keys that it has read.
func awaitKeyboard(ctx context.Context, in *os.File, out io.Writer) (typed string, err error) {
	fd := int(in.Fd())
	if err := awaitInput(ctx, fd, 0); !errors.Is(err, errNoKeyboard) { // a whole line was typed ahead
		return "", err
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
	input := make([]byte, maxAnswerBytes)
	n, err := in.Read(input)
	if err != nil {
		return "", err
	}
	typed = strings.NewReplacer(statusReply, "", "\r", "\n").Replace(string(input[:n]))
	if strings.ContainsAny(typed, "\x00\x03\x04") { // in raw mode, Ctrl-C and Ctrl-D are only bytes
		return "", ErrDeclined
	}
	fmt.Fprint(out, Text(strings.TrimSpace(typed)))
	if strings.Contains(typed, "\n") {
		fmt.Fprint(out, "\r\n")
	}
	return typed, nil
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
