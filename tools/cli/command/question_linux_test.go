package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
)

func TestOnlyYesConfirms(t *testing.T) {
	for name, c := range map[string]struct {
		input string
		want  error
	}{
		"y":                            {"y\r", nil},
		"yes":                          {" Yes\r", nil},
		"no":                           {"n\r", ErrDeclined},
		"Enter":                        {"\r", ErrDeclined},
		"an erased yes":                {"y\x7f\r", ErrDeclined},
		"half an answer":               {"y", ErrDeclined},
		"silence":                      {"", ErrDeclined},
		"the script's next line":       {"yes | true\n", ErrDeclined},
		"the script's input has ended": {"\x04", ErrDeclined},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outside, terminal := openTerminal(t)
			ctx := t.Context()
			if c.want != nil {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, 200*time.Millisecond) // instead of AnswerTimeout
				defer cancel()
			}
			cmd := Acts(&cobra.Command{})
			cmd.SetContext(ctx)
			cmd.SetIn(terminal)
			cmd.SetErr(terminal)
			fmt.Fprint(outside, c.input)
			if err := Confirm(cmd, "Delete?"); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if c.input != "" {
				return
			}
			fmt.Fprintln(terminal, "end")
			if shown, _ := bufio.NewReader(outside).ReadString('\n'); shown != "Delete? [y/N] \r\n" {
				t.Errorf("a silent terminal shows %q, want only the question", shown)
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
