package twin

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/gregorbroker/gregor/protocol/apikey"
)

var rewrite = flag.Bool("rewrite", false, "write docs/reference/compatibility.md")

const documentPath = "../../docs/reference/compatibility.md"

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestDocumentIsCurrent(t *testing.T) {
	recorded, err := Read("testdata")
	if err != nil {
		t.Fatal(err)
	}
	want := Compatibility(recorded, readFile(t, "../conformance/skip.txt"))
	if *rewrite {
		if err := os.WriteFile(documentPath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(readFile(t, documentPath), want); diff != "" {
		t.Errorf("the page is outdated: run go test ./tests/twin -run TestDocument -rewrite\n%s", diff)
	}
}

// TestDocumentHasEveryDifference also fails for an accepted difference whose subject has no section.
func TestDocumentHasEveryDifference(t *testing.T) {
	var all []string
	for _, s := range beyond {
		all = append(all, s.differences...)
	}
	for _, a := range slices.Concat(allowed, allowedStreams, allowedLogins) {
		all = append(all, a.Reason+".")
	}
	page := readFile(t, documentPath)
	for _, text := range all {
		if n := strings.Count(page, "\n- "+text+"\n"); n != 1 {
			t.Errorf("the page has this difference %d times: %s", n, text)
		}
	}
}

func TestDocumentHasEveryRequest(t *testing.T) {
	page := readFile(t, documentPath)
	for _, e := range apikey.All() {
		_, row, listed := strings.Cut(page, fmt.Sprintf("\n| %d | %s |", e.Key, e.Name))
		row, _, _ = strings.Cut(row, "\n")
		if listed != (e.Broker || e.Controller) || listed && strings.Contains(row, "not yet") == (e.ServedBroker || e.ServedController) {
			t.Errorf("%s: the row is %q, but protocol/apikey has %+v", e.Name, row, e)
		}
	}
	if want := "\n| 18 | ApiVersions | broker, controller | 0–5 | 0–5 |\n"; !strings.Contains(page, want) {
		t.Errorf("the page lacks the row %q", want)
	}
}
