package textfile

import (
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"
)

const utf8Mark = "\ufeff"

func inUTF16(order binary.AppendByteOrder, text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

func TestReadFile(t *testing.T) {
	const text, clean = "zoë\r\n😀\r\n", "zoë\n😀\n"
	path := filepath.Join(t.TempDir(), "file")
	for _, c := range []struct{ saved, want string }{
		{text, clean},
		{utf8Mark + text, clean},
		{inUTF16(binary.LittleEndian, text), clean},
		{inUTF16(binary.BigEndian, text), clean},
		{"\xef\xbb", "\xef\xbb"},
		{"\xff", "\xff"},
		{utf8Mark + "\xff", "\xff"},
		{"\xff\xfea\x00\x3d\xd8", "a\ufffd"},
	} {
		if err := os.WriteFile(path, []byte(c.saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadFile(path); string(got) != c.want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", c.saved, got, err, c.want)
		}
	}
}

func TestCutUTF16IsAnError(t *testing.T) {
	const cut = "\xff\xfea\x00b"
	for _, r := range []io.Reader{strings.NewReader(cut), iotest.OneByteReader(strings.NewReader(cut)), iotest.DataErrReader(strings.NewReader(cut))} {
		if got, err := io.ReadAll(NewReader(r)); string(got) != "a" || err != errCutUTF16 {
			t.Errorf("got %q, %v", got, err)
		}
	}
}

func FuzzNewReader(f *testing.F) {
	for _, seed := range []string{"", "a", "zoë 😀\r\n", "\xff\xfe\x00\xd8", strings.Repeat("é😀", 3000)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = io.ReadAll(NewReader(strings.NewReader(text))) // must not panic
		if !utf8.ValidString(text) {
			return
		}
		for _, saved := range []string{utf8Mark + text, inUTF16(binary.LittleEndian, text), inUTF16(binary.BigEndian, text)} {
			for _, r := range []io.Reader{strings.NewReader(saved), iotest.OneByteReader(strings.NewReader(saved))} {
				if got, err := io.ReadAll(NewReader(r)); string(got) != text || err != nil {
					t.Fatalf("%q: got %q, %v", saved, got, err)
				}
			}
		}
	})
}
