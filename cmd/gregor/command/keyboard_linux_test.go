package command

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
)

func TestQuestionEndsWithoutAPerson(t *testing.T) {
	const silent = "unless a key is pressed"
	for name, c := range map[string]struct {
		after, input string // the input arrives when the output has this text
		want         error
	}{
		"nobody can type":             {silent, "", nil},
		"a terminal and yes":          {statusQuery, statusReply + "y\r", nil},
		"a terminal and Enter":        {statusQuery, statusReply + "\r", ErrDeclined},
		"Ctrl-C before the reply":     {statusQuery, "\x03", ErrDeclined},
		"a simple terminal and yes":   {silent, "y\r", nil},
		"a simple terminal and no":    {silent, "n\r", ErrDeclined},
		"a slow terminal, and no yes": {silent, statusReply + "\r", ErrDeclined},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outside, terminal := openTerminal(t)
			cmd := Acts(&cobra.Command{})
			cmd.SetContext(t.Context())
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
