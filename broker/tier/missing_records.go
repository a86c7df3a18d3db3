package tier

import (
	"time"

	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// missingRecords is what a task knows about records that its log, the store or the catalog may lack. The other such
// fact is catalog.Catalog.Incomplete, which holds for all partitions of a shard. This file is pure.
type missingRecords struct {
	short      bool             // the store was seen to end after the log; set in resume.go
	uncompared bool             // the leader serves, but the store may have segments that it lacks; ended by a sweep
	lost       *catalog.Segment // is finished, and lacks an object; set in verify.go
	gapChecked bool             // a sweep has found that the offsets before the first segment are a real gap
	hidden     int              // see PartitionStats.HiddenSegments; set by a sweep
}

// beginRole forgets what holds only for one leader epoch.
func (m *missingRecords) beginRole() { m.short, m.gapChecked = false, false }

// needsSweep reports whether a sweep is due before its time. `startsLate` says that the first segment begins after the
// log start.
func (m *missingRecords) needsSweep(storeAnswers, startsLate bool) bool {
	return m.uncompared && storeAnswers || !m.gapChecked && startsLate
}

// copiedEnd returns the first offset that is not copied. A lost segment does not count while the local log has its
// records, so it is copied again. It is returned as `replaced` once other segments have them all.
func (m *missingRecords) copiedEnd(l *catalog.Log, v *catalog.View, r *catalog.Replica) (end ids.Offset, replaced *catalog.Segment) {
	if m.lost != nil && (l.State(m.lost.ID) != catalog.CopyFinished || m.lost.Last < r.LogStart) {
		m.lost = nil
	}
	if m.lost == nil || max(m.lost.Start, r.LogStart) < r.LocalStart {
		return v.Copied(r), nil
	}
	end = v.Without(m.lost).Copied(r)
	if end > m.lost.Last {
		return end, m.lost
	}
	return end, nil
}

// waitFacts decide whether a leader with an integrity.Doubt goes on waiting for the comparison with the store.
type waitFacts struct {
	doubt           integrity.Doubt
	waited          time.Duration
	short           bool // the store or the catalog is known to end after the log
	ownDisks        bool // see disks.own
	catalogComplete bool // it is read, and has lost no record
}

// mustWait lets a leader serve after restartWait, unless it is known to be short, or only the store can end its doubt.
func (f waitFacts) mustWait() bool {
	if f.waited < restartWait || f.short || f.doubt == integrity.Empty || !f.ownDisks {
		return true
	}
	return f.doubt != integrity.Restarted && !f.catalogComplete
}
