package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
	"github.com/gregorbroker/gregor/tools/human"
)

// placement is what decides whether a stop blocks writes.
type placement struct {
	*moves.State
	moves.Registry
	minInSync map[string]int
	full      map[moves.Key][]int32 // the brokers that have a partition on a full disk
	cordoned  map[int32]bool
	unread    []error // lasting reasons why the three maps are incomplete
}

// readLimits fills in the settings of the topics and the states of the disks.
func (p *placement) readLimits(ctx context.Context, s *moves.Session) error {
	keys := moves.SortedKeys(p.Partitions)
	least, configsErr := moves.ReadMinInSync(ctx, s, moves.TopicsOf(keys))
	p.minInSync = least
	for _, err := range []error{configsErr, p.readDisks(ctx, s, keys)} {
		if moves.IsPermanent(err) {
			p.unread = append(p.unread, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// blockingStops returns a warning for each reason why the stop of one node would block writes, although all are in sync.
func blockingStops(state *placement, q *quorum.State) (warnings []string) {
	for _, err := range state.unread {
		first, _, _ := strings.Cut(err.Error(), "\n") // each broker gives the same refusal
		warnings = append(warnings, "it is not known whether a stop would block writes: "+first)
	}
	single := blocked{cause: "only one replica, and will be unavailable while its broker is down", fix: "add replicas with 'gregor topic set-replicas'"}
	tight := blocked{cause: "no more replicas than min.insync.replicas", fix: "add replicas with 'gregor topic set-replicas', or lower that setting"}
	noSpace := blocked{cause: "replicas on full disks", fix: "make space, or run 'gregor cluster balance'"}
	for _, k := range moves.SortedKeys(state.Partitions) {
		p := state.Partitions[k]
		needed := min(state.minInSync[k.Topic], len(p.Replicas)) // the leader's own rule
		switch writable := moves.Without(p.InSync, state.full[k]); {
		case len(p.InSync) == 1:
			single.add(k, p.InSync)
		case len(p.InSync) <= needed:
			tight.add(k, p.InSync)
		case len(writable) < needed:
			noSpace.add(k, p.InSync)
		case len(writable) == needed:
			noSpace.add(k, writable)
		}
	}
	for _, b := range []blocked{single, tight, noSpace} {
		if b.count > 0 {
			warnings = append(warnings, fmt.Sprintf("%s %s: a stop of broker %s blocks writes, such as to %v; %s", human.Count(b.count, "partition has", "partitions have"),
				b.cause, strings.ReplaceAll(human.Some(slices.Sorted(maps.Keys(b.brokers))), ", ", " or "), b.first, b.fix))
		}
	}
	return append(warnings, quorumStops(state.State, q)...)
}

// blocked counts the partitions that need certain brokers for the same cause.
type blocked struct {
	cause, fix string
	count      int
	first      moves.Key
	brokers    map[int32]bool
}

func (b *blocked) add(k moves.Key, brokers []int32) {
	if b.count++; b.count == 1 {
		b.first, b.brokers = k, map[int32]bool{}
	}
	for _, id := range brokers {
		b.brokers[id] = true
	}
}

// readDisks finds the cordoned brokers and the full disks. A replica on a full disk is in sync until the next record.
func (p *placement) readDisks(ctx context.Context, s *moves.Session, keys []moves.Key) error {
	isFull := func(d balance.Dir) bool { return d.Capacity > 0 && d.Free <= logdir.Reserve(d.Capacity) }
	disks, err := s.ReadDisks(ctx, p.Live, keys[:min(1, len(keys))]) // a broker opens the logs that it describes
	if err != nil {
		return err
	}
	p.cordoned, p.full = map[int32]bool{}, map[moves.Key][]int32{}
	for id, d := range disks {
		p.cordoned[id] = d.AllCordoned()
	}
	maps.DeleteFunc(disks, func(_ int32, d balance.LogDirs) bool { return !slices.ContainsFunc(d.Dirs, isFull) })
	disks, err = s.ReadDisks(ctx, slices.Sorted(maps.Keys(disks)), nil)
	for id, d := range disks {
		for k, log := range d.Logs {
			if slices.ContainsFunc(d.Dirs, func(dir balance.Dir) bool { return dir.Path == log.Dir && isFull(dir) }) {
				p.full[moves.Key(k)] = append(p.full[moves.Key(k)], id)
			}
		}
	}
	return err
}

// quorumStops warns of a quorum that needs all its voters. With only one node, there is nobody left to need it.
func quorumStops(state *moves.State, q *quorum.State) []string {
	var voters []int32
	for _, r := range q.Replicas {
		if r.Role != "observer" {
			voters = append(voters, r.Node)
		}
	}
	if slices.Sort(voters); len(voters) > 2 || len(voters) == 1 && slices.Equal(voters, state.Live) {
		return nil
	}
	return []string{fmt.Sprintf("a stop of controller %s leaves the quorum without a majority, which blocks writes that need a new leader or producer id; use three controllers",
		human.Join(voters, " or "))}
}
