package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// Accept turns the findings that an operator knows into notes. A rule is STATE, or STATE:NAME, where NAME is the
// finding's Where or one of its topics. A finding about several topics remains until all are accepted, so that an old
// rule never hides a new topic. Nothing is accepted if no broker has answered, because then nothing was checked.
func (r *Report) Accept(rules []string) {
	if r.Brokers == 0 {
		return
	}
	isRule := map[string]bool{}
	for _, rule := range rules {
		isRule[rule] = true
		r.noteUnknownState(rule)
	}
	isAcceptedOutage := map[string]bool{}
	remaining := r.Findings[:0]
	for _, f := range r.Findings {
		isNamed := func(name string) bool { return isRule[string(f.State)+":"+name] }
		topics := r.topics[f]
		others := slices.DeleteFunc(slices.Clone(topics), isNamed)
		namesTopics := len(others) < len(topics)
		if isRule[string(f.State)] || isNamed(f.Where) || namesTopics && len(others) == 0 {
			r.Accepted++
			r.note(f.Where, f.Problem, fmt.Sprintf("The finding %s is accepted", f.State))
			isAcceptedOutage[f.Where] = isAcceptedOutage[f.Where] || f.IsOutage()
			continue
		}
		if namesTopics {
			f.Problem += "; not accepted: " + firstOf(others)
		}
		remaining = append(remaining, f)
	}
	r.Findings = slices.DeleteFunc(remaining, func(f Finding) bool { return isAcceptedOutage[f.PartOf] })
	r.Notes = mergeNotes(r.notes)
}

// noteUnknownState adds a note if a rule names no state. That is no error, because a script may also run a newer doctor,
// which knows more states.
func (r *Report) noteUnknownState(rule string) {
	state, _, _ := strings.Cut(rule, ":")
	if slices.Contains(allStates, State(state)) {
		return
	}
	var names []string
	for _, s := range allStates {
		names = append(names, string(s))
	}
	advice := "Use the name in brackets at the end of a finding"
	if nearest := configs.NearestOf(names, strings.ToLower(state)); nearest != "" {
		advice = "The most similar state is " + nearest
	}
	r.note("--accept "+rule, fmt.Sprintf("doctor has no state %q, so no finding is accepted", state), advice)
}

// setTopics records the topics that the last finding is about.
func (r *Report) setTopics(topics []string) {
	if r.topics == nil {
		r.topics = map[Finding][]string{}
	}
	r.topics[r.Findings[len(r.Findings)-1]] = topics
}
