package moves

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
)

// Remaining is what the commands' jobs have left to do, besides the running moves. It is derived from the cluster, so it
// is the same for all administrators, and outlasts a command that was killed.
type Remaining struct {
	Moves int   // that are planned, but have not begun
	Bytes int64 // that these moves copy; -1 = not known
	// IsLowerBound is set if more moves may be planned than the cluster shows.
	IsLowerBound bool
	Drains       []Drain // sorted by broker
}

// Drain is a cordoned broker that still has replicas.
type Drain struct {
	Broker   int32
	Replicas int
	IsMoving bool // a running move takes a replica off the broker
}

// ReadRemaining returns what it can read, also with an error. `running` comes from ReadMoving. Unless isThrottled is
// set, a cluster without moves and cordons is idle, and its topics are not read.
func (s *Session) ReadRemaining(ctx context.Context, running *State, isThrottled bool) (Remaining, error) {
	unknown := Remaining{Bytes: -1, IsLowerBound: true}
	dirs, dirsErr := s.ReadDisks(ctx, running.Live, []Key{{}}) // no topic has this name, so only the directories are listed
	cordoned := slices.DeleteFunc(slices.Clone(running.Live), func(id int32) bool { return !dirs[id].AllCordoned() })
	if len(running.Moving)+len(cordoned) == 0 && !isThrottled {
		return Remaining{}, dirsErr
	}
	state, err := ReadTopics(ctx, s, nil)
	if err != nil {
		return unknown, err
	}
	state.Moving = running.Moving
	var lists map[string]Settings
	if isThrottled || len(running.Moving) == 0 { // a job without a throttle lists no moves
		if lists, err = s.readThrottleLists(ctx, TopicsOf(SortedKeys(state.Partitions))); err != nil {
			return unknown, err
		}
	}
	out, copies := state.remaining(lists, cordoned)
	if len(copies) == 0 {
		return out, dirsErr
	}
	disks, disksErr := s.ReadDisks(ctx, state.Live, SortedKeys(copies))
	for k, n := range copies {
		size, known := sizeOf(k, state.Partitions[k], disks)
		out.Bytes += size * int64(n)
		out.IsLowerBound = out.IsLowerBound || !known
	}
	return out, cmp.Or(disksErr, dirsErr)
}

// readThrottleLists returns nil unless the user may read all topics' settings. The audit log would record each denial.
func (s *Session) readThrottleLists(ctx context.Context, names []string) (map[string]Settings, error) {
	topics, err := admin.DescribeTopicsWithOperations(ctx, s, nil)
	if err != nil || slices.ContainsFunc(names, func(name string) bool { return !topics.May(kmsg.ACLOperationDescribeConfigs, name) }) {
		return nil, err
	}
	return readConfigs(ctx, s, kmsg.ConfigResourceTypeTopic, names, FollowerReplicas)
}

// remaining returns all but the bytes, and the number of new replicas for each partition that waits. `lists` has the
// throttled replicas by topic, and is nil if they are not known.
//
// A job throttles its next moves in advance, so the lists name them. Only a long plan does not fit into the lists.
// The replicas of the drained brokers then stand for the rest.
func (s *State) remaining(lists map[string]Settings, cordoned []int32) (out Remaining, copies map[Key]int) {
	copies = map[Key]int{}
	listed := 0
	for topic, list := range lists {
		for partition, receivers := range owner.Brokers(list[FollowerReplicas]) {
			listed++
			if p, exists := s.Partitions[Key{topic, partition}]; exists {
				copies[Key{topic, partition}] = len(Without(receivers, p.Replicas))
			}
		}
	}
	out.Drains = s.drains(cordoned)
	out.IsLowerBound = lists == nil || listed > throttleAhead
	if out.IsLowerBound {
		var drained []int32
		for _, d := range out.Drains {
			if d.IsMoving {
				drained = append(drained, d.Broker)
			}
		}
		for k, p := range s.Partitions {
			copies[k] = max(copies[k], len(p.Replicas)-len(Without(p.Replicas, drained)))
		}
	}
	maps.DeleteFunc(copies, func(k Key, n int) bool { return n == 0 || s.Moving[k].Replicas != nil })
	out.Moves = len(copies)
	return out, copies
}

// drains returns the cordoned brokers that have replicas.
func (s *State) drains(cordoned []int32) (out []Drain) {
	for _, id := range cordoned {
		d := Drain{Broker: id}
		for k, p := range s.Partitions {
			if slices.Contains(p.Replicas, id) {
				d.Replicas++
				d.IsMoving = d.IsMoving || slices.Contains(s.Moving[k].Removing, id)
			}
		}
		if d.Replicas > 0 {
			out = append(out, d)
		}
	}
	return out
}
