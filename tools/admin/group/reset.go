package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// ErrNotCommitted is the error of a partition whose offset cannot be shifted.
var ErrNotCommitted = errors.New("the group has no committed offset to shift")

// ActiveError means that a group cannot be changed, because it has members.
type ActiveError struct{ State string }

func (e *ActiveError) Error() string {
	return "it has members; stop them first ('gregor group describe' shows them)"
}

// Target says which offsets of a group are reset, and to what. Of Offsets, Shift, Current and To, the first that is
// set applies.
type Target struct {
	// Topics are the partitions to reset. A topic without partitions stands for all of its partitions. No topics
	// stand for all partitions with a committed offset.
	Topics  kadm.TopicsSet
	Offsets map[ids.TopicPartition]int64 // the offset of each partition; replaces Topics unless it is nil
	Shift   *int64                       // added to the committed offset
	Current bool                         // the committed offset, or the end if there is none
	To      admin.Position
	// OnlySources limits a reset of a streams group without Topics to its source topics. The records of its repartition
	// topics would otherwise be processed twice.
	OnlySources bool
	// WholeTopics lets no Topics stand for all partitions of the topics with a committed offset, unless Shift is set.
	// A partition without an offset would otherwise begin at auto.offset.reset instead of the position.
	WholeTopics bool
}

// Reset is a plan for new offsets, and the result of gregor group reset. Its JSON names must not change, because
// scripts use them.
type Reset struct {
	Group      string      `json:"group"`
	Executed   bool        `json:"executed"`
	Partitions []NewOffset `json:"partitions"` // sorted
	// InternalTopics are the topics that --delete-internal-topics has deleted, or would delete.
	InternalTopics []string         `json:"internalTopics,omitempty"`
	Consequences   consequence.List `json:"consequences,omitempty"`
	Streams        *StreamsGroup    `json:"-"` // nil unless it is a streams group
}

// NewOffset is the new offset of a group in a partition. Unknown offsets are -1.
type NewOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"` // -1 if the error concerns the whole topic
	Previous  int64  `json:"previous"`
	Offset    int64  `json:"offset"` // Requested, or the start or end of the log if that is outside; -1 after an error
	End       int64  `json:"end"`
	Error     string `json:"error,omitempty"` // the text of Err
	Requested int64  `json:"-"`
	Err       error  `json:"-"`
	Effect

	logStart    int64
	leaderEpoch int32 // of the log to which Offset refers
}

func (n *NewOffset) fail(err error) {
	n.Offset, n.Effect, n.Err, n.Error = -1, Effect{}, err, err.Error()
}

// PlanReset returns the new offsets of a group, and changes nothing. The group need not exist. The error concerns
// the whole group, and is an *ActiveError if it has members. Reset.Err returns the errors of partitions.
func PlanReset(ctx context.Context, cl *kgo.Client, name string, t Target) (*Reset, error) {
	plan := &Reset{Group: name, Partitions: []NewOffset{}}
	switch r, _, err := describeMembers(ctx, cl, name); {
	case errors.Is(err, kerr.GroupIDNotFound):
	case err != nil:
		return nil, err
	case len(r.Members) > 0:
		return nil, &ActiveError{r.State}
	default:
		plan.Streams = r.described
	}
	committed := fetchCommitted(ctx, cl, name)[name]
	if committed.err != nil && !errors.Is(committed.err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("committed offsets: %w", committed.err)
	}
	if t.OnlySources && plan.Streams != nil && t.Offsets == nil && len(t.Topics) == 0 {
		sources := plan.Streams.SourceTopics()
		maps.DeleteFunc(committed.offsets, func(tp ids.TopicPartition, _ admin.Offset) bool { return !sources[tp.Topic] })
		if t.Shift == nil { // also the partitions without a committed offset, which only a shift cannot move
			t.Topics = kadm.TopicsSet{}
			for topic := range sources {
				t.Topics.Add(topic)
			}
		}
	}
	if t.WholeTopics && t.Offsets == nil && len(t.Topics) == 0 && t.Shift == nil {
		t.Topics = kadm.TopicsSet{}
		for tp := range committed.offsets {
			t.Topics.Add(tp.Topic)
		}
	}
	offsets, err := t.NewOffsets(ctx, cl, committed.offsets)
	if err != nil {
		return nil, err
	}
	plan.Partitions = append(plan.Partitions, offsets...)
	return plan, nil
}

