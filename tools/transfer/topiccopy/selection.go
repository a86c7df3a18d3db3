package topiccopy

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// selection describes the records to copy. Timestamps need not grow with the offsets, so each record's time is checked.
type selection struct {
	ranges          []admin.OffsetRange // by partition
	fromMs, untilMs int64               // the second is excluded
}

func selectRecords(ctx context.Context, o Options, source *kmsg.MetadataResponseTopic) (selection, error) {
	s := selection{fromMs: math.MinInt64, untilMs: math.MaxInt64}
	if !o.From.Time.IsZero() {
		s.fromMs = o.From.Time.UnixMilli()
	}
	if !o.Until.Time.IsZero() {
		s.untilMs = o.Until.Time.UnixMilli()
	}
	if s.untilMs < s.fromMs || o.From.Offset != nil && o.Until.Offset != nil && *o.Until.Offset < *o.From.Offset {
		return s, human.Usage("--until is before --from")
	}
	topics := admin.Topics{o.Source.Topic: source}
	partitions := topics.Partitions(o.Source.Topic)
	found := o.From.Resolve(ctx, o.Source.Client, topics, partitions)
	var highestEnd int64
	for _, tp := range partitions {
		r := found[tp]
		highestEnd = max(highestEnd, r.End)
		if r.Err != nil {
			return s, admin.PartitionError(tp, r.Err)
		}
		if o.Until.Earliest {
			r.End = r.Start
		}
		end := min(*cmp.Or(o.Until.Offset, &r.End), r.End)
		s.ranges = append(s.ranges, admin.OffsetRange{Start: min(max(r.At, r.Start), end), End: end})
	}
	return s, checkOffsets(o, highestEnd)
}

// checkOffsets rejects numbers that would select nothing or everything, because they are not meant as offsets of this topic.
func checkOffsets(o Options, highestEnd int64) error {
	if from := o.From.Offset; from != nil && *from > highestEnd {
		return human.Usage("--from %d is after the end of each partition: write an offset up to %d, or a time in milliseconds", *from, highestEnd)
	}
	return admin.CheckUntil(o.Until.Offset, highestEnd)
}

// checkRetention rejects records that only the target would delete. gregor keeps a record with an old timestamp for the retention
// after its arrival, and Apache Kafka does not.
func (j *job) checkRetention(ctx context.Context, source *kmsg.MetadataResponseTopic) error {
	t, key, policyKey := &j.target, prop.RetentionMs.Name(), prop.CleanupPolicy.Name()
	retentionMs, policy := number(t.final, t.defaults, key), cmp.Or(t.final[policyKey], t.defaults[policyKey])
	oldestMs := time.Now().UnixMilli() - retentionMs
	if t.isGregor || j.Settings[key] != "" || retentionMs <= 0 || !strings.Contains(policy, "delete") || oldestMs <= max(j.selection.fromMs, 0) {
		return nil
	}
	if isGregor, err := runsGregor(ctx, j.Source.Client); err != nil || !isGregor {
		return err
	}
	topics := admin.Topics{j.Source.Topic: source}
	for tp, r := range (admin.Position{Time: time.UnixMilli(oldestMs)}).Resolve(ctx, j.Source.Client, topics, topics.Partitions(j.Source.Topic)) {
		if r.Err != nil {
			return admin.PartitionError(tp, r.Err)
		}
		if selected := j.selection.ranges[tp.Partition]; min(r.At, selected.End) > selected.Start {
			return fmt.Errorf("%s has records that are older than %s=%d, and Apache Kafka would delete their copies at once: "+
				"add --config %[2]s=-1 to keep them, or --config %[2]s=%[3]d to accept that", j.Source.Topic, key, retentionMs)
		}
	}
	return nil
}

func (s *selection) offsets() (total int64) {
	for _, r := range s.ranges {
		total += r.End - r.Start
	}
	return total
}

func (s *selection) hasTimes() bool { return s.fromMs != math.MinInt64 || s.untilMs != math.MaxInt64 }

func (s *selection) has(partition int32, r *batch.Record) bool {
	offsets := s.ranges[partition]
	return int64(r.Offset) >= offsets.Start && int64(r.Offset) < offsets.End && r.Timestamp >= s.fromMs && !s.isTooNew(r)
}

func (s *selection) isTooNew(r *batch.Record) bool {
	return r.Timestamp >= s.untilMs && s.untilMs != math.MaxInt64
}

func (s *selection) cursors(source *admin.Leaders, partitions []int32) (list []*transfer.Cursor) {
	for _, p := range partitions {
		list = append(list, &transfer.Cursor{Leaders: source, Partition: p, Cursor: continuity.At(s.ranges[p].Start), End: s.ranges[p].End})
	}
	return list
}
