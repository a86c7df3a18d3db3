package share

import (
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

// isSent reports whether the queue has got the job of a letter again.
func (t *target) isSent(l *letter) bool { return t.failed.IsMarked(l.identity()) && !t.hasLost(l) }

// hasLost reports whether the log has deleted the job of a letter after its redrive.
func (t *target) hasLost(l *letter) bool {
	_, isDeleted := t.failed.Deleted.Find(ids.Offset(l.offset))
	return isDeleted
}

// Targets finds the partitions to which the dead letters of a queue belong. Only these get jobs, because a client that can
// write a letter must not be able to write to any topic with the operator's permissions.
type Targets struct {
	cl      *kgo.Client
	group   string
	all     []*target
	byName  map[topicPartition]*target
	names   map[ids.TopicID]string
	exists  map[ids.TopicID]bool // of the other ids that letters have named
	renames []topic.Renamed      // nil until a letter needs them
}

// AskTargets reads the state of a queue, with one request.
func AskTargets(ctx context.Context, cl *kgo.Client, group string) (*Targets, error) {
	req := offsetsRequest(group)
	failures.Tag.Ask(&req.Groups[0].UnknownTags)
	offsets := sendToCoordinators(ctx, cl, req)[group]
	out := &Targets{cl: cl, group: group, byName: map[topicPartition]*target{}, names: map[ids.TopicID]string{}, exists: map[ids.TopicID]bool{}}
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
			out.all, out.byName[t.topicPartition] = append(out.all, t), t
		}
	}
	slices.SortFunc(out.all, func(a, b *target) int { return a.compare(b.topicPartition) })
	return out, offsets.Err
}

// IsSent reports whether a record is a dead letter of the queue that a redrive has taken.
func (ts *Targets) IsSent(ctx context.Context, record *kgo.Record) bool {
	l, isLetter := parseLetter(record, ts.group)
	if !isLetter {
		return false
	}
	t, _ := ts.find(ctx, &l)
	return t != nil && t.isSent(&l)
}

// find returns the target of a letter, or nil. It gives the letter the present name of its topic.
//
// A name counts only if the letter's topic no longer exists, as after a restore.
func (ts *Targets) find(ctx context.Context, l *letter) (*target, error) {
	if name, isRead := ts.names[l.topicID]; isRead {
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