// NewOffsets returns the new offsets of a group with the given current offsets, in the order of the partitions.
func (t *Target) NewOffsets(ctx context.Context, cl *kgo.Client,
	current map[ids.TopicPartition]admin.Offset) (offsets []NewOffset, _ error) {
	topics, partitions, err := t.Partitions(ctx, cl, current)
	if err != nil {
		return nil, err
	}
	logs := t.To.Resolve(ctx, cl, topics, partitions)
	for _, tp := range partitions {
		previous, ok := current[tp]
		if !ok {
			previous.Offset = -1
		}
		n := t.newOffset(tp, previous, logs[tp])
		n.leaderEpoch = topics.LeaderEpoch(tp)
		offsets = append(offsets, n)
	}
	return offsets, nil
}

// Partitions returns the partitions to reset in order, and their topics. A topic with an error has the partition -1.
func (t *Target) Partitions(ctx context.Context, cl *kgo.Client, committed map[ids.TopicPartition]admin.Offset) (admin.Topics, []ids.TopicPartition, error) {
	if t.Offsets != nil || len(t.Topics) == 0 {
		list := slices.SortedFunc(maps.Keys(committed), ids.TopicPartition.Compare)
		if t.Offsets != nil {
			list = slices.SortedFunc(maps.Keys(t.Offsets), ids.TopicPartition.Compare)
		}
		topics, err := admin.DescribeTopicsOf(ctx, cl, list)
		return topics, list, err
	}
	topics, err := admin.DescribeTopics(ctx, cl, t.Topics.Topics())
	var list []ids.TopicPartition
	for name, named := range t.Topics {
		for p := range named {
			list = append(list, ids.TopicPartition{Topic: name, Partition: p})
		}
		if len(named) == 0 && topics.Err(name) != nil {
			list = append(list, ids.TopicPartition{Topic: name, Partition: -1})
		} else if len(named) == 0 {
			list = append(list, topics.Partitions(name)...)
		}
	}
	slices.SortFunc(list, ids.TopicPartition.Compare)
	return topics, list, err
}

func (t *Target) newOffset(tp ids.TopicPartition, previous admin.Offset, log admin.Range) NewOffset {
	n := NewOffset{Topic: tp.Topic, Partition: tp.Partition, Previous: previous.Offset, End: log.End, Requested: log.At, logStart: log.Start}
	err := cmp.Or(log.Err, previous.Err)
	switch {
	case t.Offsets != nil:
		n.Requested = t.Offsets[tp]
	case t.Shift != nil && previous.Offset < 0:
		err = cmp.Or(err, ErrNotCommitted)
	case t.Shift != nil:
		n.Requested = previous.Offset + min(*t.Shift, 1<<62) // the limit prevents an overflow
	case t.Current && previous.Offset >= 0:
		n.Requested = previous.Offset
	}
	n.Offset = min(max(n.Requested, log.Start), log.End)
	n.Effect = effectOf(n.Previous, n.Offset, log)
	if err != nil {
		n.fail(err)
	}
	return n
}

// Commit commits the offsets of the partitions without an error, and adds the errors of the commit to the partitions.
func (r *Reset) Commit(ctx context.Context, cl *kgo.Client) {
	wanted := kadm.Offsets{}
	for _, n := range r.Partitions {
		if n.Err == nil {
			wanted.AddOffset(n.Topic, n.Partition, n.Offset, n.leaderEpoch)
		}
	}
	if r.Executed = true; len(wanted) == 0 {
		return
	}
	results, failed := kadm.NewClient(cl).CommitOffsets(ctx, r.Group, wanted)
	for i := range r.Partitions {
		n := &r.Partitions[i]
		switch result, ok := results.Lookup(n.Topic, n.Partition); {
		case n.Err != nil:
		case failed != nil || !ok:
			n.fail(cmp.Or(failed, admin.ErrNoAnswer))
		case errors.Is(result.Err, kerr.UnknownMemberID):
			n.fail(fmt.Errorf("a member has joined the group; stop it first: %w", result.Err))
		case result.Err != nil:
			n.fail(result.Err)
		}
	}
}

