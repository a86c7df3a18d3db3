package doctor

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestAdviceOnAnOldPasswordAlsoFitsACancellation(t *testing.T) {
	var r Report
	node := nodeReport{OldLogins: []extensions.UsageKey{{User: "app", ClientID: "billing"}}}
	nodeChecks{Report: &r, nodes: []nodeReport{node}}.oldPasswords()
	notes := strings.Join(mergeNotes(r.notes), "\n")
	for _, want := range []string{"client id billing", "if you want to finish the rotation", "If you are cancelling it, they need no restart"} {
		if !strings.Contains(notes, want) {
			t.Errorf("%q lacks %q", notes, want)
		}
	}
}
