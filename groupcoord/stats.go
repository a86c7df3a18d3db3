package groupcoord

import (
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// readChunk is the number of groups that EachGroup reads at a time. Between two reads, the shard can
// handle requests.
const readChunk = 256

// counters are totals since the process started. The counters of offsets include all shards. The
// counters of rebalances include only shards that have ended, because each running shard counts its
// own rebalances.
type counters struct {
	committed, expired, deleted atomic.Uint64   // offsets
	rebalances                  []atomic.Uint64 // in the order of kindTable
	modernMembers               atomic.Int64    // of consumer, share and streams groups
	overdueBytes                atomic.Int64    // of the loaded shards
}

// Stats are the metrics of the coordinator: kafka.server:type=group-coordinator-metrics
// and kafka.coordinator.group:type=GroupMetadataManager.
type Stats struct {
	Loading, Active, Failed int // number of partitions by state (num-partitions)

	Classic  map[string]int // number of groups by state (NumGroups…, group-count{protocol=classic})
	Consumer map[string]int // number of groups by state (consumer-group-count, group-count{protocol=consumer})
	Share    map[string]int // number of groups by state (share-group-count, group-count{protocol=share})
	Streams  map[string]int // number of groups by state (streams-group-count, group-count{protocol=streams})
	Offsets  int            // number of committed offsets (NumOffsets)

	// The following counters start at 0 when the process starts.
	OffsetCommits      uint64 // offset-commit-count
	OffsetExpirations  uint64 // offset-expiration-count
	OffsetDeletions    uint64 // offset-deletion-count
	ClassicRebalances  uint64 // group-completed-rebalance-count
	ConsumerRebalances uint64 // consumer-group-rebalance-count
	ShareRebalances    uint64 // share-group-rebalance-count
	StreamsRebalances  uint64 // streams-group-rebalance-count

	StreamsWarmups int // tasks that warm up now
}

// Stats returns the metrics of all loaded partitions. It waits for each shard in turn.
func (s *Service) Stats() Stats {
	var out Stats
	out.Loading, out.Active, out.Failed = s.rt.Phases()
	out.OffsetCommits, out.OffsetExpirations, out.OffsetDeletions = s.count.committed.Load(), s.count.expired.Load(), s.count.deleted.Load()
	for i, row := range kindTable {
		states, rebalances := row.stats(&out)
		*states, *rebalances = map[string]int{}, s.count.rebalances[i].Load()
	}
	for _, p := range s.rt.Partitions() {
		s.rt.Look(p, func(sh *shard) { sh.addTo(&out) })
	}
	return out
}

func (sh *shard) addTo(out *Stats) {
	for i, k := range sh.kinds {
		states, rebalances := kindTable[i].stats(out)
		for _, id := range k.IDs() {
			(*states)[k.find(id).Listed().GroupState]++
		}
		*rebalances += k.Rebalances()
	}
	out.Offsets += sh.offsets.Len()
	out.StreamsWarmups += sh.streams.Warmups()
}

// GroupInfo describes a group and its committed offsets.
type GroupInfo struct {
	Group   string
	Type    string // as in ListGroups: "classic", "consumer", "share" or "streams"
	State   string
	Members int
	Offsets []GroupOffset
	// LastCommit is the time of the newest offset, in ms since 1970; 0 if there is none.
	LastCommit int64
	// RebalanceTimeoutMs is the longest of all members.
	RebalanceTimeoutMs int64
}

// GroupOffset is one committed offset.
type GroupOffset struct {
	Topic        string
	TopicID      ids.TopicID // zero: unknown
	Partition    int32
	Offset       ids.Offset
	CommitTime   int64 // ms since 1970
	IsSubscribed bool  // the group has members, and they subscribe to the topic
	offsets.Progress
}

// EachGroup calls the function f for every group of the loaded partitions, on the caller's goroutine.
// The groups have no particular order. Groups that are created or deleted meanwhile may be missed.
// Offsets that are kept beyond their retention time are left out, and so are groups that have nothing else.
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
	now := sh.s.clock.ExpiryTime()
	for _, id := range names {
		_, g := sh.find(id)
		if g == nil {
			continue
		}
		listed := g.Listed()
		info := GroupInfo{Group: id, Type: listed.GroupType, State: listed.GroupState, Members: g.Members()}
		if timed, ok := g.(interface{ RebalanceTimeout() int64 }); ok { // a share group has none
			info.RebalanceTimeoutMs = timed.RebalanceTimeout()
		}
		var last GroupOffset
		first := len(l.offsets)
		l.offsets = slices.Grow(l.offsets, sh.offsets.CountOf(id))
		sh.offsets.EachOf(id, func(topic string, partition int32, c offsets.Committed) {
			if sh.isAbandoned(id, g, topic, &c, now) {
				return
			}
			if topic != last.Topic {
				last.IsSubscribed = info.Members > 0 && g.Subscribed(topic)
			}
			last = GroupOffset{topic, c.TopicID, partition, c.Offset, c.CommitTime, last.IsSubscribed, c.Progress}
			l.offsets = append(l.offsets, last)
			info.LastCommit = max(info.LastCommit, c.CommitTime)
		})
		info.Offsets = l.offsets[first:]
		if len(info.Offsets) > 0 || info.Members > 0 || sh.offsets.CountOf(id) == 0 {
			l.groups = append(l.groups, info)
		}
	}
}
