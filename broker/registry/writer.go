package registry

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// writer has the state of this broker's changes, which it makes one at a time.
type writer struct {
	turn slots
	sent atomic.Pointer[sentBatch]

	// The holder of turn uses these fields.
	rivalChecked time.Time
	hasRival     bool
}

// sentBatch lets a writer whose response was lost find out that its records are stored.
type sentBatch struct {
	batch     batch.View
	committed atomic.Bool
}

func (w *writer) noteCommitted(v batch.View) {
	if sent := w.sent.Load(); sent != nil && sent.batch.BaseOffset() == v.BaseOffset() && bytes.Equal(sent.batch.Payload(), v.Payload()) {
		sent.committed.Store(true)
	}
}

// Write stores the records that decide returns, and calls it again if another change was stored first. It must follow a Sync.
// After an error with the code subjects.TimedOut, the change may still take effect, but only before any other change.
func (s *Store) Write(ctx context.Context, decide func(*subjects.State) ([]subjects.Record, error)) error {
	if !s.writer.turn.take(ctx) {
		return errNotStored(errors.New("earlier changes still wait"))
	}
	defer s.writer.turn.release()
	defer s.writer.sent.Store(nil)
	if err := s.refuseRival(ctx); err != nil {
		return err
	}
	for v := s.current.Load(); ; {
		records, err := decide(v.state)
		if err != nil || len(records) == 0 {
			return err
		}
		var stored bool
		if v.lostID != 0 {
			v, err = s.skipLostIDs(ctx, v)
		} else {
			v, stored, err = s.writeAt(ctx, v, records)
		}
		if stored || err != nil {
			return err
		}
	}
}

// writeAt tries until the records are stored, or until it can return a view with another state.
func (s *Store) writeAt(ctx context.Context, v *view, records []subjects.Record) (_ *view, stored bool, _ error) {
	b, err := subjects.Batch(records, v.next, s.o.Now().UnixMilli())
	if err != nil {
		return nil, false, err
	}
	sent := &sentBatch{batch: b}
	s.writer.sent.Store(sent)
	for decidedOn, delay := v.state, time.Millisecond; ; delay = min(2*delay, retryDelay) {
		if v.topic.IsZero() {
			err = s.createTopic(ctx, false)
		} else if err = s.append(ctx, v, b); err == nil {
			_, _ = s.SyncBriefly(ctx) // only saves the next change an attempt
			return nil, true, nil
		}
		if subjects.CodeOf(err) != 0 {
			return nil, false, err
		}
		if _, unread := s.Sync(ctx); unread != nil {
			return nil, false, errNotStored(cmp.Or(err, unread))
		}
		if v = s.current.Load(); v.state != decidedOn || v.next != b.BaseOffset() {
			return v, sent.committed.Load(), nil
		}
		if !sleep.For(ctx, delay) {
			return nil, false, errNotStored(err)
		}
	}
}

func errNotStored(cause error) error {
	return subjects.Errorf(subjects.TimedOut, "The change was not confirmed in time, so try again: topic %s: %v", ids.SchemasTopic, cause)
}

// append returns a *subjects.Error if another attempt cannot succeed.
func (s *Store) append(ctx context.Context, v *view, b batch.View) error {
	if isMirrored(s.o.Image()) {
		return errMirrored
	}
	if err := s.requireCompaction(ctx); err != nil {
		return err
	}
	b = slices.Clone(b)
	b.SetLeaderEpoch(v.leader.Epoch)
	p := kmsg.ProduceRequestTopicPartition{Records: []byte{}}
	extensions.SchemasBatchTag.Set(&p.UnknownTags, b)
	req := &kmsg.ProduceRequest{Version: 13, Acks: -1, TimeoutMillis: int32(requestTimeout.Milliseconds() / 2),
		Topics: []kmsg.ProduceRequestTopic{{Topic: ids.SchemasTopic, TopicID: v.topic, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}}
	answer, err := s.leaders.DoWhileLeader(ctx, v.leader.Leader, partition, requestTimeout, req)
	resp, ok := answer.(*kmsg.ProduceResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return cmp.Or(err, logread.ErrNoAnswer)
	}
	switch err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); {
	case err == nil || kerr.IsRetriable(err):
		return err
	case err == kerr.OffsetOutOfRange:
		return errors.New("an earlier change is not replicated yet")
	case err == kerr.MessageTooLarge || err == kerr.RecordListTooLarge:
		return subjects.Errorf(subjects.TooLarge, "The change has %d bytes: raise max.message.bytes of the topic %s.", len(b), ids.SchemasTopic)
	case err == kerr.PolicyViolation: // the leader's metadata differs from this broker's, so the next attempt decides
		return errors.New("its leader says that it is closed")
	case err == kerr.InvalidRecord:
		return subjects.Errorf(subjects.StoreFailed, "Broker %d leads %s, but is Apache Kafka: move that topic to brokers that run gregor.", v.leader.Leader, ids.SchemasTopic)
	}
	return subjects.Errorf(subjects.StoreFailed, "Broker %d refuses to write to %s: %v", v.leader.Leader, ids.SchemasTopic, explainDenial(err))
}

// rivalGroup is the default group in which Confluent's registry and Karapace elect their writer.
const rivalGroup = "schema-registry"

// refuseRival returns an error while another registry runs, because its writes have no condition.
// If the group's coordinator does not answer, its last answer counts.
func (s *Store) refuseRival(ctx context.Context) error {
	w, t := &s.writer, s.o.Image().Topics.ByName(ids.OffsetsTopic)
	if t != nil && (w.hasRival || time.Since(w.rivalChecked) > briefWait) {
		tp := ids.TopicPartition{Topic: t.Name, Partition: staterecords.PartitionFor(rivalGroup, int32(len(t.Partitions)))}
		answer, _ := s.leaders.DoWhileLeader(ctx, t.Partition(tp.Partition).Leader, tp, briefWait/2, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{rivalGroup}})
		if resp, ok := answer.(*kmsg.DescribeGroupsResponse); ok && len(resp.Groups) == 1 && resp.Groups[0].ErrorCode == 0 {
			w.hasRival = len(resp.Groups[0].Members) > 0 && resp.Groups[0].ProtocolType == "sr"
		}
		w.rivalChecked = time.Now()
	}
	if w.hasRival {
		return subjects.Errorf(subjects.NotPermitted, "Another registry runs in the group %s, and could give out the same ids: stop it, or send changes to it.", rivalGroup)
	}
	return nil
}
