package groupcoord

import (
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// readChunk is the number of groups that EachGroup reads at a time. Between two reads, the shard can
// handle requests.
const readChunk = 256

// counters are totals since the process started. The counters of offsets include all shards. The
// counters of rebalances include only shards that have ended, because each running shard counts its
// own rebalances.
type counters struct {
	committed, expired, deleted atomic.Uint64 // offsets
	classic, consumer, share    atomic.Uint64 // rebalances
}

// Stats are the metrics of the coordinator: kafka.server:type=group-coordinator-metrics
// and kafka.coordinator.group:type=GroupMetadataManager.
type Stats struct {
	Loading, Active, Failed int // number of partitions by state (num-partitions)

	Classic  map[string]int // number of groups by state (NumGroups…, group-count{protocol=classic})
	Consumer map[string]int // number of groups by state (consumer-group-count, group-count{protocol=consumer})
	Share    map[string]int // number of groups by state (share-group-count, group-count{protocol=share})
	Offsets  int            // number of committed offsets (NumOffsets)

	// The following counters start at 0 when the process starts.
	OffsetCommits      uint64 // offset-commit-count
	OffsetExpirations  uint64 // offset-expiration-count
	OffsetDeletions    uint64 // offset-deletion-count
	ClassicRebalances  uint64 // group-completed-rebalance-count
	ConsumerRebalances uint64 // consumer-group-rebalance-count
	ShareRebalances    uint64 // share-group-rebalance-count
	HeldHeartbeats     int    // heartbeats that are held now
}

// Stats returns the metrics of all loaded partitions. It waits for each shard in turn.
func (s *Service) Stats() Stats {
	out := Stats{Classic: map[string]int{}, Consumer: map[string]int{}, Share: map[string]int{}}
	out.Loading, out.Active, out.Failed = s.rt.Phases()
	out.OffsetCommits, out.OffsetExpirations, out.OffsetDeletions = s.count.committed.Load(), s.count.expired.Load(), s.count.deleted.Load()
	out.ClassicRebalances, out.ConsumerRebalances, out.ShareRebalances = s.count.classic.Load(), s.count.consumer.Load(), s.count.share.Load()
	for _, p := range s.rt.Partitions() {
		s.rt.Look(p, func(sh *shard) { sh.addTo(&out) })
	}
	return out
}

func (sh *shard) addTo(out *Stats) {
	countStates(out.Classic, sh.classic)
	countStates(out.Consumer, sh.consumer)
	countStates(out.Share, sh.share)
	out.Offsets += sh.offsets.Len()
	out.ClassicRebalances += sh.classic.Rebalances()
	out.ConsumerRebalances += sh.consumer.Rebalances()
	out.ShareRebalances += sh.share.Rebalances()
	out.HeldHeartbeats += sh.heldHeartbeats.count
}

func countStates(states map[string]int, k groupKind) {
	for _, id := range k.IDs() {
		states[k.find(id).Listed().GroupState]++
	}
}

// GroupInfo describes a group and its committed offsets.
type GroupInfo struct {
	Group   string
	Type    string // as in ListGroups: "classic", "consumer" or "share"
	State   string
	Members int
	Offsets []GroupOffset
}

// GroupOffset is one committed offset.
type GroupOffset struct {
	Topic     string
	TopicID   ids.TopicID // zero: unknown
	Partition int32
	Offset    ids.Offset
}

// EachGroup calls the function f for every group of the loaded partitions, on the caller's goroutine.
// The groups have no particular order. Groups that are created or deleted meanwhile may be missed.
// The function f must not keep GroupInfo.Offsets, whose memory is used again.
func (s *Service) EachGroup(f func(GroupInfo)) {
	var chunk groupInfos
	for _, p := range s.rt.Partitions() {
		var names []string
		s.rt.Look(p, func(sh *shard) { names = sh.groupIDs() })
		for part := range slices.Chunk(names, readChunk) {
			chunk.groups, chunk.offsets = chunk.groups[:0], chunk.offsets[:0]
			s.rt.Look(p, func(sh *shard) { chunk.add(sh, part) })
			for _, g := range chunk.groups {
				f(g)
			}
		}
	}
}

// groupInfos has the descriptions of some groups, and the memory of their offsets.
type groupInfos struct {
	groups  []GroupInfo
	offsets []GroupOffset
}

func (l *groupInfos) add(sh *shard, names []string) {
	for _, id := range names {
		_, g := sh.find(id)
		if g == nil {
			continue
		}
		listed := g.Listed()
		info := GroupInfo{Group: id, Type: listed.GroupType, State: listed.GroupState, Members: g.Members()}
		first := len(l.offsets)
		l.offsets = slices.Grow(l.offsets, sh.offsets.CountOf(id))
		sh.offsets.EachOf(id, func(topic string, topicID ids.TopicID, partition int32, offset ids.Offset) {
			l.offsets = append(l.offsets, GroupOffset{topic, topicID, partition, offset})
		})
		info.Offsets = l.offsets[first:]
		l.groups = append(l.groups, info)
	}
}
