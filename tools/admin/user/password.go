package user

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gregorbroker/gregor/internal/textfile"
)

// maxPasswordBytes ends the reading of a file that cannot be a password.
const maxPasswordBytes = 4096

// ErrEmptyPassword means that a text contains no password.
var ErrEmptyPassword = errors.New("the password is empty; type it, pipe it in, or give --password-file")

// ReadPassword returns the only line of a text. Its blanks belong to the password.
func ReadPassword(r io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(r), maxPasswordBytes+1))
	switch password := strings.TrimRight(string(text), "\r\n"); {
	case err != nil:
		return "", fmt.Errorf("read the password: %w", err)
	case password == "":
		return "", ErrEmptyPassword
	case len(text) > maxPasswordBytes || strings.ContainsAny(password, "\r\n"):
		return "", fmt.Errorf("the password must be one line of at most %d bytes", maxPasswordBytes)
	default:
		return password, nil
	}
}
