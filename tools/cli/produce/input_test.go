package produce

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestLineEndsAndEncodings(t *testing.T) {
	for _, c := range []struct {
		text     string
		likeJava bool
		want     []string // nil means errUnmarkedUTF16
	}{
		{text: "a\rb\r\rc\r", want: []string{"a", "b", "", "c"}},
		{text: "a\rb", want: []string{"a", "b"}},
		{text: "a\rb\r\nc\rd", want: []string{"a\rb", "c\rd"}},
		{text: "a\rb\r\nc\n", likeJava: true, want: []string{"a", "b", "c"}},
		{text: "\x00\x00\x00\r\x01", want: []string{"\x00\x00\x00\r\x01"}},
		{text: "\x00\x00\x00\x01a\n\x00\x00\x00\x02b\n", want: []string{"\x00\x00\x00\x01a", "\x00\x00\x00\x02b"}},
		{text: "\xff\xfea\x00\n\x00", want: []string{"a"}},
		{text: "a\x00b\x00"},
		{text: "\x00a\x00\r\x00\n"},
		{text: "\x34\x04\x30\x04\n\x00"}, // Cyrillic
	} {
		p := &parser{flags: &flags{input: "text"}}
		groups := make(chan []line, 10)
		_, err := Input{Reader: strings.NewReader(c.text), Parse: p.parse, LikeJava: c.likeJava}.read(t.Context(), groups)
		close(groups)
		var got []string
		for group := range groups {
			for _, l := range group {
				got = append(got, string(l.value))
			}
		}
		if !slices.Equal(got, c.want) || errors.Is(err, errUnmarkedUTF16) != (c.want == nil) {
			t.Errorf("%q gives %q, %v; want %q", c.text, got, err, c.want)
		}
	}
}

func TestShortFirstLineIsNotHeldBack(t *testing.T) {
	r, w := io.Pipe()
	defer w.Close()
	p, groups := &parser{flags: &flags{input: "text"}}, make(chan []line, 10)
	go func() { _, _ = Input{Reader: r, Parse: p.parse}.read(t.Context(), groups) }()
	fmt.Fprintln(w, "1")
	if got := string((<-groups)[0].value); got != "1" {
		t.Errorf("the record is %q", got)
	}
}

func TestAnEscapedTabGetsAHint(t *testing.T) {
	p := &parser{flags: &flags{input: "text", keySeparator: `\t`}, separator: []byte(`\t`)}
	if _, err := p.parse(nil, []byte("k\tv")); err == nil || !strings.Contains(err.Error(), `$'\t'`) {
		t.Errorf("the error is %v", err)
	}
}

// A long line is reported before its end has arrived, and the next line keeps its number.
func TestLongLineIsRefusedWhileItIsRead(t *testing.T) {
	for _, likeJava := range []bool{false, true} {
		r, w := io.Pipe()
		p, groups := &parser{flags: &flags{input: "text"}}, make(chan []line, 10)
		go func() {
			defer close(groups)
			_, _ = Input{Reader: r, Parse: p.parse, LikeJava: likeJava, limit: func() Limit { return Limit{Bytes: freeLineBytes} }}.read(t.Context(), groups)
		}()
		fmt.Fprint(w, strings.Repeat("x", freeLineBytes+4*readBytes))
		if len(groups) != 1 || !errors.Is((<-groups)[0].err, kerr.MessageTooLarge) {
			t.Fatal("the line is not refused")
		}
		fmt.Fprint(w, "x\r\nnext\n")
		w.Close()
		if got := <-groups; len(got) != 1 || got[0].number != 2 || string(got[0].value) != "next" {
			t.Errorf("after the long line: %+v", got)
		}
	}
}
