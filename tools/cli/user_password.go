package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// maxPasswordBytes ends the reading of a file that cannot be a password.
const maxPasswordBytes = 4096

// readPassword reads a password from a file, or else from the terminal or the standard input.
func readPassword(ctx context.Context, file string, in io.Reader, prompts io.Writer) (string, error) {
	if file != "" && file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", fmt.Errorf("--password-file: %w", errors.Unwrap(err)) // without the name, which may be a misplaced password
		}
		defer f.Close()
		return passwordOf(command.Interruptible(ctx, f))
	}
	if in != os.Stdin || !term.IsTerminal(int(os.Stdin.Fd())) {
		return passwordOf(command.Interruptible(ctx, in))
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
	return passwordOf(strings.NewReader(first))
}

// CheckPassword returns an error unless a command reads exactly this password from its standard input.
func CheckPassword(password string) error {
	read, err := passwordOf(strings.NewReader(password))
	if err == nil && read != password {
		return errors.New("the password must not begin with a byte order mark, or end with a line break")
	}
	return err
}

// passwordOf returns the only line of a text. Its blanks belong to the password.
func passwordOf(r io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(r), maxPasswordBytes+1))
	switch password := strings.TrimRight(string(text), "\r\n"); {
	case err != nil:
		return "", fmt.Errorf("read the password: %w", err)
	case password == "":
		return "", errors.New("the password is empty; type it, pipe it in, or give --password-file")
	case len(text) > maxPasswordBytes || strings.ContainsAny(password, "\r\n"):
		return "", fmt.Errorf("the password must be one line of at most %d bytes", maxPasswordBytes)
	default:
		return password, nil
	}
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
