package groups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// describedGroup is a group with the errors of its partitions.
type describedGroup struct {
	*group.Report
	problem     error
	standsStill bool // is set only for the tab Lag
}

// describeGroup describes the group that the address names.
func describeGroup(r *web.Request) (describedGroup, error) {
	if err := checkCoordinator(r); err != nil {
		return describedGroup{}, err
	}
	name := r.Param("name")
	report, err := group.Describe(r.Context(), r.Client, name)
	switch {
	case report != nil:
		return describedGroup{Report: report, problem: web.Explained(r, "group describe", err)}, nil
	case errors.Is(err, kerr.GroupIDNotFound):
		return describedGroup{}, web.NotFound("There is no group %s. If it is a queue, look under Queues.", label(name))
	}
	return describedGroup{}, web.Explained(r, "group describe", err)
}

// groupPage returns a page that shows one tab of a group.
func groupPage(tab func(*web.Request, describedGroup) templ.Component) func(*web.Request) (web.View, error) {
	return func(r *web.Request) (web.View, error) {
		g, err := describeGroup(r)
		if err != nil {
			return web.View{}, err
		}
		tabs := []web.Link{{Text: "Lag", URL: address("/group", g.Group)}, {Text: "Members", URL: address("/group/members", g.Group)}}
		if g.Streams != nil {
			tabs = append(tabs, web.Link{Text: "Tasks", URL: address("/group/tasks", g.Group)})
		}
		tabs = append(tabs, web.Link{Text: "Rebalances", URL: address("/group/rebalances", g.Group)})
		return web.View{Title: label(g.Group), Parents: []web.Link{web.Groups}, Body: templ.Join(web.Tabs(r, tabs), tab(r, g))}, nil
	}
}

func (g describedGroup) parents() []web.Link {
	return []web.Link{web.Groups, {Text: label(g.Group), URL: address("/group", g.Group)}}
}

// topics returns the topics in which the group has an offset or a member, sorted.
func (g describedGroup) topics() (names []string) {
	for _, p := range g.Partitions {
		names = append(names, p.Topic)
	}
	return slices.Compact(names)
}

// membersByID lets a table show the client id beside the id of a member.
func (g describedGroup) membersByID() map[string]group.Member {
	out := map[string]group.Member{}
	for _, m := range g.Members {
		out[m.ID] = m
	}
	return out
}

func showLag(r *web.Request, g describedGroup) templ.Component {
	l := groupLag(g.Group, "", group.Progress{Lag: g.Lag, Uncommitted: g.Uncommitted, Partitions: g.Partitions})
	measure(r, l)
	g.standsStill = g.Lag > 0 && standingStill(r, g.Coordinator)[g.Group]
	ageOf := l.AgeInGroup
	rows, paging := web.List(r, g.Partitions, nil, web.Orders[group.Partition]{
		"topic": func(a, b group.Partition) int { return cmp.Compare(a.Topic, b.Topic) },
		"lag":   func(a, b group.Partition) int { return cmp.Compare(a.Lag, b.Lag) },
		"age":   func(a, b group.Partition) int { return cmp.Compare(ageOf(a).Duration, ageOf(b).Duration) },
		"owner": func(a, b group.Partition) int { return cmp.Compare(a.Member, b.Member) },
	})
	return lagTab(r, g, l, g.countDeleted(r), partitionTable(r, g, rows, paging, ageOf))
}

// countDeleted returns the number of offsets between the committed ones and the starts of their logs. It leaves out
// partitions that do not answer, whose errors the page has from their ends.
func (g describedGroup) countDeleted(r *web.Request) (n int64) {
	var lagging []ids.TopicPartition
	for _, p := range g.Partitions {
		if p.Lag > 0 && p.Committed >= 0 {
			lagging = append(lagging, ids.TopicPartition{Topic: p.Topic, Partition: p.Partition})
		}
	}
	topics, _ := admin.DescribeTopicsOf(r.Context(), r.Client, lagging)
	starts := topics.ListOffsets(r.Context(), r.Client, lagging, admin.LogStart)
	for _, p := range g.Partitions {
		if p.Lag > 0 && p.Committed >= 0 {
			n += max(starts[ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}].Offset-p.Committed, 0)
		}
	}
	return n
}

