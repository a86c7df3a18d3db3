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
		"rack-down:,rack-down:t,disk-full": "risk down fenced",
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

func TestAcceptNotesAnUnknownState(t *testing.T) {
	for rule, want := range map[string]string{
		"rack-at-rsk:t": `--accept rack-at-rsk:t: doctor has no state "rack-at-rsk", so no finding is accepted. ` +
			`The most similar state is rack-at-risk.`,
		"RACK_AT_RISK": "The most similar state is rack-at-risk.",
		"rack":         "Use the name in brackets at the end of a finding.",
		"":             "Use the name in brackets at the end of a finding.",
	} {
		r := &Report{Brokers: 1}
		r.add(RackAtRisk, "rack a", "risk", "")
		r.setTopics([]string{"t"})
		r.Accept([]string{rule})
		if len(r.Notes) != 1 || !strings.HasSuffix(r.Notes[0], want) {
			t.Errorf("%q has the notes %q", rule, r.Notes)
		}
		if len(r.Findings) != 1 {
			t.Errorf("%q has changed the findings to %v", rule, r.Findings)
		}
	}
}
