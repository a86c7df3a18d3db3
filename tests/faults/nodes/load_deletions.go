package nodes

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// startDeletions deletes the records that a consumer has read, again and again.
func startDeletions(r *run) (func() error, error) {
	s, err := r.newStream("deletions", 1)
	if err != nil {
		return nil, err
	}
	s.newProducer("", load.AcksAll).produce(4) // a new replica cannot know an idempotent producer whose records are deleted
	s.lookUp()
	position := s.follow()
	s.deleteRecords(100*time.Millisecond, func() int64 { return position(0) })
	return nil, nil
}

// deleteRecords deletes the records of the first partition before an offset, again and again.
func (s *stream) deleteRecords(pause time.Duration, offset func() int64) *progress {
	r := s.r
	// DeleteRecords waits for all replicas on brokers that are not fenced, so a sick follower may stop it.
	deleted := r.watch(&progress{name: "DeleteRecords of " + s.topic, healthy: true})
	r.write(func(ctx context.Context) {
		r.every(ctx, pause, func(ctx context.Context) {
			d := history.Deletion{Before: offset(), Invoked: r.now()}
			s.edit(0, func(h *history.Partition) { h.Deletions = append(h.Deletions, d) }) // readers may see its effect before the answer
			var before kadm.Offsets
			before.AddOffset(s.topic, 0, d.Before, -1)
			resp, err := r.admin.DeleteRecords(ctx, before)
			if d.Completed = r.now(); errors.Join(err, resp.Error()) == nil {
				if d.Invoked > r.fullUntil.Load() { // a disk without any space cannot save the log start, and the storm may restart its broker
					d.Outcome = history.OK
				}
				deleted.mark(d.Invoked)
			}
			s.edit(0, func(h *history.Partition) { h.Deletions[len(h.Deletions)-1] = d })
		})
	})
	return deleted
}
