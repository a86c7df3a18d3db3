package activity

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

// Group is a group that has offsets or members in a topic.
type Group struct {
	Group   string `json:"group"`
	Type    string `json:"type"`    // as in gregor group list
	Members int    `json:"members"` // 0 if its members read only other topics
	Lag     int64  `json:"lag"`     // in this topic; -1 if it is not known
}

// groupsByTopic has each list sorted by name.
type groupsByTopic map[string][]Group

// Groups returns the groups that the user may describe, by topic. It may return further topics, and returns the groups
// that it has found together with an error.
func Groups(ctx context.Context, cl *kgo.Client, topics []topic.Topic) (map[string][]Group, error) {
	groups, _, err := readGroups(ctx, cl, topics)
	return groups, err
}

func readGroups(ctx context.Context, cl *kgo.Client, topics []topic.Topic) (groupsByTopic, applications, error) {
	listed, err := group.List(ctx, cl)
	var queues, others []group.Listed
	for _, g := range listed {
		if g.IsShare() {
			queues = append(queues, g)
		} else {
			others = append(others, g)
		}
	}
	only := ""
	if len(topics) == 1 {
		only = topics[0].Topic
	}
	out := groupsByTopic{}
	err = errors.Join(err, out.addCommitting(ctx, cl, others, only), out.addQueues(ctx, cl, queues))
	for _, list := range out {
		slices.SortFunc(list, func(a, b Group) int { return cmp.Compare(a.Group, b.Group) })
	}
	return out, applicationsAmong(listed), err
}

func (out groupsByTopic) addCommitting(ctx context.Context, cl *kgo.Client, list []group.Listed, only string) error {
	if len(list) == 0 {
		return nil
	}
	progress, err := group.ReadProgress(ctx, cl, list, only)
	for _, g := range list {
		p, lags, members := progress[g.Group], lagByTopic{}, map[string]int{}
		for _, partition := range p.Partitions {
			lags.add(partition.Topic, partition.Lag)
		}
		if p.Membership != nil {
			for name := range p.Membership.Topics {
				members[name] = p.Membership.Members
			}
		}
		out.add(g, lags, members)
	}
	return err
}

func (out groupsByTopic) addQueues(ctx context.Context, cl *kgo.Client, list []group.Listed) (err error) {
	if len(list) == 0 {
		return nil
	}
	var names []string
	for _, g := range list {
		names = append(names, g.Group)
	}
	described, offsets := share.AskGroups(ctx, cl, names), share.AskOffsets(ctx, cl, names...)
	for _, g := range list {
		lags, members := lagByTopic{}, map[string]int{}
		var unstarted []string
		for tp, p := range offsets[g.Group].ByPartition() {
			switch {
			case p.ErrorCode != 0:
				lags.add(tp.Topic, -1)
			case p.StartOffset < 0: // no member has read the partition yet
				unstarted = append(unstarted, tp.Topic)
			default:
				lags.add(tp.Topic, p.Lag)
			}
		}
		for _, name := range unstarted {
			lags.mention(name)
		}
		d := described[g.Group]
		if d.Err == nil {
			for _, m := range d.Members {
				for _, name := range m.SubscribedTopicNames {
					members[name]++
				}
			}
		}
		if failure := cmp.Or(d.Err, offsets[g.Group].Err); !errors.Is(failure, kerr.GroupIDNotFound) {
			err = cmp.Or(err, failure)
		}
		out.add(g, lags, members)
	}
	return err
}

func (out groupsByTopic) add(g group.Listed, lags lagByTopic, members map[string]int) {
	for name := range members {
		lags.mention(name)
	}
	for name, lag := range lags {
		out[name] = append(out[name], Group{g.Group, g.Type, members[name], lag})
	}
}

// lagByTopic has -1 for a topic in which the lag of a partition is not known.
type lagByTopic map[string]int64

func (l lagByTopic) add(name string, lag int64) {
	if lag < 0 || l[name] < 0 {
		l[name] = -1
		return
	}
	l[name] += lag
}

// mention adds a topic with an unknown lag, unless one of its partitions has been added.
func (l lagByTopic) mention(name string) {
	if _, exists := l[name]; !exists {
		l[name] = -1
	}
}

// Active returns the names of the groups whose members read the topic.
func Active(groups []Group) (names []string) {
	for _, g := range groups {
		if g.Members > 0 {
			names = append(names, g.Group)
		}
	}
	return names
}
