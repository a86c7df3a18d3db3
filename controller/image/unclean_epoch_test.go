package image

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A replica with records of epoch 0 must keep them if UncleanEpoch is higher.
func TestUncleanEpoch(t *testing.T) {
	topic := ids.TopicID{7}
	elect := func(leader ids.NodeID, state int8) records.PartitionChangeRecord {
		return records.PartitionChangeRecord{TopicID: topic, Leader: leader, LeaderRecoveryState: state}
	}
	clean, leaderless := elect(2, noRecoveryChange), elect(ids.NoNode, noRecoveryChange)
	for name, test := range map[string]struct {
		changes           []records.PartitionChangeRecord
		ofLog, ofSnapshot bool
	}{
		"a failover":       {[]records.PartitionChangeRecord{clean}, false, false},
		"two failovers":    {[]records.PartitionChangeRecord{clean, elect(3, noRecoveryChange)}, false, true},
		"unclean recovery": {[]records.PartitionChangeRecord{leaderless, elect(2, recovering), elect(noLeaderChange, recovered)}, true, true},
		"a later failover": {[]records.PartitionChangeRecord{leaderless, elect(2, recovering), elect(noLeaderChange, recovered), elect(3, noRecoveryChange)}, true, true},
	} {
		d, all := NewDelta(Empty()), []ids.NodeID{1, 2, 3}
		mustReplay(t, d, &records.FeatureLevelRecord{Name: MetadataVersionFeature, FeatureLevel: int16(DefaultMetadataVersion)})
		mustReplay(t, d, &records.TopicRecord{Name: "t", TopicID: topic})
		mustReplay(t, d, &records.PartitionRecord{TopicID: topic, Replicas: all, ISR: all, Leader: 1})
		for _, r := range test.changes {
			mustReplay(t, d, &r)
		}
		img := d.Apply(Provenance{})
		_, loaded := snapshotOnto(t, Empty(), img)
		ofLog, ofSnapshot := img.Topics.ByID(topic).Partition(0).UncleanEpoch, loaded.Topics.ByID(topic).Partition(0).UncleanEpoch
		if (ofLog > 0) != test.ofLog || (ofSnapshot > 0) != test.ofSnapshot {
			t.Errorf("%s: %d from the log, %d from a snapshot", name, ofLog, ofSnapshot)
		}
	}
}
