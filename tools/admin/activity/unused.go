package activity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

// Unused is a topic that nobody has used for some time. Its JSON names must not change, because scripts use them.
type Unused struct {
	topic.Sized
	Activity
}

// Unjudged names the topics that may be unused, but about which the brokers know too little, for one reason.
type Unjudged struct {
	Reason string
	Topics []string
	// Observed is a period for which all these topics can be judged.
	Observed time.Duration
}

// ListUnused returns the topics that nobody has written or read for a period, without internal ones and those
// with a role. The error means that a broker or a group has not answered; the topics that it concerns are among the
// unjudged ones.
func ListUnused(ctx context.Context, cl *kgo.Client, period time.Duration) ([]Unused, []Unjudged, error) {
	all, err := topic.List(ctx, cl)
	all = slices.DeleteFunc(all, func(t topic.Sized) bool { return t.Internal || admin.IsInternalTopic(t.Topic.Topic) })
	if len(all) == 0 {
		return nil, nil, err
	}
	var topics []topic.Topic
	for _, t := range all {
		topics = append(topics, t.Topic)
	}
	s := search{period: period, err: err}
	for i, a := range ReadClients(ctx, cl, topics) {
		if a.quiet >= period && len(a.Roles) == 0 {
			s.left = append(s.left, Unused{all[i], a})
		}
	}
	s.dropActiveGroups(ctx, cl)
	s.dropUnobserved()
	s.dropNewRecords(ctx, cl)
	return s.left, s.unjudged, s.err
}

// search removes topics until only unused ones are left.
type search struct {
	period   time.Duration
	left     []Unused
	unjudged []Unjudged
	err      error
}

func (s *search) drop(isDropped func(*Unused) bool) {
	kept := s.left[:0]
	for i := range s.left {
		if !isDropped(&s.left[i]) {
			kept = append(kept, s.left[i])
		}
	}
	s.left = kept
}

// giveUp records a topic as unjudged. Only the first failure for each reason becomes part of the error.
func (s *search) giveUp(u *Unused, reason string, observed time.Duration, failure error) {
	i := slices.IndexFunc(s.unjudged, func(x Unjudged) bool { return x.Reason == reason })
	if i < 0 {
		i = len(s.unjudged)
		s.unjudged = append(s.unjudged, Unjudged{Reason: reason, Observed: observed})
		s.err = errors.Join(s.err, failure)
	}
	s.unjudged[i].Topics = append(s.unjudged[i].Topics, u.Topic.Topic)
	s.unjudged[i].Observed = min(s.unjudged[i].Observed, observed)
}

func (s *search) dropUnobserved() {
	s.drop(func(u *Unused) bool {
		o := u.observed
		if o.failure != nil {
			s.giveUp(u, o.failure.Error(), 0, o.failure)
		} else if o.length < s.period {
			s.giveUp(u, "the brokers have not observed them for that long", o.length, nil)
		}
		u.Unknown = nil // it concerns an earlier time
		return o.length < s.period
	})
}

// dropActiveGroups finds the consumers that are paused, and so fetch nothing, and the changelogs of applications.
func (s *search) dropActiveGroups(ctx context.Context, cl *kgo.Client) {
	if len(s.left) == 0 {
		return
	}
	var topics []topic.Topic
	for _, u := range s.left {
		topics = append(topics, u.Topic)
	}
	groups, streams, err := readGroups(ctx, cl, topics)
	s.drop(func(u *Unused) bool {
		u.Groups = append(u.Groups, groups[u.Topic.Topic]...)
		if len(Active(u.Groups)) > 0 || len(streams.rolesOf(u.Topic.Topic)) > 0 {
			return true
		}
		isOnlyDoubt := err != nil && u.observed.length >= s.period
		if isOnlyDoubt {
			s.giveUp(u, "some groups cannot be read", 0, err)
		}
		return isOnlyDoubt
	})
}

// dropNewRecords finds what the brokers have written themselves, such as dead letters.
func (s *search) dropNewRecords(ctx context.Context, cl *kgo.Client) {
	if len(s.left) == 0 {
		return
	}
	var names []string
	for _, u := range s.left {
		names = append(names, u.Topic.Topic)
	}
	found, err := admin.DescribeTopics(ctx, cl, names)
	var partitions []ids.TopicPartition
	for _, name := range names {
		partitions = append(partitions, found.Partitions(name)...)
	}
	newer := found.ListOffsets(ctx, cl, partitions, max(s.left[0].now.Add(-s.period).UnixMilli(), 0))
	s.drop(func(u *Unused) bool {
		failure := cmp.Or(err, found.Err(u.Topic.Topic))
		for _, tp := range found.Partitions(u.Topic.Topic) {
			if newer[tp].Offset >= 0 {
				return true
			}
			failure = cmp.Or(failure, newer[tp].Err)
		}
		if failure != nil {
			s.giveUp(u, "their newest records cannot be read", 0, fmt.Errorf("topic %s: %w", u.Topic.Topic, failure))
		}
		return failure != nil
	})
}
