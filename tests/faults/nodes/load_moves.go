package nodes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startMoves reassigns partitions of all streams, moves replicas between log directories, and elects preferred leaders.
func startMoves(r *run) (func() error, error) {
	streams, rnd := slices.Clone(r.streams), random(r.seed, "moves")
	if len(streams) == 0 {
		return nil, errors.New("it needs a workload with a topic before it")
	}
	accepted := r.watch(&progress{name: "the reassignments", controller: true})
	r.write(func(ctx context.Context) {
		r.every(ctx, r.timeout/2, func(ctx context.Context) {
			s, begun := streams[rnd.IntN(len(streams))], r.now()
			if s.reassign(ctx, rnd) == nil {
				accepted.mark(begun)
			}
			s.moveReplica(ctx, rnd)
		})
	})
	r.settle = append(r.settle, r.awaitReassignments)
	return nil, nil
}

func (r *run) awaitReassignments() error {
	return r.await("the end of the reassignments", func(ctx context.Context) (int, error) {
		resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, r.client)
		if err != nil {
			return 0, err
		} else if len(resp.Topics) > 0 {
			return len(resp.Topics), fmt.Errorf("these go on: %+v", resp.Topics)
		}
		return 0, kerr.ErrorForCode(resp.ErrorCode)
	})
}

// reassign gives a few partitions random brokers, and elects their preferred leaders.
func (s *stream) reassign(ctx context.Context, rnd *rand.Rand) error {
	var req kadm.AlterPartitionAssignmentsReq
	var set kadm.TopicsSet
	for range 1 + rnd.IntN(3) {
		var replicas []int32
		for _, i := range rnd.Perm(s.r.size[brokers])[:s.r.replicas()] {
			replicas = append(replicas, int32(i+1))
		}
		p := rnd.Int32N(int32(len(s.parts)))
		req.Assign(s.topic, p, replicas)
		set.Add(s.topic, p)
	}
	resp, err := s.r.admin.AlterPartitionAssignments(ctx, req)
	if err = errors.Join(err, resp.Error()); err == nil {
		_, err = s.r.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, set) // a partition whose new replica is not in sync yet refuses
	}
	return err
}

// moveReplica asks a broker to move a partition to one of its log directories. The broker may have no such replica.
func (s *stream) moveReplica(ctx context.Context, rnd *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, s.r.timeout)
	defer cancel()
	broker, dir := 1+rnd.Int32N(int32(s.r.size[brokers])), rnd.IntN(s.r.size[logDirs])
	set := kadm.TopicsSet{s.topic: {rnd.Int32N(int32(len(s.parts))): {}}}
	if dirs, err := s.r.admin.DescribeBrokerLogDirs(ctx, broker, set); err == nil && len(dirs) > 1 {
		_, _ = s.r.admin.AlterBrokerReplicaLogDirs(ctx, broker, kadm.AlterReplicaLogDirsReq{dirs.Sorted()[dir%len(dirs)].Dir: set})
	}
}
