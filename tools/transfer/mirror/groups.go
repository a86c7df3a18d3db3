package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// offset is the position of a group or a queue in a partition.
type offset struct {
	at       int64
	metadata string
	// isOwn means that a consumer has committed it. In a copy, only the offsets of a mirror have no leader epoch.
	isOwn bool
	// unfinished is the lag of a queue, or -1.
	unfinished int64
	// state has the finished jobs of a queue after `at`, if the brokers return them. It applies to the records before `end`.
	state string
	end   int64
}

type offsets map[ids.TopicPartition]offset

// split returns parts with at most perRequest topics.
func (all offsets) split() (parts []offsets) {
	partOf := map[string]int{}
	for tp, o := range all {
		i, isKnown := partOf[tp.Topic]
		if !isKnown {
			i = len(partOf) / perRequest
			partOf[tp.Topic] = i
		}
		if i == len(parts) {
			parts = append(parts, offsets{})
		}
		parts[i][tp] = o
	}
	return parts
}

// isSamePlace compares only the fields that a commit sets.
func isSamePlace(a, b offset) bool {
	return a.at == b.at && a.metadata == b.metadata && a.state == b.state
}

// reader is a group or a queue.
type reader struct {
	name    string
	isQueue bool
}

// groups maps each group to its offsets in the chosen topics. A group that cannot be read is missing.
type groups map[reader]offsets

func (g groups) sorted() []reader {
	return slices.SortedFunc(maps.Keys(g), func(a, b reader) int { return cmp.Compare(a.name, b.name) })
}

func (g groups) set(r reader, tp ids.TopicPartition, o offset) {
	if g[r] == nil {
		g[r] = offsets{}
	}
	g[r][tp] = o
}

var errHasMembers = errors.New("it has members")

// readAllGroups also returns which groups have members, as far as the brokers list that. With an error, it returns the groups that it could read.
func readAllGroups(ctx context.Context, cl *kgo.Client, chosen Selection) (_ groups, active map[reader]bool, _ error) {
	list, unlisted := group.List(ctx, cl)
	var readers []reader
	active = map[reader]bool{}
	for _, g := range list {
		r := reader{g.Group, g.IsShare()}
		if g.Group != ReportGroup {
			readers = append(readers, r)
		}
		if g.State != "" {
			active[r] = g.State != "Empty" && g.State != "Dead"
		}
	}
	found, err := readGroups(ctx, cl, readers, chosen)
	return found, active, cmp.Or(unlisted, err)
}

// readGroups sends one request to each coordinator. A group without offsets has no entry.
func readGroups(ctx context.Context, cl *kgo.Client, readers []reader, chosen Selection) (found groups, first error) {
	names := map[bool][]string{} // by isQueue
	for _, r := range readers {
		names[r.isQueue] = append(names[r.isQueue], r.name)
	}
	found, isChosen := groups{}, map[string]bool{}
	for _, isQueue := range []bool{false, true} {
		transfer.ReadGroups(ctx, cl, names[isQueue], isQueue, func(name string, list []transfer.PartitionOffset, err error) {
			all := make(offsets, len(list))
			for _, o := range list {
				if _, isKnown := isChosen[o.Topic]; !isKnown {
					isChosen[o.Topic] = chosen.Has(o.Topic)
				}
				if isChosen[o.Topic] && !isDeletedTopic(o.Err) {
					err = cmp.Or(err, o.Err)
				}
				if isChosen[o.Topic] && o.Offset.Offset >= 0 {
					tp := ids.TopicPartition{Topic: o.Topic, Partition: o.Partition}
					all[tp] = offset{at: o.Offset.Offset, metadata: o.Metadata, isOwn: !isQueue && o.Epoch >= 0, unfinished: o.Lag,
						state: string(o.State)}
				}
			}
			if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
				first = cmp.Or(first, fmt.Errorf("group %s: %w", name, err))
			} else if len(all) > 0 {
				found[reader{name, isQueue}] = all
			}
		})
	}
	return found, first
}

func isDeletedTopic(err error) bool {
	return errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition)
}

// commit sets offsets in closed topics. The coordinator refuses them if the gregor.mirror.source of their topic has changed.
// The error is errHasMembers for a group in use.
func commit(ctx context.Context, cl *kgo.Client, r reader, list offsets, topics map[string]*siteTopic) error {
	if len(list) == 0 {
		return nil
	}
	send := commitOffsets
	if r.isQueue {
		send = commitStarts
	}
	var err error
	for _, part := range list.split() {
		err = cmp.Or(err, send(ctx, cl, r.name, part, topics))
	}
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.NonEmptyGroup) {
		err = errHasMembers
	}
	if err != nil {
		return fmt.Errorf("the copy of group %s: %w", r.name, err)
	}
	return nil
}

func commitOffsets(ctx context.Context, cl *kgo.Client, name string, list offsets, topics map[string]*siteTopic) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = name
	for topic, numbers := range admin.ByTopic(slices.Collect(maps.Keys(list))) {
		t := kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: topics[topic].TopicID}
		isAboutMoved := name == ReportGroup && topics[topic].closedFor == ""
		if !isAboutMoved {
			extensions.MirrorTag.Set(&t.UnknownTags, topics[topic].closedFor)
		}
		for _, number := range numbers {
			o, p := list[ids.TopicPartition{Topic: topic, Partition: number}], kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset, p.Metadata = number, o.at, &o.metadata
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return err
}

func commitStarts(ctx context.Context, cl *kgo.Client, name string, list offsets, topics map[string]*siteTopic) error {
	var starts []share.Start
	for tp, o := range list {
		copied := extensions.CopiedState{End: ids.Offset(o.end), State: []byte(o.state)}
		starts = append(starts, share.Start{Topic: tp.Topic, Partition: tp.Partition, Start: o.at, Copied: copied})
	}
	requests := share.CopyRequests(name, starts)
	for _, req := range requests {
		for i := range req.Topics {
			extensions.MirrorTag.Set(&req.Topics[i].UnknownTags, topics[req.Topics[i].Topic].closedFor)
		}
	}
	results, err := share.SendStarts(ctx, cl, requests...)
	for tp := range list {
		err = cmp.Or(err, admin.ResultOf(results, tp))
	}
	return err
}
