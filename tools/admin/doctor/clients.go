package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/top"
)

const clientsCheck = "the behaviour of clients"

// judgedPeriods is the number of complete periods in which a habit must show.
const judgedPeriods = usage.KeptPeriods - 1

// maxOffenders limits the findings of one state.
const maxOffenders = 5

// ownClientID matches the client ids of gregor's tools, and of the nodes of gregor and Apache Kafka.
var ownClientID = lazyregexp.New(`^(gregor$|gregor-|broker-[0-9*]|raft-client-)`)

// sample is a row of one broker in one period. The running period has the age 0, and only its open connections count.
type sample struct {
	*usage.Row
	age int
}

// clientChecks are the checks of what clients have done recently.
type clientChecks struct {
	*Report
	samples          []sample // of the applications that have no finding yet
	limitedAddresses []string // a quota has refused their connections
	hasNoQuotas      bool     // is found out only if a client is throttled
	brokerCount      int      // that have answered
	isOwn            bool     // the samples are only those of the asking user
	handlerNanos     int64    // of all applications in the complete periods
}

func (e *examination) clientHabits(ctx context.Context) {
	ofClients := clientChecks{Report: e.Report}
	ofClients.ask(ctx, e.answering)
	e.clients = slices.Clone(ofClients.samples)
	ofClients.judge()
}

// ask collects the samples.
func (r *clientChecks) ask(ctx context.Context, brokers []*visit) {
	answers, errs := make([][]extensions.UsagePeriod, len(brokers)), make([]error, len(brokers))
	parallel.For(len(brokers), len(brokers), func(i int) {
		wanted := extensions.UsageRequest{Periods: 1 + judgedPeriods, WithoutNodes: true}
		answers[i], errs[i] = brokers[i].usage(ctx, wanted)
	})
	if r.isOwn = seesOnlyOwnClients(brokers); r.isOwn {
		r.Forbidden = append(r.Forbidden, "the clients of other users")
	}
	var foreign []string
	for i, err := range errs {
		if errors.Is(err, top.ErrNotCounted) {
			foreign = append(foreign, nodeName(ids.NodeID(brokers[i].broker), true))
		} else if r.answered(clientsCheck, err) {
			r.addPeriods(answers[i])
		}
	}
	if len(foreign) > 0 {
		r.skip(clientsCheck+" on "+nameList(foreign), notReported)
	}
	if slices.ContainsFunc(r.samples, func(s sample) bool { return s.Counts[extensions.ThrottleNanos] > 0 }) {
		resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, brokers[0])
		r.hasNoQuotas = err == nil && resp.ErrorCode == 0 && len(resp.Entries) == 0
	}
}

// usage returns what all clients have done, or else those of the user.
func (v *visit) usage(ctx context.Context, wanted extensions.UsageRequest) ([]extensions.UsagePeriod, error) {
	if v.lacks(kmsg.ACLOperationDescribe) {
		return top.AskOwn(ctx, v, wanted)
	}
	return top.Ask(ctx, v, wanted)
}

func seesOnlyOwnClients(brokers []*visit) bool {
	return slices.ContainsFunc(brokers, func(v *visit) bool { return v.lacks(kmsg.ACLOperationDescribe) })
}

// addPeriods takes the samples from the answer of one broker.
func (r *clientChecks) addPeriods(periods []extensions.UsagePeriod) {
	r.brokerCount++
	for age, p := range periods[:min(len(periods), 1+judgedPeriods)] {
		for i := range p.Rows {
			if row := &p.Rows[i]; row.Counts[extensions.RefusedConnections] > 0 {
				r.limitedAddresses = append(r.limitedAddresses, row.Address)
			} else if !ownClientID.MatchString(row.ClientID) {
				r.samples = append(r.samples, sample{row, age})
				if age > 0 {
					r.handlerNanos += row.Counts[extensions.HandlerNanos]
				}
			}
		}
	}
}

