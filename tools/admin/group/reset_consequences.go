package group

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// Effect is what a reset does in one partition. It counts offsets, so transaction markers count too.
type Effect struct {
	Skipped  int64 `json:"skipped"`  // unfinished records before the new offset
	Repeated int64 `json:"repeated"` // finished records from the new offset on
	// IsUpperBound means that the broker does not report which of the records are finished.
	IsUpperBound bool `json:"upperBound,omitempty"`
}

// effectOf leaves out the records that the log no longer has.
func effectOf(previous, next int64, log admin.Range) Effect {
	if previous < 0 {
		return Effect{}
	}
	return Effect{Skipped: max(next-max(previous, log.Start), 0), Repeated: max(min(previous, log.End)-next, 0)}
}

// ResetSummary sums the partitions of a reset of any type of group.
type ResetSummary struct {
	Effect
	partitions int
	unstarted  int64 // records before the first offset of a partition
	progress   uint64
}

// Add counts a partition with its previous offset, which is -1 if it has none. The log has earlierRecords before the new offset.
func (s *ResetSummary) Add(topic string, partition int32, previous, earlierRecords int64, e Effect) {
	s.partitions++
	s.Skipped += e.Skipped
	s.Repeated += e.Repeated
	s.IsUpperBound = s.IsUpperBound || e.IsUpperBound
	if previous < 0 {
		s.unstarted += earlierRecords
	}
	s.progress += Fingerprint(topic, partition, previous)
}

// Fingerprint returns a hash of a group's offset. The sum for all partitions changes if the group makes progress.
func Fingerprint(topic string, partition int32, offset int64) uint64 {
	sum := sha256.Sum256(fmt.Append(nil, topic, " ", partition, " ", offset))
	return binary.BigEndian.Uint64(sum[:])
}

// Consequences returns nil for a reset without partitions.
func (s *ResetSummary) Consequences(name string, to admin.Position) consequence.List {
	if s.partitions == 0 {
		return nil
	}
	list := consequence.List{{Kind: consequence.Replaces, Subject: name, Of: "offsets", Count: int64(s.partitions), Basis: fmt.Sprint(s.progress),
		Text: fmt.Sprintf("The progress of %s is replaced in %s.", name, human.Count(s.partitions, "partition", "partitions"))}}
	if !to.Time.IsZero() {
		list = append(list, noteOfTime(name, to.Time))
	}
	add := func(kind consequence.Kind, of string, count int64, isUpperBound bool, format string) {
		c := consequence.Consequence{Kind: kind, Subject: name, Of: of, Count: count, IsUpperBound: isUpperBound}
		c.Text = fmt.Sprintf(format, c.Amount("record", "records"))
		if count > 0 {
			list = append(list, c)
		}
	}
	add(consequence.Skips, "records", s.Skipped, s.IsUpperBound, "It skips %s that it has not finished.")
	add(consequence.Skips, "earlier records", s.unstarted, false, "In the partitions where it has no offset yet, it never reads the %s before its first one.")
	add(consequence.Repeats, "records", s.Repeated, s.IsUpperBound, "It gets %s again.")
	if s.Skipped+s.Repeated+s.unstarted == 0 {
		list = append(list, consequence.Noted(name, "It skips no record, and gets none again."))
	}
	return list
}

// TimeNote is the field Of of the note that says how the time of a reset was understood.
const TimeNote = "time"

func noteOfTime(name string, t time.Time) consequence.Consequence {
	format := "Each partition continues with its first record since %s."
	if t.After(time.Now()) {
		format = "The time %s is in the future, so each partition goes to its end."
	}
	note := consequence.Noted(name, format, t.UTC().Format("2006-01-02 15:04:05 UTC"))
	note.Of = TimeNote
	return note
}

func (r *Reset) addConsequences(to admin.Position) {
	var sum ResetSummary
	for _, n := range r.Partitions {
		if n.Err == nil {
			sum.Add(n.Topic, n.Partition, n.Previous, n.Offset-n.logStart, n.Effect)
		}
	}
	r.Consequences = sum.Consequences(r.Group, to)
}
