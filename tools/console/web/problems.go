package web

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	// maxProblemLines limits the lines of one error.
	maxProblemLines = 5
	// namedPartitions limits the partitions that one line names.
	namedPartitions = 3
)

// Health returns what the console knows of the brokers and the controller at this moment.
func (r *Request) Health() *health.State {
	if r.Monitor == nil {
		return new(health.State)
	}
	return r.Monitor.State()
}

func (r *Request) isThrottled() bool { return r.Monitor != nil && r.Monitor.IsThrottled() }

// outage returns a text such as "brokers 2, 3 do not answer", or "" if all is well.
func outage(s *health.State) string {
	var silent []int32
	for _, b := range s.Silent {
		silent = append(silent, b.ID)
	}
	var clauses []string
	switch {
	case s.Unreachable:
		clauses = append(clauses, "no broker answers")
	case len(silent) == 1:
		clauses = append(clauses, "broker "+ID(silent[0])+" does not answer")
	case len(silent) > 1:
		clauses = append(clauses, "brokers "+human.Join(silent, ", ")+" do not answer")
	}
	if s.NoController {
		clauses = append(clauses, health.ErrNoController.Error())
	}
	return strings.Join(clauses, ", and ")
}

func sentence(clause string) string { return strings.ToUpper(clause[:1]) + clause[1:] + "." }

// These match the lines of errors. Only the text is left of an error with fixes, and kgo exports few of its errors.
var (
	ofPartition = lazyregexp.New(`^([\w.-]+-\d+): (.+)$`)
	ofTimeout   = lazyregexp.New(`did not answer in time|does not answer`)
	// A leader that reaches neither its followers nor a controller stops serving.
	ofNoController = lazyregexp.New(health.ErrNoController.Error() + `|NOT_LEADER_FOR_PARTITION|LEADER_NOT_AVAILABLE|NOT_COORDINATOR|has no leader for`)
	ofLostBroker   = lazyregexp.New(`does not exist, or is down|broker list|connection to a broker was lost`)
)

// causeOf returns the cause at the top of the page from which a line of an error follows, or "".
func causeOf(r *Request, s *health.State, line string) string {
	if s == nil {
		return ""
	}
	namesSilent := slices.ContainsFunc(s.Silent, func(b health.Broker) bool { return strings.Contains(line, b.Address+":") })
	switch {
	case namesSilent, len(s.Silent) > 0 && (ofLostBroker.MatchString(line) || ofTimeout.MatchString(line)),
		s.NoController && ofNoController.MatchString(line):
		return outage(s)
	case r.isThrottled() && ofTimeout.MatchString(line):
		return "a quota delays your requests"
	}
	return ""
}

// problemLines returns a line for each cause of an error. `known` replaces the lines that the top of the page explains,
// unless s is nil.
func problemLines(r *Request, err error, s *health.State) (lines []string, known string) {
	var causes []string
	seen, partitions := map[string]bool{"": true}, map[string][]string{}
	for line := range strings.SplitSeq(cli.PlainWords(r.Context(), err.Error()), "\n") {
		if m := ofPartition.FindStringSubmatch(line); m != nil && !seen[line] {
			seen[line] = true
			line, partitions[m[2]] = m[2], append(partitions[m[2]], m[1])
		}
		if seen[line] {
			continue
		}
		seen[line] = true
		if cause := causeOf(r, s, line); cause != "" {
			known = cause
		} else {
			causes = append(causes, line)
		}
	}
	for _, line := range causes[:min(len(causes), maxProblemLines)] {
		if names := partitions[line]; len(names) > namedPartitions {
			line = fmt.Sprintf("%s and %s more: %s", strings.Join(names[:namedPartitions], ", "), Number(len(names)-namedPartitions), line)
		} else if names != nil {
			line = strings.Join(names, ", ") + ": " + line
		}
		if r.User.Name != "" {
			line = strings.ReplaceAll(line, "acl allow User:NAME", "acl allow "+quote("User:"+r.User.Name))
		}
		lines = append(lines, Text(line))
	}
	if more := len(causes) - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("… and %s more", Number(more)))
	}
	return lines, known
}

var ofDownBroker = lazyregexp.New(`LEADER_NOT_AVAILABLE|: it is down, `)

func withoutDownBrokers(lines []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), ofDownBroker.MatchString)
}
