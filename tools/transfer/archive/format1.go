package archive

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// In format 1 a run lists the segments of each partition, which have the layout of tiered storage. The file with the
// batches of a segment is read as a pack with one chunk, so later runs continue such a backup without copying it.
const (
	segmentsKey = "segments/"
	// oldProgressKey has the segments of an unfinished run. It is replaced while such a run is active.
	oldProgressKey = "progress" + jsonSuffix
)

type segment struct {
	ID       ID    `json:"id"`
	Start    int64 `json:"start"`
	End      int64 `json:"end"`
	Bytes    int64 `json:"bytes"`
	OldestMs int64 `json:"oldestMs"`
}

// upgrade gives a run of format 1 the form of the present format.
func (r *Run) upgrade() {
	r.Ended = r.Time
	for _, t := range r.Topics {
		newer := map[string]int{} // the number of segments after each one, in its partition
		for i := range t.Partitions {
			p := &t.Partitions[i]
			for n, s := range p.Segments {
				ref := s.asPack(int32(i))
				t.Packs, newer[ref.Name] = append(t.Packs, ref), len(p.Segments)-n
			}
			if t.IsCompacted() {
				p.Compacted = p.End
			}
		}
		// The oldest packs must be first, because only those are dropped.
		slices.SortStableFunc(t.Packs, func(a, b Ref) int { return cmp.Compare(newer[b.Name], newer[a.Name]) })
		t.CopiedWhole, t.ReadBytes, t.Continued = t.Time, t.Summary().Bytes, true
	}
}

func (s segment) asPack(partition int32) Ref {
	const unknown = math.MaxInt64
	return Ref{
		Name:    fmt.Sprintf("%d/%020d-%s", partition, s.Start, ids.UUID(s.ID)),
		Size:    s.Bytes,
		Summary: Summary{Bytes: s.Bytes, Records: s.End - s.Start, OldestMs: s.OldestMs, NewestMs: unknown},
		Segment: Chunk{Partition: partition, Start: s.Start, End: s.End, Bytes: s.Bytes, NewestMs: unknown},
	}
}

// recordsKeyOf returns the key of the batches for any of a segment's three objects, and other keys as they are.
func recordsKeyOf(key string) string {
	if !strings.HasPrefix(key, segmentsKey) {
		return key
	}
	return strings.TrimSuffix(key, path.Ext(key)) + ".log"
}
