package balancer

import (
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// logDirs are the answers of the running brokers.
type logDirs map[int32]balance.LogDirs

// plan makes the next plan, and returns the moves between disks that start now. While somebody else moves replicas, it only replaces those of dead brokers.
func (c *core) plan(img *image.Image, dirs logDirs, s settings, now int64) []balance.DiskMove {
	cluster := c.cluster(img, dirs)
	c.full, c.unread, c.planDue = map[ids.NodeID]bool{}, "", now+s.interval
	for _, b := range cluster.Brokers {
		c.full[ids.NodeID(b.ID)] = b.LogDirs.HasFullDisk()
	}
	if c.lackingReplica() != "" {
		return nil
	}
	moving := 0
	for _, p := range cluster.Partitions {
		if p.Moving {
			moving++
		}
	}
	alone := moving <= c.running
	for i := range cluster.Brokers {
		if b := &cluster.Brokers[i]; !alone && b.State == balance.Draining {
			b.State = balance.Away
		}
	}
	plan := balance.Make(cluster, balance.Goals{Even: alone})
	c.waiting, c.obstacles, c.plannedAt = plan.Moves, len(plan.Obstacles), now
	if len(plan.Moves) > 0 {
		var bytes int64
		for _, m := range plan.Moves {
			bytes += m.Bytes
		}
		c.log.Info("Planned moves", zap.Int("count", len(plan.Moves)), zap.Int64("bytes", bytes), zap.String("first_reason", plan.Moves[0].Reason))
	}
	advice := plan.Warnings
	if len(plan.Obstacles) > 0 {
		o := plan.Obstacles[0]
		advice = append(advice, fmt.Sprintf("%s-%d cannot move: %s", o.Topic, o.Partition, o.Reason))
	}
	for _, line := range advice {
		if !slices.Contains(c.advice, line) {
			c.log.Warn("Balancing is not complete: "+line, zap.Int("partitions_that_cannot_move", len(plan.Obstacles)))
		}
	}
	c.advice = advice
	return c.startDiskMoves(plan.DiskMoves, dirs, now)
}

// failedToPlan postpones the plan, because nothing is guessed.
func (c *core) failedToPlan(err error, s settings, now int64) {
	if c.unread == "" {
		c.log.Warn("Balancing pauses, because the sizes of the logs cannot be read", zap.Error(err))
	}
	c.unread, c.planDue = err.Error(), now+s.interval
}

func (c *core) cluster(img *image.Image, dirs logDirs) (cluster balance.Cluster) {
	for _, id := range slices.Sorted(maps.Keys(c.states)) {
		b := balance.Broker{ID: int32(id), State: c.states[id], LogDirs: dirs[int32(id)]}
		if registered := img.Cluster.Broker(id); registered != nil && registered.Rack != nil {
			b.Rack = *registered.Rack
		}
		space := dirs[int32(id)].Space()
		b.Capacity, b.Free = space.Capacity, space.Free
		cluster.Brokers = append(cluster.Brokers, b)
	}
	cluster.Partitions = make([]balance.Partition, 0, img.Topics.PartitionCount())
	img.Topics.Each(func(t *image.Topic) bool {
		for i, p := range t.Partitions {
			tp := ids.TopicPartition{Topic: t.Name, Partition: int32(i)}
			out := balance.Partition{Topic: t.Name, Index: tp.Partition, Replicas: decide.RunningMove(tp, p).To, Leader: int32(p.Leader),
				Moving: p.Reassigning()}
			for _, id := range p.ISR {
				out.InSync = append(out.InSync, int32(id))
			}
			out.Size, _ = balance.SizeOf(balance.Key(tp), out.Leader, out.InSync, dirs) // a partition without a log is new, or has no leader
			cluster.Partitions = append(cluster.Partitions, out)
		}
		return true
	})
	return cluster
}