// judge must follow the checks of the nodes and the partitions, whose findings explain the retries of healthy clients.
func (r *clientChecks) judge() {
	var named []*suspect
	for _, h := range habits {
		var offenders []*suspect
		offenders, r.samples = findOffenders(h, suspectKeys, r.samples)
		for _, o := range offenders[:min(len(offenders), maxOffenders)] {
			r.samples = o.withoutUnfinishedLogins(r.samples)
			named = append(named, o)
		}
		if more := len(offenders) - maxOffenders; more > 0 {
			r.note("clients", fmt.Sprintf("%s applies to %d more", h.state, more), "'gregor top -o json' lists all clients")
		}
	}
	for _, o := range named {
		r.reportHabit(o)
	}
	r.limitGroupCreator()
	// A quota that is too weak must not hide that the application still takes the time.
	busy, others := findOffenders(takesMostTime(r.brokerCount, r.handlerNanos), familyKeys, r.samples)
	if r.isOwn { // the time of the other users is not known
		busy, others = nil, r.samples
	}
	for _, o := range busy {
		r.warn(o.where(), "its requests are slow and take most of the brokers' time, so other clients may have to wait",
			"See 'gregor top --by user'. If the disks are healthy, add brokers, or "+o.byteQuotaAdvice(r.brokerCount, others))
	}
	throttled, _ := findOffenders(exceedsQuota, familyKeys, others)
	// A pause outlasts its quota, also on a connection that the producer has long replaced.
	throttled = slices.DeleteFunc(throttled, func(o *suspect) bool {
		writesAgain := o.sum.Counts[extensions.ProduceRequests] > 0 && o.sum.Counts[extensions.FailedRequests] == 0
		return r.hasNoQuotas && writesAgain
	})
	for _, o := range r.firstOffenders(throttled, "are throttled") {
		r.warn(o.where(), "the brokers throttle it, because of a quota or a limit of their memory",
			"See 'gregor top --sort throttled' and 'gregor quota list'. "+
				"Removing a quota does not end a pause in progress, unless the client reconnects")
	}
}

// firstOffenders returns the applications that the report names, and notes the number of the others.
func (r *Report) firstOffenders(all []*suspect, what string) []*suspect {
	if more := len(all) - maxOffenders; more > 0 {
		r.note("clients", fmt.Sprintf("%d more %s", more, what), "'gregor top -o json' lists all clients")
	}
	return all[:min(len(all), maxOffenders)]
}

func (r *clientChecks) reportHabit(o *suspect) {
	switch h := o.habit; {
	case r.isPartlyDown() && h.followsOutages:
		r.note(o.where(), o.problem(), "The findings may be the cause, so fix them first")
	case o.isThrottled() || o.reconnects() && slices.Contains(r.limitedAddresses, o.names().Address):
		r.note(o.where(), o.problem()+"; the brokers throttle it", h.fix+h.quotaRisk)
	case o.rate() < h.harmlessRate && !o.slowsDown(r.samples):
		r.note(o.where(), o.problem(), h.fix+o.quotaAdvice())
	default:
		r.add(h.state, o.where(), o.problem(), h.fix+o.quotaAdvice())
	}
}

// suspectKey maps the names of a client to those of its application.
type suspectKey func(usage.Key) (_ usage.Key, applies bool)

// suspectKeys are the ways to tell applications apart. An application may run on many machines, share its library's
// default id with healthy applications, number its ids, or draw them at random.
var suspectKeys = append([]suspectKey{
	func(k usage.Key) (usage.Key, bool) {
		return usage.Key{User: k.User, ClientID: k.ClientID}, usage.IsExact(k.ClientID)
	},
	func(k usage.Key) (usage.Key, bool) { return k, usage.IsExact(k.ClientID) && usage.IsExact(k.Address) },
}, familyKeys...)

// familyKeys treat the numbered client ids of an application as one.
var familyKeys = []suspectKey{
	func(k usage.Key) (usage.Key, bool) {
		family := fair.Family(k.ClientID)
		return usage.Key{User: k.User, ClientID: family}, family != usage.Several
	},
	func(k usage.Key) (usage.Key, bool) {
		k.ClientID = fair.Family(k.ClientID)
		return k, usage.IsExact(k.Address)
	},
	func(k usage.Key) (usage.Key, bool) {
		return usage.Key{User: k.User, Address: k.Address}, usage.IsExact(k.Address)
	},
}

// findOffenders returns the applications with a habit, the worst first, and the samples of all others.
func findOffenders(h habit, keys []suspectKey, samples []sample) (offenders []*suspect, others []sample) {
	for _, keyOf := range keys {
		suspects := map[usage.Key]*suspect{}
		others = nil
		for _, s := range samples {
			key, applies := keyOf(s.UsageKey)
			if !applies {
				others = append(others, s)
				continue
			}
			if suspects[key] == nil {
				suspects[key] = &suspect{habit: h, sum: usage.Row{UsageKey: key}}
			}
			suspects[key].add(s)
		}
		for _, s := range suspects {
			if s.hasHabit() {
				offenders = append(offenders, s)
			} else {
				others = append(others, s.samples...)
			}
		}
		samples = others
	}
	slices.SortFunc(offenders, func(a, b *suspect) int {
		return cmp.Or(cmp.Compare(b.events(), a.events()), cmp.Compare(a.where(), b.where()))
	})
	return offenders, others
}
