package registry

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

const (
	// checkTimeout is longer than the hand-over of a partition takes.
	checkTimeout = 5 * time.Second
	// skippedMemory is the time for which invalid records are reported. They may stay in the topic indefinitely.
	skippedMemory = time.Hour
)

// Check reads the topic to its end, and looks for a reason why a change would be refused. It changes nothing, and
// finds nothing if the Store is not in use.
func (s *Store) Check(ctx context.Context) (h extensions.RegistryHealth) {
	s.mu.Lock()
	started := s.started
	s.mu.Unlock()
	if !started {
		return h
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if _, err := s.Sync(ctx); err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		h.Unreadable = cmp.Or(s.roundErr, logread.ErrNoAnswer).Error()
		return h
	}
	v := s.current.Load()
	h.LostID = v.lostID
	if time.Since(v.skippedAt) < skippedMemory {
		h.Skipped, h.FirstSkipped = v.skipped, v.firstSkipped
	}
	if err := s.checkWrite(ctx, v); subjects.CodeOf(err) != 0 { // other errors pass by themselves
		h.Unwritable = err.Error()
	}
	return h
}

func (s *Store) checkWrite(ctx context.Context, v *view) error {
	if !s.writer.turn.take(ctx) {
		return ctx.Err()
	}
	defer s.writer.turn.release()
	if err := s.refuseRival(ctx); err != nil {
		return err
	}
	if v.topic.IsZero() {
		return s.createTopic(ctx, true)
	}
	req := &kmsg.MetadataRequest{Version: 12, IncludeTopicAuthorizedOperations: true,
		Topics: []kmsg.MetadataRequestTopic{{Topic: new(ids.SchemasTopic)}}}
	answer, err := s.leaders.Do(ctx, v.leader.Leader, req)
	resp, ok := answer.(*kmsg.MetadataResponse)
	if !ok || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
		return cmp.Or(err, logread.ErrNoAnswer)
	}
	if resp.Topics[0].AuthorizedOperations&(1<<kmsg.ACLOperationWrite) == 0 {
		return subjects.Errorf(subjects.StoreFailed, "%v", errBrokerDenied)
	}
	return nil
}
