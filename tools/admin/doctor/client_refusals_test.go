package doctor

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestRefusalNamesItsTopicOrGroup(t *testing.T) {
	unknown, denied := kerr.UnknownTopicOrPartition.Code, kerr.GroupAuthorizationFailed.Code
	for want, refusal := range map[string]extensions.Refusal{
		"requests for the topic odrers with":  {Code: unknown, Topic: "odrers"},
		"requests for the group billing with": {Code: denied, Group: "billing"},
		"requests with":                       {Code: denied, Group: "*"}, // the user may not describe it
	} {
		if got, _ := explainRefusal(refusal); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}

func TestOmittedApplicationsAreCounted(t *testing.T) {
	r := &Report{}
	named := r.firstOffenders(make([]*suspect, maxOffenders+2), "are refused")
	if len(named) != maxOffenders || len(r.notes) != 1 || r.notes[0].problem != "2 more are refused" {
		t.Errorf("%d are named, with the notes %v", len(named), r.notes)
	}
}
