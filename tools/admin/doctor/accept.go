package doctor

import (
	"fmt"
	"slices"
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

// setTopics records the topics that the last finding is about.
func (r *Report) setTopics(topics []string) {
	if r.topics == nil {
		r.topics = map[Finding][]string{}
	}
	r.topics[r.Findings[len(r.Findings)-1]] = topics
}
