// Package textfile reads text files as editors and shells save them: in UTF-8 with or without a byte order mark, or in
// UTF-16, as Windows PowerShell writes it.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxSettingsBytes limits a file with settings or credentials. Usual files have a few KiB.
const MaxSettingsBytes = 1 << 20

// maxTextBytes has room for a list of several hundred thousand partitions.
const maxTextBytes = 64 << 20

// ReadBytes returns the unchanged content of a file of at most maxBytes. It checks the limit while it reads, because a
// pipe or a device has no size, and may have no end.
func ReadBytes(path string, maxBytes int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if int64(len(raw)) > maxBytes {
		return nil, &os.PathError{Op: "read", Path: path, Err: fmt.Errorf("such a file has at most %d bytes; check that it is the right one", maxBytes)}
	}
	return raw, err
}

// ReadFile returns the text of a file of at most 64 MiB as UTF-8, without a byte order mark, and with \n instead of \r\n.
// A lone \r ends a line only in a text without \n.
func ReadFile(path string) ([]byte, error) {
	raw, err := ReadBytes(path, maxTextBytes)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(NewReader(bytes.NewReader(raw)))
	if err != nil {
		return nil, &os.PathError{Op: "read", Path: path, Err: err}
	}
	lineEnd := "\r\n"
	if !bytes.ContainsRune(text, '\n') {
		lineEnd = "\r"
	}
	return bytes.ReplaceAll(text, []byte(lineEnd), []byte("\n")), nil
}

// PathOfURL returns the file that the path of a file: URL names. On Windows, it removes the slashes before a drive.
func PathOfURL(path string) string {
	if rest := strings.TrimLeft(path, "/"); filepath.VolumeName(rest) != "" {
		return rest
	}
	return path
}

// IsUTF16 reports whether a text begins with a byte order mark of UTF-16.
func IsUTF16(start []byte) bool {
	return bytes.HasPrefix(start, []byte("\xff\xfe")) || bytes.HasPrefix(start, []byte("\xfe\xff"))
}

// NewReader returns a reader that removes a byte order mark, and converts the text to UTF-8 if the mark is that of
// UTF-16. Without a mark all bytes pass unchanged. Line endings are kept. The first read waits for three bytes, or for
// the end of the text.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(&wholeUnits{in: r}, unicode.BOMOverride(transform.Nop))
}

var errCutUTF16 = errors.New("the text begins as UTF-16, but has an incomplete character; save it as UTF-8")

// wholeUnits fails at the end of UTF-16 with an odd length. The decoder would silently append U+FFFD to the text.
type wholeUnits struct {
	in    io.Reader
	start []byte // the first two bytes
	isOdd bool
}

func (w *wholeUnits) Read(p []byte) (int, error) {
	n, err := w.in.Read(p)
	w.start = append(w.start, p[:min(n, 2-len(w.start))]...)
	w.isOdd = w.isOdd != (n%2 == 1)
	if err == io.EOF && w.isOdd && IsUTF16(w.start) {
		return n, errCutUTF16
	}
	return n, err
}
