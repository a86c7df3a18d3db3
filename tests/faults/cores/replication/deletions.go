package replication

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	clienthistory "github.com/gregorbroker/gregor/tests/history"
)

// deleter is a client that deletes the oldest records of a partition again and again.
type deleter struct{ target }

const deleteTimeout = 5000 // ms

type deleted struct {
	start ids.Offset
	err   error
}

func (s *simulation) addDeleter(tp ids.TopicPartition) {
	d := &deleter{target{s: s, tp: tp}}
	s.after(s.between(0, 3000), d.delete)
}

// delete sends a DeleteRecords request, and the next one after the response.
func (d *deleter) delete() {
	again := func() { d.s.after(d.s.between(200, 3000), d.delete) }
	to, _ := d.leader()
	before := d.unused()
	if to == nil || before == 0 {
		again()
		return
	}
	id := partitionID{d.topic, d.tp.Partition}
	confirmed := d.s.checker.deleting(id, before)
	request(d.s, clientID, to, deleteTimeout, func(reply func(deleted)) {
		p, err := to.replicas.GetByID(id.topic, id.index)
		if err != nil {
			reply(deleted{err: err})
			return
		}
		start, err := p.DeleteRecords(before, nil)
		if err == nil {
			err = to.replicas.SaveLogStarts([]ids.TopicPartition{d.tp})
		}
		if err != nil {
			reply(deleted{err: err})
			return
		}
		p.WhenDeleted(start, func(err error) { reply(deleted{start, err}) })
	}, func(r deleted, err error) {
		if err == nil && r.err == nil {
			d.s.hit(DeletedRecords)
			confirmed(r.start)
		}
		again()
	})
}

// unused returns an offset before which all records were acknowledged and read. The last acknowledged batch of
// each producer remains, because a replica that copies the log learns from it the producer's sequence number.
func (d *deleter) unused() ids.Offset {
	before := ids.Offset(1 << 62)
	for _, p := range d.s.producers {
		if p.tp == d.tp {
			before = min(before, p.ackedAt.in(d.topic))
		}
	}
	for _, c := range d.s.consumers {
		if c.tp == d.tp && c.topic == d.topic {
			before = min(before, c.position)
		} else if c.tp == d.tp {
			return 0
		}
	}
	return before
}

// topicOffset is an offset in a partition of one topic id.
type topicOffset struct {
	topic  ids.TopicID
	offset ids.Offset
}

// in returns the offset if it is one of the given topic, and 0 if not.
func (o topicOffset) in(topic ids.TopicID) ids.Offset {
	if o.topic != topic {
		return 0
	}
	return o.offset
}

// deleting records that a client sends a DeleteRecords request. No log may start after the highest offset of these
// requests. It returns a function that records the confirmation, with the log start in the response. From then on, no
// leader may have the deleted records.
func (c *checker) deleting(id partitionID, before ids.Offset) (confirmed func(start ids.Offset)) {
	h, v, invoked := c.history(id), c.clientView(id), c.s.now
	h.deletable = max(h.deletable, before)
	i := len(v.Deletions)
	v.Deletions = append(v.Deletions, clienthistory.Deletion{Before: int64(before), Invoked: invoked})
	return func(start ids.Offset) {
		h.deleted = max(h.deleted, start)
		c.s.log("the records of %s-%d before %d are deleted, requested at %d ms", c.s.controller.topic(id.topic), id.index, start, invoked)
		v.Deletions[i] = clienthistory.Deletion{Before: int64(start), Invoked: invoked, Completed: c.s.now, Outcome: clienthistory.OK}
	}
}

// returned is called when a leader has records whose deletion was confirmed. This may only happen after a broker became
// the leader and was killed before it learned that, while no other replica was in sync: it has not saved its log start.
// The same holds for a follower that is elected after a crash.
func (c *checker) returned(n *node, id partitionID, start ids.Offset) {
	h := c.history(id)
	if !h.recovering {
		fail("broker %d leads %s-%d with a log that starts at %d; records before %d were deleted", n.id, c.s.controller.topic(id.topic), id.index, start, h.deleted)
	}
	c.s.log("deleted records of %s-%d return: the log starts at %d, not at %d", c.s.controller.topic(id.topic), id.index, start, h.deleted)
	h.returnedEnd = max(h.returnedEnd, h.deleted)
	h.deleted, h.start = start, start
	for i := range c.clientView(id).Deletions {
		c.clientView(id).Deletions[i].Outcome = clienthistory.Unknown
	}
}

// remoteStart returns the offset from which remote storage must be complete. Deleted records return only from the disks.
func (h *history) remoteStart() ids.Offset { return max(h.start, h.returnedEnd) }
