package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// readPassword reads a password from a file, or else from the terminal or the standard input.
func readPassword(ctx context.Context, file string, in io.Reader, prompts io.Writer) (string, error) {
	if file != "" && file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", fmt.Errorf("--password-file: %w", errors.Unwrap(err)) // without the name, which may be a misplaced password
		}
		defer f.Close()
		return user.ReadPassword(command.Interruptible(ctx, f))
	}
	if in != os.Stdin || !term.IsTerminal(int(os.Stdin.Fd())) {
		return user.ReadPassword(command.Interruptible(ctx, in))
	}
	first, err := promptForPassword(ctx, prompts, "New password: ")
	if err != nil {
		return "", err
	}
	second, err := promptForPassword(ctx, prompts, "Repeat it: ")
	if err != nil {
		return "", err
	}
	if first != second {
		return "", errors.New("the passwords differ; nothing was changed")
	}
	return user.ReadPassword(strings.NewReader(first))
}

// CheckPassword returns an error unless a command reads exactly this password from its standard input.
func CheckPassword(password string) error {
	read, err := user.ReadPassword(strings.NewReader(password))
	if err == nil && read != password {
		return errors.New("the password must not begin with a byte order mark, or end with a line break")
	}
	return err
}

// promptForPassword reads a line from the terminal without showing it. After a signal or the timeout it turns the echo on again.
func promptForPassword(ctx context.Context, w io.Writer, text string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, command.AnswerTimeout, errors.New("nothing was changed; type the password within a minute, or give --password-file"))
	defer cancel()
	fd := int(os.Stdin.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	fmt.Fprint(w, text)
	defer fmt.Fprintln(w)
	var line []byte
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = term.ReadPassword(fd)
		done <- err
	}()
	select {
	case err := <-done:
		return string(line), err
	case <-ctx.Done():
		return "", errors.Join(context.Cause(ctx), term.Restore(fd, before))
	}
}