// Err returns the errors of the partitions, one per line.
func (r *Reset) Err() error {
	var all []error
	for _, n := range r.Partitions {
		if n.Partition < 0 && n.Err != nil {
			all = append(all, fmt.Errorf("topic %s: %w", human.Text(n.Topic), n.Err))
		} else {
			all = append(all, admin.PartitionError(ids.TopicPartition{Topic: n.Topic, Partition: n.Partition}, n.Err))
		}
	}
	return errors.Join(all...)
}

// ResetOptions say what Run does besides the plan.
type ResetOptions struct {
	Execute              bool // commit the offsets
	DeleteInternalTopics bool // also delete the internal topics of a streams group
}

// Run plans the reset of a group. Unlike PlanReset, it refuses offsets after the end of a log.
func (f *ResetOptions) Run(ctx context.Context, cl *kgo.Client, name string, t Target) ([]*Reset, error) {
	plan, err := PlanReset(ctx, cl, name, t)
	if err != nil {
		return nil, failed(name, err)
	}
	if f.DeleteInternalTopics && plan.Streams == nil {
		return nil, failed(name, errNotStreams)
	}
	if len(plan.Partitions) == 0 && !f.DeleteInternalTopics {
		return nil, failed(name, errors.New("it has no committed offsets in topics that the user may describe; check the name with 'gregor group list', or name the topics"))
	}
	for i := range plan.Partitions {
		if n := &plan.Partitions[i]; n.Err == nil && (t.To.Offset != nil || t.Offsets != nil) && n.Requested > n.End {
			n.fail(fmt.Errorf("the log ends at offset %d; name an offset up to that", n.End))
		}
	}
	if !f.Execute {
		plan.checkRights(ctx, cl)
	}
	defer plan.addConsequences(t.To) // of the partitions that have not failed
	if f.DeleteInternalTopics {
		return f.runWithTopics(ctx, cl, plan)
	}
	if f.Execute {
		plan.Commit(ctx, cl)
	}
	return []*Reset{plan}, plan.Err()
}

// checkRights fails the partitions whose commit the user lacks a permission for.
func (r *Reset) checkRights(ctx context.Context, cl *kgo.Client) {
	var names []string
	for _, n := range r.Partitions {
		names = append(names, n.Topic)
	}
	topics, _ := admin.DescribeTopicsWithOperations(ctx, cl, append([]string{}, slices.Compact(names)...))
	ofGroup := admin.CheckGroupRights(ctx, cl, r.Group, kmsg.ACLOperationRead)
	for i := range r.Partitions {
		switch n := &r.Partitions[i]; {
		case n.Err != nil:
		case ofGroup != nil:
			n.fail(ofGroup)
		case !topics.MayRead(n.Topic):
			n.fail(kerr.TopicAuthorizationFailed)
		}
	}
}

// runWithTopics also deletes the internal topics. The commit comes first, because it fails if a member has joined.
func (f *ResetOptions) runWithTopics(ctx context.Context, cl *kgo.Client, plan *Reset) ([]*Reset, error) {
	listed, err := List(ctx, cl)
	if err != nil {
		return nil, err
	}
	own, doubtful := plan.Streams.InternalTopics(NamesOf(listed))
	if f.Execute {
		plan.Commit(ctx, cl)
	}
	if err := plan.Err(); err != nil {
		return []*Reset{plan}, errors.Join(err, failed(plan.Group, errors.New("its internal topics are kept, because not all partitions can be reset")))
	}
	if plan.InternalTopics = own; f.Execute {
		plan.InternalTopics, err = DeleteTopics(ctx, cl, own)
	}
	return []*Reset{plan}, errors.Join(err, keptError(plan.Group, doubtful))
}
