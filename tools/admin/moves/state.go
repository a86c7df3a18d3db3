package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"maps"
	"slices"
)

// Key names a partition.
type Key struct {
	Topic     string
	Partition int32
}

func (k Key) String() string { return fmt.Sprintf("%s-%d", k.Topic, k.Partition) }

// Compare orders keys by topic and partition.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Topic, other.Topic), cmp.Compare(k.Partition, other.Partition))
}

// SortedKeys returns the keys of a map in order. The result is not nil.
func SortedKeys[T any](m map[Key]T) []Key {
	keys := slices.AppendSeq(make([]Key, 0, len(m)), maps.Keys(m))
	slices.SortFunc(keys, Key.Compare)
	return keys
}

// TopicsOf returns the topics of some partitions, sorted. The result is not nil.
func TopicsOf(keys []Key) []string {
	topics := make([]string, len(keys))
	for i, k := range keys {
		topics[i] = k.Topic
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Partition is a partition as Metadata describes it.
type Partition struct {
	TopicID          [16]byte
	Leader           int32 // -1 = none
	Replicas, InSync []int32
}

// needsElection reports whether the preferred leader could lead the partition, but does not.
func (p Partition) needsElection() bool {
	return len(p.Replicas) > 0 && p.Leader != p.Replicas[0] && slices.Contains(p.InSync, p.Replicas[0])
}

// State is the placement of partitions.
type State struct {
	Live       []int32 // the brokers that are not fenced, sorted
	Partitions map[Key]Partition
	Moving     map[Key]Reassignment
	// Failed has the topics that were not described, or only in part. Topics that do not exist are not among them.
	Failed map[string]error
}

// IsLive reports whether a broker is registered and not fenced.
func (s *State) IsLive(broker int32) bool {
	_, found := slices.BinarySearch(s.Live, broker)
	return found
}

// Err returns the errors of all topics.
func (s *State) Err() error {
	var errs []error
	for _, topic := range slices.Sorted(maps.Keys(s.Failed)) {
		errs = append(errs, fmt.Errorf("topic %s: %w", topic, s.Failed[topic]))
	}
	return errors.Join(errs...)
}

// ReadAll returns the state of all partitions. It lists the reassignments before and after it reads the replicas.
// Otherwise a partition whose move begins or ends in between would seem to have an additional replica.
func ReadAll(ctx context.Context, r kmsg.Requestor) (*State, error) {
	before, err := List(ctx, r, nil)
	if err != nil {
		return nil, err
	}
	s, err := ReadTopics(ctx, r, nil)
	if err != nil {
		return nil, err
	}
	after, err := List(ctx, r, nil)
	maps.Copy(before, after)
	s.Moving = before
	return s, err
}

// ReadMoving returns all reassignments, and the state of only their topics.
func ReadMoving(ctx context.Context, r kmsg.Requestor) (*State, error) {
	moving, err := List(ctx, r, nil)
	if err != nil {
		return nil, err
	}
	s, err := ReadTopics(ctx, r, TopicsOf(SortedKeys(moving)))
	if err != nil {
		return nil, err
	}
	s.Moving = moving
	return s, nil
}

// readSome returns the state of some partitions. An error of a topic is its error.
func readSome(ctx context.Context, r kmsg.Requestor, keys []Key) (*State, error) {
	moving, err := List(ctx, r, keys)
	if err != nil {
		return nil, err
	}
	s, err := ReadTopics(ctx, r, TopicsOf(keys))
	if err != nil {
		return nil, err
	}
	s.Moving = moving
	return s, s.Err()
}

// ReadTopics returns the state of topics without their reassignments; nil means all topics.
func ReadTopics(ctx context.Context, r kmsg.Requestor, topics []string) (*State, error) {
	resp, err := admin.Metadata(ctx, r, topics)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	s := &State{Live: admin.ClusterOf(resp).IDs(), Partitions: map[Key]Partition{}, Failed: map[string]error{}}
	for _, t := range resp.Topics {
		if t.Topic == nil || t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			continue
		}
		if t.ErrorCode != 0 {
			s.Failed[*t.Topic] = kerr.ErrorForCode(t.ErrorCode)
			continue
		}
		for _, p := range t.Partitions {
			switch p.ErrorCode {
			case 0, kerr.LeaderNotAvailable.Code, kerr.ListenerNotFound.Code: // the replicas are valid with these errors
				s.Partitions[Key{*t.Topic, p.Partition}] = Partition{t.TopicID, p.Leader, p.Replicas, p.ISR}
			default:
				s.Failed[*t.Topic] = fmt.Errorf("partition %d: %w", p.Partition, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return s, nil
}

// WhyMissing returns the error for a topic that the list of all topics does not have. That list omits the topics that the
// user may not describe.
func WhyMissing(ctx context.Context, r kmsg.Requestor, topic string) error {
	s, err := ReadTopics(ctx, r, []string{topic})
	if err != nil {
		return err
	}
	return cmp.Or(s.Failed[topic], fmt.Errorf("%w ('gregor topic list' shows the topics)", kerr.UnknownTopicOrPartition))
}

// Registry has the brokers that are registered.
type Registry struct {
	Racks map[int32]string // "" = none
	// Complete is false for Kafka before 4.0, which does not list fenced brokers.
	Complete bool
}

// ReadRegistry returns the registered brokers.
func ReadRegistry(ctx context.Context, r kmsg.Requestor) (Registry, error) {
	resp, err := admin.DescribeCluster(ctx, r, admin.AllBrokers)
	if err != nil {
		return Registry{}, fmt.Errorf("list the brokers: %w", err)
	}
	out := Registry{Racks: map[int32]string{}, Complete: resp.Version >= 2}
	for _, b := range resp.Brokers {
		if out.Racks[b.NodeID] = ""; b.Rack != nil {
			out.Racks[b.NodeID] = *b.Rack
		}
	}
	return out, nil
}

// RackNames returns the racks of the brokers, sorted.
func (r Registry) RackNames() []string {
	names := slices.Compact(slices.Sorted(maps.Values(r.Racks)))
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// InRack returns the brokers of a rack, sorted.
func (r Registry) InRack(rack string) (brokers []int32) {
	for id, own := range r.Racks {
		if own == rack {
			brokers = append(brokers, id)
		}
	}
	slices.Sort(brokers)
	return brokers
}

// UnknownRack returns the error for a rack without brokers.
func (r Registry) UnknownRack(rack string) error {
	if names := r.RackNames(); len(names) > 0 {
		return fmt.Errorf("no broker is in rack %q: the racks are %s", rack, human.Text(human.Some(names)))
	}
	return fmt.Errorf("no broker is in rack %q: set broker.rack on the brokers", rack)
}

// Without returns the brokers of a list that are not in another list.
func Without(brokers, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(brokers), func(id int32) bool { return slices.Contains(others, id) })
}
