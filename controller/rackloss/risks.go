package rackloss

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Risk describes for a person what the loss of a rack would stop for one cause.
type Risk struct {
	Cause        Cause
	Racks        []string // the loss of any one of them is enough
	Problem, Fix string
	Topics       []string // sorted; nil for a risk of the quorum
}

type explanation struct{ reason, fix string }

var ofPartitions = map[Cause]explanation{
	Misplaced: {"too many of their replicas share a rack", "Run 'gregor cluster balance --execute' while all brokers run"},
	Cordoned: {"the brokers that could spread their replicas are cordoned",
		"Run 'gregor logdir uncordon --rack RACK', then 'gregor cluster balance --execute'"},
	FewRacks: {"there are too few racks for their replicas and min.insync.replicas",
		"Add brokers with another broker.rack, then run 'gregor cluster balance --execute'"},
	FewReplicas: {"they have no more replicas than min.insync.replicas",
		"Add replicas with 'gregor topic set-replicas', or lower that setting on the topics"},
	OutOfSync: {"their replicas in other racks are not in sync", "Let these replicas catch up"},
	Single:    {"they have one replica", "Add replicas with 'gregor topic set-replicas' unless this is intended"},
}

var ofQuorum = map[Cause]explanation{
	Misplaced: {"too many controllers share a rack",
		"Have a controller in each of three racks; then stop a surplus one of this rack, and run 'gregor quorum remove'"},
	FewRacks:    {"there are too few racks for the controllers", "Use three or five controllers in three racks"},
	FewReplicas: {"there are fewer than three controllers", "Use three controllers in three racks"},
	OutOfSync:   {"a controller in another rack is down", "Start that controller"},
}

// Risks returns at most one risk of the partitions and one of the quorum for each cause, however many racks there are.
func Risks(losses ...Loss) (risks []Risk) {
	for _, cause := range Causes {
		var racks, quorumRacks []string
		worst := Stopped{Topics: map[string]bool{}}
		for _, l := range losses {
			if s := l.Stopped[cause]; s.Partitions > 0 {
				racks = append(racks, l.Rack)
				worst.Partitions = max(worst.Partitions, s.Partitions)
				worst.Offline = max(worst.Offline, s.Offline)
				maps.Copy(worst.Topics, s.Topics)
			}
			if l.Quorum == cause {
				quorumRacks = append(quorumRacks, l.Rack)
			}
		}
		if e := ofPartitions[cause]; racks != nil {
			if cause == Cordoned {
				e.fix = strings.Replace(e.fix, "RACK", strings.Join(losses[0].cordoned, "' or '--rack "), 1)
			}
			risks = append(risks, Risk{cause, racks, worst.describe(racks, e.reason), e.fix, slices.Sorted(maps.Keys(worst.Topics))})
		}
		if e := ofQuorum[cause]; quorumRacks != nil {
			problem := lossOf(quorumRacks) + " would leave the quorum without a majority, because " + e.reason
			risks = append(risks, Risk{cause, quorumRacks, problem, e.fix, nil})
		}
	}
	return risks
}

// Where names the racks.
func (r Risk) Where() string {
	if len(r.Racks) == 1 {
		return "rack " + r.Racks[0]
	}
	return "racks " + firstOf(r.Racks)
}

func (r Risk) String() string { return fmt.Sprintf("%s: %s. %s", r.Where(), r.Problem, r.Fix) }

func lossOf(racks []string) string {
	if len(racks) == 1 {
		return "its loss"
	}
	return "the loss of any one"
}

func (s Stopped) describe(racks []string, reason string) string {
	count := fmt.Sprint(s.Partitions, " partitions")
	if s.Partitions == 1 {
		count = "1 partition"
		reason = strings.NewReplacer("their", "its", "they have", "it has").Replace(reason)
	} else if len(racks) > 1 {
		count = "up to " + count
	}
	topics := slices.Sorted(maps.Keys(s.Topics))
	text := fmt.Sprintf("%s would stop writes to %s (%s), because %s", lossOf(racks), count, firstOf(topics), reason)
	if s.Offline > 0 {
		text += fmt.Sprintf("; reads would stop in %d too", s.Offline)
	}
	var affected []string
	for _, topic := range topics {
		if user := users[topic]; user != "" {
			affected = append(affected, user)
		}
	}
	if affected != nil {
		text += "; this affects " + strings.Join(affected, ", ")
	}
	return text
}

func firstOf(names []string) string {
	const shown = 4
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// Summary returns the verdict as a sentence, or "" unless all brokers have racks and there are several.
func (v Verdict) Summary() string {
	if !v.HasRacks() || len(v.BrokersWithoutRack) > 0 {
		return ""
	}
	var fatal []string
	exception := ""
	for _, r := range Risks(v.Losses...) {
		if r.Cause == Single {
			exception = ", except for the topics with one replica"
		} else {
			fatal = append(fatal, r.Racks...)
		}
	}
	slices.Sort(fatal)
	var names []string
	for _, l := range v.Losses {
		names = append(names, l.Rack)
	}
	anyOne := fmt.Sprintf("the loss of any one of the %d racks (%s)%s", len(names), firstOf(names), exception)
	switch {
	case fatal != nil:
		return "The loss of one rack can stop writes: the cluster needs " + Risk{Racks: slices.Compact(fatal)}.Where() + "."
	case v.NameDoubt() != "":
		return "It is not certain that the cluster survives the loss of a rack: " + v.NameDoubt() + "."
	case v.VotersWithoutRack != nil:
		return fmt.Sprintf("The partitions survive %s, but %s.", anyOne, v.QuorumDoubt())
	}
	return "The cluster survives " + anyOne + "."
}

// QuorumDoubt says why the verdict on the quorum is not certain, or returns "".
func (v Verdict) QuorumDoubt() string {
	var voters []ids.NodeID
	for _, id := range v.VotersWithoutRack {
		voters = append(voters, ids.NodeID(id))
	}
	if voters == nil {
		return ""
	}
	return "the quorum was not checked: no broker.rack is known for " + ids.NameNodes("controller", voters)
}

// NameDoubt names two racks that are probably one with a typing error, or returns "".
func (v Verdict) NameDoubt() string {
	plain, seen := strings.NewReplacer("_", "-", " ", "", `"`, "", "'", ""), map[string]string{}
	for _, l := range v.Losses {
		key := plain.Replace(strings.ToLower(l.Rack))
		if other, found := seen[key]; found {
			return fmt.Sprintf("%q and %q count as two racks; if they are one, correct broker.rack", other, l.Rack)
		}
		seen[key] = l.Rack
	}
	return ""
}
