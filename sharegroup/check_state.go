package sharegroup

import (
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// An administrator may change or delete the offsets of a group without members, and the leaders of its partitions
// are not told. A share partition can outlive the members: a hung member's session lasts as long as its connection.
// The partition therefore reads the stored state again before it gives records to a member that may have joined since.

// uncheckedAfterMs is the time without fetches after which a member of an old session may have left and joined again.
const uncheckedAfterMs = 5000

// stateCheck has the members that wait for a comparison of the window with the stored state.
type stateCheck struct {
	running bool
	failed  bool            // the last check has had no result, so the next fetch repeats it without waiting
	current map[string]bool // members that wait for the running check
	next    map[string]bool // members that came after the running check had begun
	usedAt  int64           // time of the last fetch, in ms
	end     ids.Offset      // Partition.storedEnd when the running check began
	version int64           // failedJobs.storedVersion at that time
}

func (c *stateCheck) delays(member string) bool { return c.current[member] || c.next[member] }

// Admit must be called for each fetch, before Acquire. The parameter `added` is true if the partition is new in the
// member's session.
func (p *Partition) Admit(member string, added bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, now := &p.check, p.service.Clock()
	if added { // clients drop the acknowledgements of their earlier sessions
		delete(p.unanswered, member)
	}
	unchecked := added || now-c.usedAt > uncheckedAfterMs
	c.usedAt = now
	if p.err != nil {
		return
	}
	if unchecked {
		if c.next == nil {
			c.next = map[string]bool{}
		}
		c.next[member] = true
	}
	if (unchecked || c.failed) && !c.running {
		p.checkState()
	}
}

// Current returns p, or the share partition that replaces it if the stored state was changed.
func (p *Partition) Current() *Partition {
	if p.stale.Load() {
		if next := p.service.Partition(p.key, p.leader); next != nil {
			return next
		}
	}
	return p
}

// checkState reads the stored state. The caller holds p.mu.
func (p *Partition) checkState() {
	c := &p.check
	c.running, c.current, c.next, c.end = true, c.next, nil, p.storedEnd
	c.version = p.failed.storedVersion
	p.service.States.Read(p.key, p.leader, p.stateRead)
}

// endOf returns the offset after the last record that a state describes without its checkpoint, which Apache Kafka does not store.
func endOf(s *deliverystate.State) ids.Offset {
	end := s.StartOffset
	if n := len(s.Batches); n > 0 {
		end = max(end, s.Batches[n-1].Last+1)
	}
	return end
}

// stateRead ends a check. If the coordinator is not available, the members continue with the window. The check
// must then be repeated: an outdated window that has finished all records makes no write that could be fenced.
func (p *Partition) stateRead(s deliverystate.State, err *kerr.Error) {
	p.mu.Lock()
	// Two resets can have the same epoch, and Apache Kafka reuses those of a deleted group, so the offsets count too.
	// The start offset may also be the same, because a record that waits keeps it from moving.
	differs := s.StartOffset < p.storedStart || s.StartOffset > p.window.Start() || max(endOf(&s), s.Checkpoint.Limit()) < p.check.end
	mayLackRedrive := p.check.version != p.failed.version
	replaced := s.StateEpoch != p.stateEpoch || differs && !mayLackRedrive
	p.mu.Unlock()
	if err == nil && replaced || err != nil && err.Code == kerr.InvalidRequest.Code { // the state is deleted
		err = kerr.FencedStateEpoch
	}
	if err != nil {
		p.dropIfInvalid(err)
	}
	p.mu.Lock()
	p.check.running, p.check.current, p.check.failed = false, nil, err != nil
	if len(p.check.next) > 0 && p.err == nil {
		p.checkState()
	}
	p.mu.Unlock()
	p.changed()
}
