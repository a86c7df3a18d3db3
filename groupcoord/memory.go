package groupcoord

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/fair"
)

// About the memory of each entry, in bytes, without the metadata of offsets and members.
const (
	groupBytes  = 2000
	modernBytes = 3000 // what a group of the newer protocols needs in addition
	offsetBytes = 150
	memberBytes = 1500
	// shareStateBytes is for each partition of a share group, with what its leader remembers of the lag. The states are
	// spread over all brokers, but count for the group's coordinator, because only that broker knows the client that creates them.
	shareStateBytes = 1000
)

// Measure implements runtime.Measured.
func (s *shard) Measure() {
	groups, members := 0, 0
	for _, k := range s.kinds {
		groups += k.Len()
		members += k.Members()
	}
	s.setModernMembers(members - s.classic.Members())
	ofClassic, ofClassicMembers := s.classic.Bytes()
	ofGroups := ofClassic + groups*groupBytes + (groups-s.classic.Len())*modernBytes + s.share.States()*shareStateBytes
	s.groupsPart.Set(s.s.tables.Groups, groups, ofGroups+s.offsets.Len()*offsetBytes+s.offsets.MetadataBytes())
	s.membersPart.Set(s.s.tables.Members, members, members*memberBytes+ofClassicMembers)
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
	count, metadata := s.offsets.Additions(req)
	if count == 0 {
		return nil
	}
	return admit.Check(s.s.tables.Groups, s.bytesIfNew(req.Group)+int64(count*offsetBytes+metadata))
}

func (s *shard) bytesIfNew(group string) int64 {
	if _, g := s.find(group); g != nil {
		return 0
	}
	return groupBytes
}
