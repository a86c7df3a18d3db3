package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
)

func TestQuestionEndsWithoutAPerson(t *testing.T) {
	const silent, statusReply = "unless a key is pressed", "\x1b[0n"
	for name, c := range map[string]struct {
		after, input string // the input arrives when the output has this text, or for "" before the question
		want         error
	}{
		"nobody can type":              {silent, "", nil},
		"a terminal and yes":           {statusQuery, statusReply + "y\r", nil},
		"yes before the reply":         {statusQuery, "y" + statusReply + "\r", nil},
		"an erased yes":                {silent, "y\x7f\r", ErrDeclined},
		"half an answer":               {statusQuery, statusReply + "y", ErrDeclined},
		"a person who has left":        {statusQuery, statusReply, ErrDeclined},
		"the script's next line":       {"", "yes | true\n", ErrDeclined},
		"the script's input has ended": {"", "\x04", nil},
		"a terminal and Enter":         {statusQuery, statusReply + "\r", ErrDeclined},
		"Ctrl-C before the reply":      {statusQuery, "\x03", ErrDeclined},
		"a simple terminal and yes":    {silent, "y\r", nil},
		"a simple terminal and no":     {silent, "n\r", ErrDeclined},
		"a slow terminal, and no yes":  {silent, statusReply + "\r", ErrDeclined},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outside, terminal := openTerminal(t)
			cmd := Acts(&cobra.Command{})
			ctx, cancel := context.WithTimeout(t.Context(), replyTimeout+keyTimeout+2*time.Second) // instead of AnswerTimeout
			if c.want == nil {
				ctx = t.Context()
			}
			defer cancel()
			cmd.SetContext(ctx)
			if c.after == "" {
				fmt.Fprint(outside, c.input)
				c.input = ""
			}
			cmd.SetIn(terminal)
			cmd.SetErr(terminal)
			result := make(chan error)
			go func() { result <- Confirm(cmd, "Delete?") }()
			for shown, buffer := "", make([]byte, 100); !strings.Contains(shown, c.after); {
				n, err := outside.Read(buffer)
				if err != nil {
					t.Fatal(err)
				}
				shown += string(buffer[:n])
			}
			fmt.Fprint(outside, c.input)
			if err := <-result; !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if state, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS); err != nil || state.Lflag&unix.ECHO == 0 {
				t.Errorf("the terminal is still in raw mode: %v", err)
			}
		})
	}
}

func openTerminal(t *testing.T) (outside, terminal *os.File) {
	open := func(name string) *os.File {
		f, err := os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return f
	}
	outside = open("/dev/ptmx")
	err := unix.IoctlSetPointerInt(int(outside.Fd()), unix.TIOCSPTLCK, 0)
	n, numberErr := unix.IoctlGetUint32(int(outside.Fd()), unix.TIOCGPTN)
	if err := errors.Join(err, numberErr); err != nil {
		t.Fatal(err)
	}
	return outside, open(fmt.Sprint("/dev/pts/", n))
}
