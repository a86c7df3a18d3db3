package moves

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// ReadDisks asks brokers for some partitions; nil means all. It returns the answers that it gets, and the errors of the
// other brokers.
func (s *Session) ReadDisks(ctx context.Context, brokers []int32, keys []Key) (map[int32]balance.LogDirs, error) {
	var partitions []ids.TopicPartition
	for _, k := range keys {
		partitions = append(partitions, ids.TopicPartition(k))
	}
	return EachBroker(s, brokers, func(_ int32, broker kmsg.Requestor) (balance.LogDirs, error) {
		resp, err := admin.DescribeLogDirs(ctx, broker, partitions, extensions.VolumeTag.Ask)
		if err != nil {
			return balance.LogDirs{}, err
		}
		return balance.ReadLogDirs(resp)
	})
}

func sizeOf(k Key, p Partition, disks map[int32]balance.LogDirs) (size int64, known bool) {
	return balance.SizeOf(balance.Key(k), p.Leader, p.InSync, disks)
}

// Progress is how far a move is, in bytes for all its new replicas together.
type Progress struct{ Copied, Total int64 }

// ReadProgress returns the progress of those reassignments of a state whose sizes it can read, and the errors of brokers.
func (s *Session) ReadProgress(ctx context.Context, state *State) (map[Key]Progress, error) {
	involved := map[int32]bool{}
	for _, r := range state.Moving {
		for _, id := range r.Replicas {
			involved[id] = true
		}
	}
	maps.DeleteFunc(involved, func(id int32, _ bool) bool { return !state.IsLive(id) })
	disks, err := s.ReadDisks(ctx, slices.Sorted(maps.Keys(involved)), SortedKeys(state.Moving))
	return state.Progress(disks), err
}

// Progress returns the progress of the reassignments whose sizes are in the answers of the brokers.
func (s *State) Progress(disks map[int32]balance.LogDirs) map[Key]Progress {
	out := map[Key]Progress{}
	for k, r := range s.Moving {
		size, known := sizeOf(k, s.Partitions[k], disks)
		p := Progress{Total: size * int64(len(r.Adding))}
		for _, id := range r.Adding {
			d, answered := disks[id]
			known = known && answered
			p.Copied += min(d.Logs[balance.Key(k)].Size, size)
		}
		if known {
			out[k] = p
		}
	}
	return out
}

const (
	// behindLooks is the number of seconds for which a move must lose ground. A throttle evens out its rate over 11 s.
	behindLooks = 12
	// behindBytes is what one fetch makes up for.
	behindBytes = 1 << 20
)

// FallingBehind returns the moves that have more left to copy at each look than at the first. It looks once per second while there are such moves.
func FallingBehind(ctx context.Context, first map[Key]Progress, look func() map[Key]Progress) map[Key]Progress {
	behind := maps.Clone(first)
	maps.DeleteFunc(behind, func(_ Key, p Progress) bool { return p.Total-p.Copied <= behindBytes })
	for i := 0; i < behindLooks && len(behind) > 0; i++ {
		if admin.Pause(ctx, time.Second) != nil {
			return nil
		}
		now := look()
		maps.DeleteFunc(behind, func(k Key, was Progress) bool { return now[k].Total-now[k].Copied <= was.Total-was.Copied })
	}
	return behind
}

// Hindrance returns why a reassignment cannot go on, with the fix; "" if the state shows no reason.
func (s *State) Hindrance(k Key) string {
	if p, exists := s.Partitions[k]; exists && p.Leader < 0 {
		return "the partition has no leader: start its brokers"
	}
	for _, id := range s.Moving[k].awaited() {
		if !s.IsLive(id) {
			return fmt.Sprintf("broker %d is down: start it, or cancel the move and plan again", id)
		}
	}
	return ""
}
