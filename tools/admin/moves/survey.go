package moves

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
)

// Survey is all that a command knows of a cluster when it plans.
type Survey struct {
	*State
	Registry
	Disks    map[int32]balance.LogDirs
	running  []Running // describes State.Moving
	disksErr error     // of the live brokers that are not in Disks
	earlier  *Survey   // the look before this one, if that was not consistent
}

// Survey reads the cluster. It retries errors of the controller for the time `limit`.
func (s *Session) Survey(ctx context.Context, limit time.Duration) (v *Survey, err error) {
	for end := time.Now().Add(BriefRetry); ; {
		if v != nil {
			v.earlier = nil
		}
		v = &Survey{earlier: v}
		if err := s.Retry(ctx, limit, func() (err error) {
			if v.State, err = ReadAll(ctx, s); err == nil {
				v.Registry, err = ReadRegistry(ctx, s)
			}
			if err == nil {
				v.running, err = s.Describe(ctx, v.Moving)
			}
			return err
		}); err != nil {
			return nil, err
		}
		v.Disks, v.disksErr = s.ReadDisks(ctx, v.Live, nil)
		if v.disksErr == nil && v.isConsistent() || IsPermanent(v.disksErr) || time.Now().After(end) {
			return v, context.Cause(ctx)
		}
		if err := admin.Pause(ctx, BriefRetry/10); err != nil {
			return nil, err
		}
	}
}

// isConsistent reports whether the disks have the partitions of the metadata, and no others. This is not so while a topic is created or deleted.
// A replica that is not in sync needs a second look, because the broker may still show a move that the controller has ended.
func (v *Survey) isConsistent() bool {
	for k, p := range v.Partitions {
		if _, known := sizeOf(k, p, v.Disks); !known && p.Leader >= 0 {
			return false
		}
		if _, moving := v.Moving[k]; !moving && len(p.InSync) < len(p.Replicas) && (v.earlier == nil || !slices.Equal(v.earlier.Partitions[k].Replicas, p.Replicas)) {
			return false
		}
	}
	return !slices.ContainsFunc(v.Live, func(id int32) bool { return len(v.hiddenOn(id)) > 0 })
}

// hiddenOn returns the logs of a broker that Metadata does not show. It omits the topics that the user may not describe.
func (v *Survey) hiddenOn(broker int32) (hidden []Key) {
	for k := range v.Disks[broker].Logs {
		if _, shown := v.Partitions[Key(k)]; !shown && v.Failed[k.Topic] == nil {
			hidden = append(hidden, Key(k))
		}
	}
	return hidden
}

// hiddenErr returns an error if one of the brokers had the same hidden logs in two looks, so that their topics are not just new.
func (v *Survey) hiddenErr(brokers []int32) error {
	if v.earlier == nil {
		return nil
	}
	for _, id := range brokers {
		hidden := slices.DeleteFunc(v.hiddenOn(id), func(k Key) bool {
			_, shown := v.earlier.Partitions[k]
			return shown || v.earlier.Disks[id].Logs[balance.Key(k)].Dir == ""
		})
		if len(hidden) > 0 {
			return hiddenError(id, hidden)
		}
	}
	return nil
}

func hiddenError(broker int32, hidden []Key) error {
	return fmt.Errorf("broker %d has %s of topics that the cluster does not list, such as %v: use a user who may describe all topics",
		broker, human.Count(len(hidden), "log", "logs"), slices.MinFunc(hidden, Key.Compare))
}

// Err returns the errors of topics and brokers.
func (v *Survey) Err() error {
	if v.disksErr == nil {
		return v.State.Err()
	}
	return errors.Join(v.State.Err(), fmt.Errorf("sizes cannot be read, so these brokers get no replicas:\n%w", v.disksErr))
}

// Cluster returns the input of the planner, in which the brokers `drain` give up their replicas. The planner leaves
// partitions of unknown size alone.
func (v *Survey) Cluster(drain []int32) (c balance.Cluster) {
	brokers := maps.Clone(v.Racks)
	for _, k := range SortedKeys(v.Partitions) {
		p := v.Partitions[k]
		size, known := sizeOf(k, p, v.Disks)
		out := balance.Partition{Topic: k.Topic, Index: k.Partition, Replicas: p.Replicas, Leader: p.Leader, Size: size, InSync: p.InSync, Moving: !known && p.Leader >= 0}
		if r, moving := v.Moving[k]; moving {
			out.Replicas, out.Moving = r.Move(k).To, true
		}
		c.Partitions = append(c.Partitions, out)
		for _, id := range p.Replicas {
			brokers[id] = v.Racks[id]
		}
	}
	for _, id := range slices.Sorted(maps.Keys(brokers)) {
		b := balance.Broker{ID: id, Rack: brokers[id], State: v.stateOf(id, slices.Contains(drain, id)), LogDirs: v.Disks[id]}
		space := v.Disks[id].Space()
		b.Capacity, b.Free = space.Capacity, space.Free
		c.Brokers = append(c.Brokers, b)
	}
	return c
}

func (v *Survey) stateOf(id int32, drained bool) balance.State {
	_, registered := v.Racks[id]
	disks, answered := v.Disks[id]
	switch {
	case !v.IsLive(id) && (drained || !registered && v.Complete):
		return balance.Dead
	case drained || disks.AllCordoned():
		return balance.Draining
	case !answered:
		return balance.Away
	}
	return balance.Serving
}