func (g describedGroup) lagNote() string {
	if g.Lag < 0 && g.problem == nil {
		return "The group reads no topic that you may see"
	}
	all := web.Count(len(g.Partitions), "partition", "partitions")
	if g.Uncommitted > 0 {
		return "in " + all + "; " + web.Number(g.Uncommitted) + " of the records are in those without a committed offset"
	}
	return "in " + all
}

func showMembers(r *web.Request, g describedGroup) templ.Component {
	lags := map[string]int64{} // of the members whose partitions all have a known lag
	for _, p := range g.Partitions {
		if lags[p.Member] >= 0 && p.Lag >= 0 {
			lags[p.Member] += p.Lag
		} else {
			lags[p.Member] = -1
		}
	}
	rows, paging := web.List(r, g.Members, func(m group.Member) string { return m.Client + " " + m.ID + " " + m.Instance + " " + m.Host }, web.Orders[group.Member]{
		"client":     func(a, b group.Member) int { return cmp.Compare(a.Client, b.Client) },
		"host":       func(a, b group.Member) int { return cmp.Compare(a.Host, b.Host) },
		"partitions": func(a, b group.Member) int { return cmp.Compare(a.Partitions, b.Partitions) },
		"lag":        func(a, b group.Member) int { return cmp.Compare(lags[a.ID], lags[b.ID]) },
	})
	return membersTab(r, g, rows, paging, lags)
}

// tagsOf returns the client tags of a streams group's member.
func tagsOf(m *group.StreamsMember) string {
	var tags []string
	for _, key := range slices.Sorted(maps.Keys(m.Tags)) {
		tags = append(tags, key+"="+m.Tags[key])
	}
	return web.Text(strings.Join(tags, ", "))
}

// showTasks begins with the tasks that do not run, that move, and that lag most.
func showTasks(r *web.Request, g describedGroup) templ.Component {
	var tasks []group.Task
	if g.Streams != nil {
		tasks = slices.SortedStableFunc(slices.Values(g.Streams.Tasks), group.CompareUrgency)
	}
	searchText := func(t group.Task) string {
		if t.Active == nil {
			return t.ID
		}
		return t.ID + " " + t.Active.Member
	}
	rows, paging := web.List(r, tasks, searchText, web.Orders[group.Task]{
		"task": func(a, b group.Task) int {
			return cmp.Or(cmp.Compare(len(a.Subtopology), len(b.Subtopology)), cmp.Compare(a.Subtopology, b.Subtopology), cmp.Compare(a.Partition, b.Partition))
		},
		"lag": func(a, b group.Task) int { return cmp.Compare(a.Lag, b.Lag) },
	})
	return tasksTab(r, g, rows, paging)
}

func (g describedGroup) inputsOf(t group.Task) []string {
	if i := slices.IndexFunc(g.Streams.Subtopologies, func(s group.Subtopology) bool { return s.ID == t.Subtopology }); i >= 0 {
		return g.Streams.Subtopologies[i].Inputs
	}
	return nil
}

func showRebalances(r *web.Request, g describedGroup) templ.Component {
	newestFirst := slices.Clone(g.Rebalances)
	slices.Reverse(newestFirst)
	return rebalancesTab(g, newestFirst)
}

func sinceMs(ms int64) time.Duration { return max(time.Since(time.UnixMilli(ms)), 0) }

func durationOf(b group.Rebalance) string {
	if b.Ended == 0 {
		return web.Duration(sinceMs(b.Began)) + " so far"
	}
	return web.Duration(time.Duration(b.Ended-b.Began) * time.Millisecond)
}

// membersNote says when the last rebalance was.
func (g describedGroup) membersNote() string {
	if len(g.Rebalances) == 0 {
		return ""
	}
	last := g.Rebalances[len(g.Rebalances)-1]
	if last.Ended == 0 {
		return "Rebalancing for " + web.Duration(sinceMs(last.Began).Round(time.Second))
	}
	return "Last rebalance " + web.Duration(sinceMs(last.Ended).Round(time.Second)) + " ago"
}

// checkCoordinator fails soon during an outage. The commands' functions would wait 10 s for a group's coordinator.
func checkCoordinator(r *web.Request) error {
	if r.Health().IsWell() {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), r.Monitor.Limit/2)
	defer cancel()
	if _, err := admin.Coordinator(ctx, r.Client, r.Param("name")); err != nil && ctx.Err() != nil {
		return cmp.Or(r.Health().Incomplete(), health.ErrNoController)
	}
	return nil
}
