package history

import (
	"cmp"
	"slices"
)

// checkLogs is the check of the replicas' logs. It compares each log with the acknowledgements of producers
// and the records that consumers read. It reports these violations:
//
//   - lost-write: a record that was acknowledged with acks=all is not in the log at its offset
//   - read-regress: a record that a consumer read is not in the log
//   - replicas-differ: a replica lacks a record that another replica stores
//   - compacted-live: a compacted partition lacks a record that compaction had to keep; reported instead of lost-write and read-regress
//   - undeleted-key: a tombstone was removed, but an older record of its key was not
func (c *checker) checkLogs() {
	lost, regress := "lost-write", "read-regress"
	if c.Compacted {
		lost, regress = "compacted-live", "compacted-live"
	}
	for _, l := range c.Logs {
		c.checkTombstones(l)
		missing := func(r Record) bool {
			return r.Offset >= c.start && r.Offset < c.end && !l.contains(r) && !c.mayBeCompacted(r)
		}
		for _, s := range c.Sends {
			if s.Outcome == OK && s.AcksAll && missing(Record{s.Offset, s.Value, s.Content}) {
				c.add(lost, "record %v was acknowledged at offset %d, and replica %d (%d to %d) does not store it there", s.Value, s.Offset, l.Replica, l.Start, l.End)
			}
		}
		for i, p := range c.Polls {
			for _, r := range p.Records {
				if missing(r) {
					c.add(regress, "consumer %d read record %v at offset %d (poll %d), and replica %d (%d to %d) does not store it there", p.Consumer, r.Value, r.Offset, i, l.Replica, l.Start, l.End)
				}
			}
		}
		for _, other := range c.Logs {
			for _, r := range other.Records {
				if missing(r) {
					c.add("replicas-differ", "replica %d stores record %v at offset %d, and replica %d (%d to %d) does not", other.Replica, r.Value, r.Offset, l.Replica, l.Start, l.End)
				}
			}
		}
	}
}

// contains returns true if the log contains the record r at the offset of r.
func (l Log) contains(r Record) bool {
	i, found := slices.BinarySearchFunc(l.Records, r.Offset, func(x Record, o int64) int { return cmp.Compare(x.Offset, o) })
	return found && l.Records[i].Value == r.Value
}

// lastOfKeys returns the highest known offset of each key of a compacted partition.
func (c *checker) lastOfKeys() map[uint64]int64 {
	last := map[uint64]int64{}
	if c.Compacted {
		for _, s := range c.at {
			last[s.Key] = max(last[s.Key], s.Offset)
		}
	}
	return last
}

// mayBeCompacted returns true if compaction was allowed to remove the record r.
func (c *checker) mayBeCompacted(r Record) bool {
	if !c.Compacted || r.Key == 0 || r.Offset >= c.active {
		return false
	}
	return c.last[r.Key] > r.Offset || r.Tombstone && r.Timestamp < c.TombstonesFrom
}

// checkTombstones checks that no key has an old value again after the removal of its tombstone.
func (c *checker) checkTombstones(l Log) {
	if !c.Compacted {
		return
	}
	kept := map[uint64]Record{} // the last record of each key in the log
	for _, r := range l.Records {
		kept[r.Key] = r
	}
	for key, r := range kept {
		if last := c.at[c.last[key]]; last.Tombstone && last.Offset > r.Offset && last.Offset < c.end && key != 0 {
			c.add("undeleted-key", "replica %d is missing the tombstone %v at offset %d, and stores record %v of the same key at offset %d", l.Replica, last.Value, last.Offset, r.Value, r.Offset)
		}
	}
}
