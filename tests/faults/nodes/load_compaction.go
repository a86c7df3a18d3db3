package nodes

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// startCompaction writes keys that change all the time, keys that are written once, and keys that are deleted about a
// second after they were written. So a replica that is away misses tombstones for values that it has.
func startCompaction(r *run) (func() error, error) {
	s, err := r.newStream("compaction", r.size.part(partitions, 16, 4), compacted...)
	if err != nil {
		return nil, err
	}
	s.markCompacted()
	p := s.newProducer("", load.Idempotent)
	p.shape = func(record *kgo.Record) {
		var turn int
		s.edit(record.Partition, func(h *history.Partition) { turn = len(h.Sends) })
		switch round := turn / 4; turn % 4 {
		case 0:
			record.Key = fmt.Append(nil, "short-", round)
		case 1:
			record.Key, record.Value = fmt.Append(nil, "short-", round-20), nil
		case 2:
			record.Key = fmt.Append(nil, "hot-", round%5)
		case 3:
			record.Key = fmt.Append(nil, "once-", round)
		}
	}
	p.produce(4)
	s.follow()
	return nil, nil
}
