package share

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

var errNoFailures = errors.New("a broker runs Apache Kafka or an earlier release of gregor, which cannot redrive; " +
	"finish the upgrade or the migration first")

// target is a partition that a queue reads.
type target struct {
	topicPartition
	id     ids.TopicID
	failed failures.State
	err    error // why `failed` is not known
	progress
}

// hasLost reports whether the log has deleted the job of a letter after its redrive.
func (t *target) hasLost(l *letter) bool {
	_, isDeleted := t.failed.Deleted.Find(ids.Offset(l.offset))
	return isDeleted
}

// isCopyOf reports whether the target's topic has been restored or mirrored from a topic.
func (t *target) isCopyOf(id ids.TopicID) bool { return slices.Contains(t.failed.FormerIDs, id) }

// Targets finds the partitions to which the dead letters of a queue belong. Only these get jobs, because a client that can
// write a letter must not be able to write to any topic with the operator's permissions.
type Targets struct {
	cl          *kgo.Client
	group       string
	all         []*target
	byName      map[topicPartition]*target
	names       map[ids.TopicID]string
	formerNames map[ids.TopicID]string // the present names, by the ids from before a restore or a failover
	exists      map[ids.TopicID]bool   // of the other ids that letters have named
	renames     []topic.Renamed        // nil until a letter needs them
}

// AskTargets reads the state of a queue, with one request.
func AskTargets(ctx context.Context, cl *kgo.Client, group string) (*Targets, error) {
	req := offsetsRequest(group)
	failures.Tag.Ask(&req.Groups[0].UnknownTags)
	offsets := sendToCoordinators(ctx, cl, req)[group]
	out := &Targets{cl: cl, group: group, byName: map[topicPartition]*target{}, names: map[ids.TopicID]string{},
		formerNames: map[ids.TopicID]string{}, exists: map[ids.TopicID]bool{}}
	for _, described := range offsets.Topics {
		out.names[described.TopicID] = described.Topic
		for _, p := range described.Partitions {
			t := &target{topicPartition: topicPartition{described.Topic, p.Partition}, id: described.TopicID}
			var isKnown bool
			if t.failed, isKnown = failures.Tag.Get(&p.UnknownTags); !isKnown {
				if t.err = admin.NewError(p.ErrorCode, p.ErrorMessage); t.err == nil {
					t.err = logread.Permanent(errNoFailures)
				}
			}
			for _, former := range t.failed.FormerIDs {
				out.formerNames[former] = t.topic
			}
			out.all, out.byName[t.topicPartition] = append(out.all, t), t
		}
	}
	slices.SortFunc(out.all, func(a, b *target) int { return a.compare(b.topicPartition) })
	return out, offsets.Err
}

// IsSent reports whether a record of the topic with an id is a dead letter of the queue that a redrive has taken.
func (ts *Targets) IsSent(ctx context.Context, record *kgo.Record, in ids.TopicID) bool {
	l, isLetter := parseLetter(record, ts.group)
	if !isLetter {
		return false
	}
	t, _ := ts.find(ctx, &l, in)
	return t != nil && t.failed.IsMarked(l.identity) && !t.hasLost(&l)
}

// find returns the target of a letter in the topic with an id, or nil. It gives the letter its identity, and the present
// name of its job's topic.
func (ts *Targets) find(ctx context.Context, l *letter, in ids.TopicID) (*target, error) {
	t, err := ts.findOrigin(ctx, l)
	if t == nil {
		return nil, err
	}
	l.identity = failures.Letter{
		Series: l.series.Topic, Partition: l.stored.Partition, Offset: ids.Offset(l.stored.Offset), TimestampMs: l.stored.Timestamp.UnixMilli(),
	}
	if !l.series.Topic.IsZero() {
		return t, nil
	}
	// A letter without a series is marked under the id of its topic, which a restore or a failover may have replaced since.
	for _, sent := range t.failed.Sent {
		if l.identity.Series = sent.Series; sent.Series == in || !t.failed.IsMarked(l.identity) {
			continue
		}
		if exists, err := ts.hasTopic(ctx, sent.Series); !exists {
			return t, err
		}
	}
	l.identity.Series = in
	return t, nil
}

// findOrigin uses the name in a letter only if nothing is known about its id.
func (ts *Targets) findOrigin(ctx context.Context, l *letter) (*target, error) {
	if name := cmp.Or(ts.names[l.topicID], ts.formerNames[l.topicID]); name != "" {
		l.origin.topic = name
		return ts.byName[l.origin], nil
	}
	if exists, err := ts.hasTopic(ctx, l.topicID); exists || err != nil {
		return nil, err
	}
	if ts.renames == nil {
		ts.renames = topic.ListRenamed(ctx, ts.cl)
	}
	i := slices.IndexFunc(ts.renames, func(t topic.Renamed) bool { return t.Former == l.namedTopic && !t.At.Before(l.stored.Timestamp) })
	if i >= 0 {
		l.origin.topic = ts.renames[i].Name
	}
	return ts.byName[l.origin], nil
}

func (ts *Targets) hasTopic(ctx context.Context, id ids.TopicID) (bool, error) {
	if exists, isKnown := ts.exists[id]; isKnown || id.IsZero() {
		return exists, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{TopicID: id}}
	resp, err := req.RequestWith(ctx, ts.cl)
	if err != nil {
		return false, err
	}
	ts.exists[id] = len(resp.Topics) == 1 && resp.Topics[0].ErrorCode != kerr.UnknownTopicID.Code
	return ts.exists[id], nil
}
