package recorded

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// failures collects the errors of a test instead of failing it.
type failures struct {
	testing.TB
	text string
}

func (f *failures) Errorf(format string, args ...any) { f.text += fmt.Sprintf(format, args...) }

func TestListIsAGoldenFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "list")
	defer func(was bool) { *rewrite = was }(*rewrite)
	for _, c := range []struct {
		offered        string
		rewrite        bool
		failure, after string
	}{
		{"c a a", false, "", "a c"},
		{"a b c", false, `added: ["b"]`, "a c"},
		{"a b c b", true, "", "a b c"},
		{"a", false, `removed: ["c"]`, "a c"},
		{"a b", true, "", "a b"},
	} {
		write(t, path, "a\nc\n")
		f := &failures{TB: t}
		*rewrite = c.rewrite
		List(f, path, strings.Fields(c.offered))
		after := strings.Join(strings.Fields(read(t, path)), " ")
		if after != c.after || !strings.Contains(f.text, c.failure) || c.failure == "" && f.text != "" {
			t.Errorf("%+v: the list is %q, and the failure %q", c, after, f.text)
		}
	}
}
