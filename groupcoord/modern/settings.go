package modern

// Settings are the settings that a group may override, in ms.
type Settings struct {
	SessionTimeout    int32
	HeartbeatInterval int32
	// AssignmentInterval is the least time between two assignments; −1: computed from the size
	// of the group.
	AssignmentInterval int32
	// HasQueueOptions is true for a share group with one of gregor's options.
	HasQueueOptions bool
	HasLongJobs     bool // gregor.share.job.timeout.ms is set
}

// EarliestAssignment returns when the next target assignment of a group may be computed. assignedAt is
// the time of the last target assignment, or 0 if there was none. If this time is in the future, it is
// ignored, because the clock was wrong or has been set.
func (s *Settings) EarliestAssignment(assignedAt, now int64, members int) int64 {
	interval := int64(s.AssignmentInterval)
	if assignedAt == 0 || interval == 0 || assignedAt > now {
		return 0
	}
	if interval < 0 {
		interval = sizeInterval(members)
	}
	return assignedAt + interval
}

// sizeInterval returns the least time between two assignments of a group with n members, in ms. The
// interval is long enough that computing assignments takes only a small part of the time. If several
// members start at about the same time, one assignment can include all of them.
func sizeInterval(n int) int64 { return min(max(int64(n)/10, 20), 1000) }
