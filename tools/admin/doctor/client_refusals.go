package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/top"
	"github.com/gregorbroker/gregor/tools/human"
)

// isRefused applies to an application with a refused request in each period.
var isRefused = habit{event: extensions.Refusals, minRate: 1 / usage.Period.Seconds()}

// refusals names the applications whose requests keep failing. That is only a note, because the refusal may be
// intended, and because anybody who can connect can cause one.
func (e *examination) refusals(ctx context.Context) {
	refused, _ := findOffenders(isRefused, suspectKeys, e.clients)
	if len(refused) == 0 {
		return
	}
	byTopic := e.usageByTopic(ctx)
	for _, o := range e.firstOffenders(refused, "have refused requests") {
		problem, fix := explainRefusal(o.sum.Refusal)
		o.habit.problem = strings.ReplaceAll(problem, "%", "%%") + " %s"
		problem = o.problem()
		if topics := o.writtenTopics(byTopic); len(topics) > 0 && o.sum.Refusal.Key == kmsg.Produce.Int16() {
			problem += "; it writes to " + firstOf(topics)
		}
		e.warn(o.where(), problem, fix)
	}
}

// explainRefusal also accepts the errors that only a later release counts.
func explainRefusal(r extensions.Refusal) (problem, fix string) {
	err := cmp.Or(kerr.TypedErrorForCode(r.Code), kerr.UnknownServerError)
	resource := ""
	if usage.IsExact(r.Topic) {
		resource = " for the topic " + human.Text(r.Topic)
	} else if usage.IsExact(r.Group) {
		resource = " for the group " + human.Text(r.Group)
	}
	return fmt.Sprintf("the brokers refuse its %s requests%s with %s", kmsg.NameForKey(r.Key), resource, err.Message),
		cmp.Or(usage.FixOf(r), "Read its log")
}

func (s *suspect) writtenTopics(byTopic []sample) (topics []string) {
	isOwn := map[usage.Key]bool{}
	for _, one := range s.samples {
		if one.Counts[s.habit.event] > 0 {
			isOwn[one.UsageKey] = true
		}
	}
	for _, one := range byTopic {
		client := usage.Key{User: one.User, ClientID: one.ClientID, Address: one.Address}
		if isOwn[client] && one.Counts[extensions.BytesIn] > 0 {
			topics = append(topics, one.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// usageByTopic returns what the applications have written and read in the last 10 to 20 seconds. It asks only once.
func (e *examination) usageByTopic(ctx context.Context) []sample {
	if e.byTopic != nil {
		return e.byTopic.samples
	}
	answers := askEach(e.Report, e.answering, func(r *Report, v *visit) []extensions.UsagePeriod {
		periods, err := v.usage(ctx, extensions.UsageRequest{Periods: 2, Topics: true, WithoutNodes: true})
		if !errors.Is(err, top.ErrNotCounted) {
			r.answered(clientsCheck, err)
		}
		return periods
	})
	e.byTopic = &clientChecks{}
	for _, periods := range answers {
		e.byTopic.addPeriods(periods)
	}
	return e.byTopic.samples
}
