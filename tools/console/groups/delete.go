package groups

import (
	"cmp"
	"strings"

	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func groupDeletionForm(r *web.Request) (web.View, error) {
	g, err := describeGroup(r)
	if err != nil {
		return web.View{}, err
	}
	view := web.View{Title: "Delete the group " + label(g.Group), Parents: g.parents()}
	if g.Streams != nil && len(g.Members) == 0 {
		view.Body = web.Checkbox(r, web.Field{Name: "internal", Label: "Also delete its changelogs and repartition topics",
			Help: "They hold the state of the application."})
	}
	return view, nil
}

func planGroupDeletion(r *web.Request) (web.Plan, error) {
	g, err := describeGroup(r)
	if err != nil {
		return web.Plan{}, err
	} else if len(g.Members) > 0 {
		return web.Plan{Preview: g.whyNot("deleted")}, nil
	}
	c := web.Gregor("group delete", g.Group)
	var own, doubtful []string
	if g.Streams != nil && r.Field("internal") != "" {
		if own, doubtful, err = internalTopics(r, g.Group); err != nil {
			return web.Plan{}, web.Explained(r, "group describe", err)
		}
		c = c.Switch("delete-internal-topics", len(own) > 0)
	}
	var totals topicTotals
	for _, p := range g.Partitions {
		totals.add(p.Topic, p.Lag)
	}
	plan := web.Plan{Preview: groupDeletionPreview(totals, doubtful), Button: "Delete group", Next: web.Groups.URL}
	return web.Previewed(r, plan, c, cmp.Or(strings.TrimSpace(g.Group), label("")))
}

func internalTopics(r *web.Request, name string) (own, doubtful []string, _ error) {
	listed, err := group.List(r.Context(), r.Client)
	if err != nil {
		return nil, nil, err
	}
	g, err := group.DescribeStreams(r.Context(), r.Client, name, false)
	if err != nil {
		return nil, nil, err
	}
	own, doubtful = g.InternalTopics(group.NamesOf(listed))
	return own, doubtful, nil
}

// topicTotals has a row for each topic of a group.
type topicTotals []topicTotal

type topicTotal struct {
	topic      string
	partitions int
	lag        int64 // -1 if that of a partition is not known
}

// add counts a partition. The partitions come sorted by topic.
func (totals *topicTotals) add(topic string, lag int64) {
	if n := len(*totals); n == 0 || (*totals)[n-1].topic != topic {
		*totals = append(*totals, topicTotal{topic: topic})
	}
	t := &(*totals)[len(*totals)-1]
	if t.partitions++; t.lag < 0 || lag < 0 {
		t.lag = -1
	} else {
		t.lag += lag
	}
}

func queueDeletionForm(r *web.Request) (web.View, error) {
	q, err := describeQueue(r)
	if err != nil {
		return web.View{}, err
	}
	return web.View{Title: "Delete the queue " + label(q.Group), Parents: q.parents()}, nil
}

func planQueueDeletion(r *web.Request) (web.Plan, error) {
	q, err := describeQueue(r)
	if err != nil {
		return web.Plan{}, err
	} else if len(q.Members) > 0 {
		return web.Plan{Preview: q.whyNot("deleted")}, nil
	}
	entries, err := settingsOf(r, q.Group, false)
	if err != nil {
		return web.Plan{}, err
	}
	settings := map[string]string{}
	for _, e := range entries {
		settings[e.Key] = valueOf(e)
	}
	var totals topicTotals
	for _, p := range q.Partitions {
		totals.add(p.Topic, p.Lag)
	}
	plan := web.Plan{Preview: queueDeletionPreview(totals, settings), Button: "Delete queue", Next: web.Queues.URL}
	return web.Previewed(r, plan, web.Gregor("share delete", q.Group), q.Group)
}
