package doctor

import (
	"strings"
	"testing"
)

func TestNotesDoNotRepeatTheirProse(t *testing.T) {
	got := strings.Join(mergeNotes([]note{
		{"a", "late", "See 'gregor top', then 'gregor fix a'"},
		{"broker 1", "old", "Upgrade"},
		{"b\n", "later", "See 'gregor top', then 'gregor fix b'"},
		{"broker 2", "old", "Upgrade"},
		{"broker 3", "older", "Upgrade"},
	}), "\n")
	const want = `a: late. See 'gregor top', then 'gregor fix a'.
b\n: later. As above, with 'gregor fix b'.
broker 1; broker 2: old. Upgrade.
broker 3: older. As above.`
	if got != want {
		t.Error(got)
	}
}
