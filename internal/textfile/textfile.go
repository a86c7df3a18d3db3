// Package textfile reads text files as editors and shells save them: in UTF-8 with or without a byte order mark, or in
// UTF-16, as Windows PowerShell writes it.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const utf8Mark = "\xef\xbb\xbf"

// ErrBrokenUTF16 means that a text begins with the byte order mark of UTF-16, but is not UTF-16.
var ErrBrokenUTF16 = errors.New("the text begins as UTF-16, but has an incomplete character; save it as UTF-8")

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
	if errors.Is(err, ErrBrokenUTF16) {
		err = &os.PathError{Op: "read", Path: path, Err: err}
	}
	lineEnd := "\r\n"
	if !bytes.ContainsRune(text, '\n') {
		lineEnd = "\r"
	}
	return bytes.ReplaceAll(text, []byte(lineEnd), []byte("\n")), err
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
// UTF-16. Without a mark all bytes pass unchanged. Line endings are kept. It never waits for more than one character,
// so it suits a terminal.
func NewReader(r io.Reader) io.Reader { return &reader{in: bufio.NewReader(r)} }

type reader struct {
	in      *bufio.Reader
	started bool
	order   binary.ByteOrder // nil unless the text is UTF-16
	decoded bytes.Buffer
	err     error // is returned after the decoded text
}

func (r *reader) Read(p []byte) (int, error) {
	if !r.started {
		r.started, r.err = true, r.skipMark()
	}
	if r.order == nil && r.err == nil {
		return r.in.Read(p)
	}
	for r.err == nil && (r.decoded.Len() == 0 || r.decoded.Len() < len(p) && r.in.Buffered() >= 4) {
		r.err = r.decodeRune()
	}
	if r.decoded.Len() == 0 {
		return 0, r.err
	}
	return r.decoded.Read(p)
}

func (r *reader) skipMark() error {
	start, err := r.in.Peek(1)
	if err != nil {
		return err
	}
	switch start[0] {
	case utf8Mark[0]:
		if start, err = r.in.Peek(3); string(start) == utf8Mark {
			_, err = r.in.Discard(3)
		}
	case 0xff, 0xfe:
		if start, err = r.in.Peek(2); IsUTF16(start) {
			if r.order = binary.ByteOrder(binary.BigEndian); start[0] == 0xff {
				r.order = binary.LittleEndian
			}
			_, err = r.in.Discard(2)
		}
	}
	if err == io.EOF { // the text is shorter than a mark
		return nil
	}
	return err
}

func (r *reader) decodeRune() error {
	c, err := r.readUnit()
	if err != nil {
		return err
	}
	if utf16.IsSurrogate(c) {
		low, err := r.readUnit()
		if err != nil && err != io.EOF {
			return err
		}
		if c = utf16.DecodeRune(c, low); c == utf8.RuneError {
			return ErrBrokenUTF16
		}
	}
	r.decoded.WriteRune(c)
	return nil
}

func (r *reader) readUnit() (rune, error) {
	b, err := r.in.Peek(2)
	if len(b) == 1 && err == io.EOF {
		return 0, ErrBrokenUTF16
	} else if err != nil {
		return 0, err
	}
	unit := r.order.Uint16(b)
	_, err = r.in.Discard(2)
	return rune(unit), err
}
