package api

import (
	"math"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/storage/segment"
)

// jobFinder divides batches into the parts that a group with options treats differently. Kafka lets members acquire
// offsets without a record, but not every client answers for them, and in an ordered partition they block all others.
type jobFinder struct {
	on     bool
	oldest int64 // records with an earlier timestamp are too old; 0 for no limit
	parts  []window.Batch
}

func (j *jobFinder) begin(f *shareFetchCall) {
	if j.on, j.oldest = f.settings.HasOptions(), 0; f.settings.MaxAgeMs > 0 {
		j.oldest = f.h.groups.Now().UnixMilli() - int64(f.settings.MaxAgeMs)
	}
}

// findJobs adds the parts of the batch at a position in the file, at least those in [from, to).
func (p *sharePart) findJobs(whole window.Batch, h *segment.Header, pos int64, from, to ids.Offset) error {
	j := &p.jobs
	if whole.Aborted || h.Legacy || j.oldest == 0 && ids.Offset(h.Count) == h.Next()-h.Base {
		j.parts = append(j.parts, whole)
		return nil
	}
	b := p.buffers()
	log := segment.NewReader(p.res.Slice.File, pos, pos+int64(h.Size), b.file)
	_, v, _, err := log.Next()
	if b.file = log.Buffer(); err != nil {
		return err
	}
	if v.Codec() != batch.None {
		keyDecoders <- struct{}{}
		defer func() { <-keyDecoders }()
	}
	var it batch.Iterator
	defer it.Release()
	whole.First = max(whole.First, from)
	if it.Reset(v, math.MaxInt32) == nil {
		for r := &b.record; it.Next(r); {
			if r.Offset < whole.First || r.Offset > whole.Last {
				continue
			}
			tooOld := 0 <= r.Timestamp && r.Timestamp < j.oldest
			if j.add(r.Offset, tooOld); r.Offset >= to && !tooOld {
				return nil
			}
			whole.First = r.Offset + 1
		}
		whole.Aborted = it.Err() == nil // records that cannot be decoded are left to the members
	}
	if whole.First <= whole.Last {
		j.parts = append(j.parts, whole)
	}
	return nil
}

func (j *jobFinder) add(off ids.Offset, tooOld bool) {
	if n := len(j.parts); n > 0 {
		if l := &j.parts[n-1]; l.Last+1 == off && l.TooOld == tooOld && !l.Aborted {
			l.Last = off
			return
		}
	}
	j.parts = append(j.parts, window.Batch{First: off, Last: off, TooOld: tooOld})
}
