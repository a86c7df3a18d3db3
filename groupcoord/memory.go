package groupcoord

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/fair"
)

// About the memory of each entry, in bytes, without what the kinds of groups count themselves.
const (
	groupBytes  = 2000
	modernBytes = 1000 // what a group of the newer protocols needs in addition
	memberBytes = 1500
	// shareStateBytes is for each partition of a share group, with what its leader remembers of the lag. The states are
	// spread over all brokers, but count for the group's coordinator, because only that broker knows the client that creates them.
	shareStateBytes = 1000
)

// Measure implements runtime.Measured.
func (s *shard) Measure() {
	var groups, members, ofGroups, ofMembers int
	for _, k := range s.kinds {
		groups += k.Len()
		members += k.Members()
		g, m := k.Bytes()
		ofGroups += g
		ofMembers += m
	}
	s.setModernMembers(members - s.classic.Members())
	ofGroups += groups*groupBytes + (groups-s.classic.Len())*modernBytes + s.share.States()*shareStateBytes
	s.groupsPart.Set(s.s.tables.Groups, groups, max(0, ofGroups+s.offsets.Bytes()+s.newPartitions.Bytes()-s.overdue.bytes))
	s.membersPart.Set(s.s.tables.Members, members, ofMembers+members*memberBytes)
}

func (s *shard) setModernMembers(n int) {
	if n != s.modernMembers {
		s.count.modernMembers.Add(int64(n - s.modernMembers))
		s.modernMembers = n
	}
}

// admitMember returns an error if the client may not add a member with that many bytes of metadata, or its new group.
func (s *shard) admitMember(admit fair.Admission, group string, metadata int) error {
	if err := admit.Check(s.s.tables.Groups, s.bytesIfNew(group)); err != nil {
		return err
	}
	return admit.Check(s.s.tables.Members, int64(memberBytes+metadata))
}

// admitShareStates returns an error if a subscription has new partitions, and the client may not add their states.
func (s *shard) admitShareStates(admit fair.Admission, req *kmsg.ShareGroupHeartbeatRequest) error {
	count := s.share.NewStates(req.GroupID, req.SubscribedTopicNames, s.image())
	return admit.Check(s.s.tables.Groups, int64(count*shareStateBytes))
}

// admitOffsets returns an error if a commit has new offsets, and the client may not add them.
func (s *shard) admitOffsets(admit fair.Admission, req *kmsg.OffsetCommitRequest) error {
	bytes := s.offsets.AddedBytes(req)
	if bytes == 0 {
		return nil
	}
	return admit.Check(s.s.tables.Groups, s.bytesIfNew(req.Group)+int64(bytes))
}

func (s *shard) bytesIfNew(group string) int64 {
	if _, g := s.find(group); g != nil {
		return 0
	}
	return groupBytes
}
