package recovery

import (
	"fmt"
	"math"
	"time"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// counters are the numbers that a cluster must never use twice.
type counters struct {
	epoch      ids.LeaderEpoch // of the quorum, and the leader epoch and partition epoch of every partition
	offset     ids.Offset      // of the metadata log; new broker epochs are later offsets
	producerID int64
}

const (
	producerIDGap = 1_000_000_000
	// The counters also have a minimum that grows with the clock, faster than a cluster uses them. So a recovery from an old
	// copy passes the numbers of an earlier recovery, of which that copy knows nothing.
	clockOrigin         = 1767225600 // 2026-01-01, in seconds since 1970
	secondsPerEpoch     = 2
	offsetsPerEpoch     = 20_000
	maxEpochOfClock     = 1 << 29 // a wrong clock must leave enough epochs
	maxEpochOfARecovery = math.MaxInt32 - 1_000_000
)

// nextCounters returns numbers after all that the copies, or their lost ends, may have used.
func nextCounters(copies []*logCopy, now time.Time) (counters, error) {
	epoch := min(max(now.Unix()-clockOrigin, 0)/secondsPerEpoch, maxEpochOfClock)
	offset, producerID := ids.Offset(epoch*offsetsPerEpoch), decide.ProducerIDFloor(now.UnixMilli())
	for _, c := range copies {
		if epoch, offset = max(epoch, int64(c.Epoch)), max(offset, c.History.End); c.image == nil {
			continue
		}
		producerID = max(producerID, c.image.ProducerIDs.Next)
		c.image.Topics.Each(func(t *image.Topic) bool {
			for _, p := range t.Partitions {
				epoch = max(epoch, int64(p.LeaderEpoch), int64(p.PartitionEpoch))
			}
			return true
		})
	}
	if epoch > maxEpochOfARecovery {
		return counters{}, fmt.Errorf("a copy has the epoch %d, which cannot be raised: it is probably damaged, so use another one", epoch)
	}
	return counters{ids.LeaderEpoch(epoch) + ids.RecoveryEpochGap, offset + raft.RecoveryOffsetGap, producerID + producerIDGap}, nil
}
