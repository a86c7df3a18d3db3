package doctor

import (
	"strings"
	"testing"
)

func TestAcceptHidesOnlyWhatIsNamed(t *testing.T) {
	for rules, want := range map[string]string{
		"rack-at-risk":                     "down fenced",
		"rack-at-risk:rack a":              "down fenced",
		"rack-at-risk:t,rack-at-risk:u":    "down fenced",
		"rack-at-risk:t":                   "risk; not accepted: u down fenced",
		"rack-down:rack b":                 "risk",
		"rack-down:,rack-down:t,rack,typo": "risk down fenced",
	} {
		r := &Report{Brokers: 1}
		r.add(RackAtRisk, "rack a", "risk", "")
		r.setTopics([]string{"t", "u"})
		r.add(RackDown, "rack b", "down", "")
		r.addFinding(Finding{State: BrokerFenced, Where: "broker 1", Problem: "fenced", PartOf: "rack b"}, nil)
		r.Accept(strings.Split(rules, ","))
		var got []string
		for _, f := range r.Findings {
			got = append(got, f.Problem)
		}
		if strings.Join(got, " ") != want || len(r.Notes) != r.Accepted {
			t.Errorf("%s: %q remain, with the notes %q", rules, got, r.Notes)
		}
	}
	r := &Report{}
	r.add(NoConnection, "host:1", "", "")
	if r.Accept([]string{"no-connection"}); len(r.Findings) == 0 {
		t.Error("a cluster passes although no broker answers")
	}
}
