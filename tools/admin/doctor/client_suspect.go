package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/human"
)

// What the advised quotas leave to an offender, per second. The quota for connections applies on each broker.
const (
	advisedConnections = 10
	advisedEvents      = 200
)

// suspect is an application that is examined for one habit.
type suspect struct {
	habit    habit
	samples  []sample
	sum      usage.Row // of the complete periods
	byPeriod [judgedPeriods]int64
	open     int64 // connections
}

func (s *suspect) add(one sample) {
	s.samples = append(s.samples, one)
	s.open += one.Counts[extensions.OpenConnections]
	if one.age > 0 {
		usage.Add(&s.sum, one.Row)
		s.byPeriod[one.age-1] += one.Counts[s.habit.event]
	}
}

func (s *suspect) events() int64 { return s.sum.Counts[s.habit.event] }

// rate returns the events per second in the last complete period. The habit may have begun during the first.
func (s *suspect) rate() float64 { return float64(s.byPeriod[0]) / usage.Period.Seconds() }

func (s *suspect) hasHabit() bool {
	h := &s.habit
	lasts := float64(slices.Min(s.byPeriod[:])) >= h.minRate*usage.Period.Seconds()
	return lasts && s.events() > h.perConnection*s.open && (h.isWasteful == nil || h.isWasteful(&s.sum.Counts))
}

// slowsDown reports whether the other applications wait for their writes, while the suspect sends most requests.
func (s *suspect) slowsDown(others []sample) bool {
	const slowWriteNanos = 20e6
	var sum usage.Row
	for _, one := range others {
		if one.age > 0 {
			usage.Add(&sum, one.Row)
		}
	}
	areSlow := sum.Counts[extensions.WriteNanos] > slowWriteNanos*sum.Counts[extensions.Writes]
	return areSlow && s.sum.Counts[extensions.Requests] > sum.Counts[extensions.Requests]
}

// reconnects reports whether the events come with new connections, so that a limit for connections limits them.
func (s *suspect) reconnects() bool { return 2*s.sum.Counts[extensions.NewConnections] >= s.events() }

func (s *suspect) isThrottled() bool {
	return slices.ContainsFunc(s.samples, func(one sample) bool {
		return one.age <= 1 && one.Counts[s.habit.event] > 0 && one.Counts[extensions.ThrottleNanos] > 0
	})
}

// withoutUnfinishedLogins removes the samples of an offender's connections that were closed before their login. They
// have no user, and would otherwise look like a second application.
func (s *suspect) withoutUnfinishedLogins(samples []sample) []sample {
	own := map[usage.Key]bool{}
	for _, one := range s.samples {
		own[usage.Key{ClientID: fair.Family(one.ClientID), Address: one.Address}] = true
	}
	return slices.DeleteFunc(samples, func(one sample) bool {
		return one.User == "" && own[usage.Key{ClientID: fair.Family(one.ClientID), Address: one.Address}]
	})
}

// mainName returns the name that three quarters of the events have, or "". The samples may include healthy neighbours.
func (s *suspect) mainName(nameOf func(sample) string) string {
	events, total := map[string]int64{}, int64(0)
	for _, one := range s.samples {
		events[nameOf(one)] += one.Counts[s.habit.event]
		total += one.Counts[s.habit.event]
	}
	for name, n := range events {
		if 4*n >= 3*total && name != usage.Several {
			return name
		}
	}
	return ""
}

// names returns a row without counts. A name is empty if it varies or is not known.
func (s *suspect) names() (row usage.Row) {
	row.User = s.mainName(func(one sample) string { return one.User })
	row.ClientID = cmp.Or(s.mainName(func(one sample) string { return one.ClientID }),
		s.mainName(func(one sample) string { return fair.Family(one.ClientID) }))
	row.Address = s.mainName(func(one sample) string { return one.Address })
	row.Software = s.mainName(func(one sample) string { return one.Software })
	row.Group = s.mainName(func(one sample) string { return one.Group })
	return row
}

func (s *suspect) where() string { return clientName(s.names()) }

func clientName(n usage.Row) string {
	var parts []string
	for _, part := range [][2]string{{"user", n.User}, {"client id", n.ClientID}, {"address", n.Address}, {"group", n.Group}} {
		if part[1] != "" {
			parts = append(parts, part[0]+" "+part[1])
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "a client without a name")
}

func (s *suspect) problem() string {
	rate := fmt.Sprintf("%.0f times per second", s.rate())
	if s.rate() < 2 {
		rate = fmt.Sprintf("%.0f times per minute", 60*s.rate())
	}
	text := fmt.Sprintf(s.habit.problem, rate)
	if software := s.names().Software; software != "" {
		text += " (" + software + ")"
	}
	return text
}

var shellWordOr = human.ShellWordOr

// byteQuotaAdvice returns the end of a sentence about an application with slow requests. A quota for time would not
// hold many connections back, because its pauses last at most a second.
func (s *suspect) byteQuotaAdvice(brokers int, others []sample) string {
	const advisedPercent = 5 // of the bytes that saturate the brokers
	n, counts := s.names(), &s.sum.Counts
	entity := "--user " + shellWordOr(n.User, "<the user>")
	hasOneID := usage.IsExact(n.ClientID)
	if hasOneID {
		entity += " --client-id " + shellWordOr(n.ClientID, "<the client id>")
	}
	hitsOthers := slices.ContainsFunc(others, func(one sample) bool {
		hasNames := one.User == n.User && (!hasOneID || one.ClientID == n.ClientID)
		return hasNames && one.Counts[extensions.ProduceRequests] > 0
	})
	isProducer := 2*counts[extensions.ProduceRequests] >= counts[extensions.Requests]
	switch {
	case !isProducer:
		return "limit it with 'gregor quota set'"
	case hitsOthers || !usage.IsExact(n.User):
		return "give it its own user, so that a quota throttles only this producer"
	}
	perBroker := float64(counts[extensions.BytesIn]) / (judgedPeriods * usage.Period).Seconds() / float64(brokers)
	return fmt.Sprintf("limit it to %d %% of its bytes: 'gregor quota set %s %s=%.0f' slows down all clients with these names",
		advisedPercent, entity, quota.ProducerRate, max(perBroker*advisedPercent/100, 1))
}

// quotaAdvice returns a further sentence for the fix, or "" if no quota would reduce the load much.
func (s *suspect) quotaAdvice() string {
	const advice = ". Until then, 'gregor quota set %s %s=%.2g' slows down all clients %s"
	n := s.names()
	// The key has an address if the other clients with these names are healthy.
	ownsNames := usage.IsExact(s.sum.User) && usage.IsExact(s.sum.ClientID) && s.sum.Address == ""
	switch {
	case s.reconnects() && n.Address != "" && s.rate() > 2*advisedConnections:
		return fmt.Sprintf(advice, "--ip "+shellWordOr(n.Address, "<the address>"), quota.ConnectionRate, float64(advisedConnections),
			"and brokers that connect from this address")
	case !s.reconnects() && ownsNames && s.rate() > 2*advisedEvents:
		secondsPerEvent := float64(s.sum.Counts[extensions.HandlerNanos]) / 1e9 / float64(s.events())
		percent := min(max(100*secondsPerEvent*advisedEvents, 0.01), 10)
		return fmt.Sprintf(advice, "--user "+shellWordOr(n.User, "<the user>")+" --client-id "+shellWordOr(n.ClientID, "<the client id>"), quota.RequestTime, percent,
			"with these names") + s.habit.quotaRisk
	}
	return ""
}
