package guide

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The workers on the page about queues are the marked parts of the programs that tests/interop runs.
func TestWorkersAreThoseOfInterop(t *testing.T) {
	const maxLines = 30 // of a function
	programs := []string{"worker.py", "ExactlyOnce.java"}
	marked := regexp.MustCompile(`(?s)\n( *)\S+ guide: begin(\n.*\n) *\S+ guide: end\n`)
	for _, st := range readPage(t, "docs/guide/queues.md").steps {
		if len(programs) == 0 || st.kind != "java" && st.kind != "python" {
			continue
		}
		file := programs[0]
		programs = programs[1:]
		source, err := os.ReadFile(filepath.Join(root, "examples", "queues", file))
		m := marked.FindStringSubmatch(string(source))
		if m == nil {
			t.Fatalf("%s has no marked part: %v", file, err)
		}
		want := strings.TrimSpace(strings.ReplaceAll(m[2], "\n"+m[1], "\n"))
		if strings.TrimSpace(st.text) != want {
			t.Errorf("%s differs from %s, which has:\n%s", st.place, file, want)
		}
		for function := range strings.SplitSeq(want, "\n\n") {
			if n := strings.Count(strings.TrimSpace(function), "\n") + 1; n > maxLines {
				t.Errorf("a function in %s has %d lines, at most %d are allowed", file, n, maxLines)
			}
		}
	}
	if len(programs) > 0 {
		t.Errorf("the page lacks the workers %v", programs)
	}
}
