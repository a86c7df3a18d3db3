package registry

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// reader builds the state. Only the goroutine of Store.follow uses it.
type reader struct {
	store *Store
	view
	lastEpoch *int32 // of the batch before next
	// published is the snapshot of the state, or nil if the state has changed since.
	published *subjects.State
	// complete is set when the reader has reached the end once. A later gap in the offsets may hide a tombstone.
	complete  bool
	protectAt time.Time // of the next attempt to protect the topic
}

const (
	fetchBytes       = 4 << 20
	maxSkippedLogged = 20
)

var (
	errRestoring  = errors.New("gregor restore has not finished it")
	errReadsAgain = errors.New("this broker reads it again")
)

// catchUp reads all committed records and publishes the result. Without certain, it assumes that this broker's metadata is current.
func (r *reader) catchUp(certain bool) error {
	s, img := r.store, r.store.o.Image()
	t := cmp.Or(img.Topics.ByName(ids.SchemasTopic), &image.Topic{})
	if t.ID != r.topic {
		r.reset(t.ID)
	}
	var err error
	switch p := t.Partition(0); {
	case p == nil && certain:
		err = s.confirmAbsence()
	case p == nil:
	case isRestoring(img.Configs.Topic(ids.SchemasTopic)):
		err = errRestoring
	default:
		err = r.readFrom(ids.LeaderAndEpoch{Leader: p.Leader, Epoch: p.LeaderEpoch})
	}
	if err != nil {
		return err
	}
	if r.published == nil {
		r.published = r.state.Snapshot()
	}
	r.complete = true
	r.compareHighestIDs(img)
	published := r.view
	published.state = r.published
	s.current.Store(&published)
	if r.state.HighestStoredID() > recordedID(img) {
		signal(s.unrecorded)
	}
	// Without schemas, the topic may be that of an application. A mirror gives it the settings of its source.
	if r.state.Len() > 0 && !isMirrored(img) && time.Now().After(r.protectAt) {
		r.protectAt = time.Now().Add(time.Minute)
		s.running.Go(s.protectTopic)
	}
	return nil
}

// reset begins again at the start of a topic.
func (r *reader) reset(topic ids.TopicID) {
	state := subjects.NewState()
	state.KeepIDsOf(r.state)
	*r = reader{store: r.store, view: view{state: state, topic: topic}}
}

func (r *reader) readFrom(leader ids.LeaderAndEpoch) error {
	if leader.Leader == ids.NoNode {
		return kerr.LeaderNotAvailable
	}
	s := r.store
	log := logread.Reader{Committed: true, MaxBytes: fetchBytes, Send: func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		return s.leaders.DoWhileLeader(ctx, leader.Leader, partition, requestTimeout, req)
	}}
	at := logread.Position{Topic: ids.SchemasTopic, TopicID: r.topic, LeaderEpoch: int32(leader.Epoch), MaxBytes: fetchBytes}
	// Unlike Fetch, ListOffsets fails while the high watermark of a new leader may be too low (KIP-207).
	asked := []int64{logread.End}
	if r.next == 0 {
		asked = append(asked, logread.Start)
	}
	listed := log.List(s.ctx, []logread.Position{at}, asked...)[0]
	if listed.Err != nil {
		return listed.Err
	}
	if r.next == 0 {
		r.next = ids.Offset(listed.Offsets[1])
	}
	end := ids.Offset(listed.Offsets[0])
	for verified := r.leader == leader && r.next == end; !verified || r.next < end; verified = true {
		at.Offset, at.LastEpoch = int64(r.next), r.lastEpoch
		answers, _ := log.Fetch(s.ctx, at)
		if err := r.apply(&answers[0]); err != nil {
			return err
		}
		if r.next < end && int64(r.next) == at.Offset {
			return logread.ErrNoRecords
		}
	}
	r.leader = leader
	return nil
}

func (r *reader) apply(a *logread.Answer) error {
	if errors.Is(a.Err, kerr.OffsetOutOfRange) || a.Err == nil && a.DivergingEpoch.EndOffset >= 0 {
		r.store.o.Logger.Error("Retention, a lost disk or an unclean election has removed records of "+ids.SchemasTopic+"; import the missing schemas with their ids",
			zap.Int64("read_up_to", int64(r.next)))
		r.reset(r.topic)
		return errReadsAgain
	}
	for b, err := range a.Batches(0) {
		if err != nil {
			return err
		}
		if r.complete && b.NextOffset()-r.next != ids.Offset(b.Count()) {
			r.reset(r.topic)
			return errReadsAgain
		}
		if r.published = nil; !b.Hidden {
			if err := r.state.ApplyBatch(b.View, r.logSkipped); err != nil {
				return err
			}
		}
		r.store.writer.noteCommitted(b.View)
		r.next, r.lastEpoch = b.NextOffset(), new(int32(b.LeaderEpoch()))
	}
	return nil
}

func (r *reader) logSkipped(offset ids.Offset, err error) {
	if r.skipped == 0 {
		r.firstSkipped = offset
	}
	r.skipped++
	r.skippedAt = time.Now()
	if r.skipped <= maxSkippedLogged {
		r.store.o.Logger.Warn("The schema registry skips a record of "+ids.SchemasTopic, zap.Int64("offset", int64(offset)), zap.Error(err))
	}
}
