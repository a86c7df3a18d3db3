package groups

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/parts"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// row is a group or queue in a list.
type row struct {
	group.Listed
	members     int // -1 if it is not known
	lag         *lag
	standsStill bool
	isPaused    bool
}

func (g *row) kind() string { return kindOf(g.Type, g.Protocol) }

func (g *row) url() string {
	if g.IsShare() {
		return address("/queue", g.Group)
	}
	return address("/group", g.Group)
}

func (g *row) searchText() string { return g.Group + " " + g.kind() + " " + stateText(g.State) }

var rowOrders = web.Orders[*row]{
	"name":  func(a, b *row) int { return cmp.Compare(a.Group, b.Group) },
	"kind":  func(a, b *row) int { return cmp.Compare(a.kind(), b.kind()) },
	"state": func(a, b *row) int { return cmp.Compare(a.State, b.State) },
	"lag":   func(a, b *row) int { return cmp.Compare(a.lag.Records, b.lag.Records) },
}

// sortsByLag reports whether the lag of all rows is needed, and not only that of the shown ones.
func sortsByLag(r *web.Request) bool { return strings.TrimPrefix(r.Param("sort"), "-") == "lag" }

// listAll returns the groups and the queues of the cluster.
func listAll(r *web.Request) (groups, queues []*row, _ error) {
	listed, err := group.List(r.Context(), r.Client)
	for _, g := range listed {
		if one := (&row{Listed: g, members: -1, lag: unknownLag()}); g.IsShare() {
			queues = append(queues, one)
		} else {
			groups = append(groups, one)
		}
	}
	return groups, queues, errors.Join(err, r.Health().Incomplete())
}

func namesOf(rows []*row) (names []string) {
	for _, g := range rows {
		names = append(names, g.Group)
	}
	return names
}

func lagsOf(rows []*row) (lags []*lag) {
	for _, g := range rows {
		lags = append(lags, g.lag)
	}
	return lags
}

// addLags sets the members of groups, and their lag in one topic, or in all for "". It returns their progress.
func addLags(r *web.Request, rows []*row, topic string) (map[string]group.Progress, error) {
	var listed []group.Listed
	for _, g := range rows {
		listed = append(listed, g.Listed)
	}
	progress, err := group.ReadProgress(r.Context(), r.Client, listed, topic)
	for _, g := range rows {
		g.lag = groupLag(g.Group, topic, progress[g.Group])
		if m := progress[g.Group].Membership; m != nil {
			g.members = m.Members
		}
	}
	return progress, err
}

func markStandstills(r *web.Request, rows []*row) {
	var coordinators []int32
	for _, g := range rows {
		if !g.IsShare() && g.lag.Records > 0 {
			coordinators = append(coordinators, g.Coordinator())
		}
	}
	still := standingStill(r, coordinators...)
	for _, g := range rows {
		g.standsStill = still[g.Group]
	}
}

func standingStill(r *web.Request, coordinators ...int32) map[string]bool {
	limited, cancel := r.WithTimeout(parts.DetailTimeout)
	defer cancel()
	return group.StandingStill(limited.Context(), r.Client, coordinators...)
}

func listGroups(r *web.Request) (web.View, error) {
	all, _, unlisted := listAll(r)
	var unread error
	if sortsByLag(r) {
		_, unread = addLags(r, all, "")
	}
	rows, paging := web.List(r, all, (*row).searchText, rowOrders)
	if !sortsByLag(r) {
		_, unread = addLags(r, rows, "")
	}
	measure(r, lagsOf(rows)...)
	markStandstills(r, rows)
	err := web.Explained(r, "group list", errors.Join(unlisted, unread))
	return web.View{Title: "Groups", Body: groupList(r, rows, paging, err)}, nil
}

// listReaders lists the groups and queues that have an offset in a topic, or a member that reads it.
func listReaders(r *web.Request) (web.View, error) {
	topic := r.PathValue("topic")
	found, err := admin.FindTopics(r.Context(), r.Client, topic)
	if err = cmp.Or(err, kerr.ErrorForCode(found[topic].ErrorCode)); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return web.View{}, web.NotFound("There is no topic %s.", topic)
	} else if err != nil {
		return web.View{}, web.Explained(r, "topic describe", err)
	}
	groups, queues, unlisted := listAll(r)
	progress, unread := addLags(r, groups, topic)
	groups = slices.DeleteFunc(groups, func(g *row) bool {
		p, reads := progress[g.Group], false
		if p.Membership != nil {
			_, reads = p.Membership.Topics[topic]
		}
		return !reads && len(p.Partitions) == 0
	})

	reports, unsummarized := share.Summarize(r.Context(), r.Client, namesOf(queues))
	byName := addQueueLags(queues, reports, topic)
	queues = slices.DeleteFunc(queues, func(q *row) bool {
		return byName[q.Group] == nil || !slices.Contains(queueTopics(byName[q.Group]), topic)
	})

	rows, paging := web.List(r, slices.SortedFunc(slices.Values(slices.Concat(groups, queues)), rowOrders["name"]), (*row).searchText, rowOrders)
	measure(r, lagsOf(rows)...)
	markStandstills(r, rows)
	err = web.Explained(r, "group list", errors.Join(unlisted, unread, unsummarized))
	return web.View{Title: topic, Parents: []web.Link{web.Topics}, Body: readerList(r, topic, rows, paging, err)}, nil
}
