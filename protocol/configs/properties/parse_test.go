package properties

import (
	"bufio"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// recorded() reads testdata/java-properties.txt and calls f() for each line. The argument `raw` is the
// content of a properties file. The argument `want` has the properties that Java reads from this
// content. If Java returns an error, `want` is nil.
func recorded(t testing.TB, f func(raw string, want map[string]string)) {
	t.Helper()
	file, err := os.Open("testdata/java-properties.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for s := bufio.NewScanner(file); s.Scan(); {
		rest := s.Text()
		if strings.HasPrefix(rest, "#") {
			continue
		}
		quoted := func() string {
			q, err := strconv.QuotedPrefix(strings.TrimLeft(rest, " ="))
			if err != nil {
				t.Fatalf("%v: %s", err, rest)
			}
			rest = strings.TrimLeft(rest, " =")[len(q):]
			text, _ := strconv.Unquote(q)
			return text
		}
		raw, want := quoted(), map[string]string{}
		if rest == " error" {
			want, rest = nil, ""
		}
		for rest != "" {
			k := quoted()
			want[k] = quoted()
		}
		f(raw, want)
	}
}

func TestPropertiesEqualJava(t *testing.T) {
	n := 0
	recorded(t, func(raw string, want map[string]string) {
		n++
		got, err := parseProperties([]byte(raw), latin1)
		for k, v := range got {
			got[k] = trim(v)
		}
		if (err != nil) != (want == nil) || !maps.Equal(got, want) {
			t.Errorf("%q:\ngot  %q %v\nwant %q", raw, got, err, want)
		}
	})
	if n < 150 {
		t.Errorf("%d lines are recorded", n)
	}
}

// The error for a Windows path has the line number and a remedy.
func TestPropertiesNameTheLine(t *testing.T) {
	_, err := parseProperties([]byte("a=1\r\n# b\nb=1,\\\n 2\nlog.dirs=C:\\users\n"), latin1)
	if err == nil || err.Error() != `line 5: \users: \u needs four hexadecimal digits; write \\ for a backslash` {
		t.Error(err)
	}
}

func FuzzProperties(f *testing.F) {
	recorded(f, func(raw string, _ map[string]string) { f.Add([]byte(raw)) })
	f.Fuzz(func(t *testing.T, raw []byte) {
		props, err := parseProperties(raw, latin1)
		if err != nil {
			return
		}
		size := 0
		for _, k := range slices.Sorted(maps.Keys(props)) {
			size += len(k) + len(props[k])
		}
		if size > 3*len(raw) { // the result may be longer than the file, because a byte above 127 becomes two bytes
			t.Errorf("%d bytes of %d", size, len(raw))
		}
	})
}
