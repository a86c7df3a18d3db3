package share

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"testing"
)

func TestKeysAreComparedDecoded(t *testing.T) {
	for _, c := range []struct {
		stored, typed string
		want          bool
	}{
		{`{"name":"M\u00fcller"}`, `{"name":"Müller"}`, true},
		{`"😀/"`, `"\ud83d\ude00\/"`, true},
		{"a\x00\xff", `a\x00\xff`, true},
		{`"M\\u00fcller"`, `"Müller"`, false},
		{"\"\xfe\"", "\"\xff\"", false},
	} {
		if got := (&letterFilter{Key: &c.typed}).selectsKey(&kgo.Record{Key: []byte(c.stored)}); got != c.want {
			t.Errorf("--key %q selects %q: %v", c.typed, c.stored, got)
		}
	}
}
