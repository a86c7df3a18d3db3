package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterShareGroupOffsets handles version 0. The group must be empty. It is created if it does
// not exist.
func (s *Service) AlterShareGroupOffsets(req *kmsg.AlterShareGroupOffsetsRequest, reply func(*kmsg.AlterShareGroupOffsetsResponse)) {
	answer := func(topics []kmsg.AlterShareGroupOffsetsResponseTopic, bad *modern.Refusal) {
		r := kmsg.NewPtrAlterShareGroupOffsetsResponse()
		r.Version = req.Version
		if r.Topics = topics; bad != nil {
			r.Topics, r.ErrorCode, r.ErrorMessage = nil, bad.Code, textOf(bad)
		}
		reply(r)
	}
	if bad := s.checkShareRequest(req.GroupID); bad != nil {
		answer(nil, bad)
		return
	}
	s.do(req.GroupID, func(sh *shard, now int64) runtime.Outcome {
		if bad := sh.checkShareGroup(req.GroupID); bad != nil {
			return runtime.Outcome{Done: func(_ int64, err error) { answer(nil, refusalOf(err, bad)) }}
		}
		allowed, refused := splitShareOffsetsBySource(s.topics, req)
		if len(refused) > 0 && len(allowed.Topics) == 0 { // the group must not be created either
			return runtime.Outcome{Done: func(_ int64, err error) { answer(refused, refusalOf(err, nil)) }}
		}
		topics, d, bad := sh.share.AlterOffsets(allowed, sh.context(now))
		topics = append(topics, refused...)
		init := d.Initialize
		d.Initialize = nil // the initialization is requested below, because the answer depends on its result
		return sh.share.outcome(d, func(_ int64, err error) {
			if err != nil || bad != nil || init == nil {
				answer(topics, refusalOf(err, bad))
				return
			}
			s.initializeStates(sh, init, func(errs []*kerr.Error) {
				setAlterErrors(topics, errs)
				answer(topics, nil)
			})
		})
	}, func(err error) { answer(nil, refusalOf(err, nil)) })
}

// setAlterErrors sets the errors of the partitions that have no error yet. errs has one entry for each
// of these partitions, in the same order.
func setAlterErrors(topics []kmsg.AlterShareGroupOffsetsResponseTopic, errs []*kerr.Error) {
	for i := range topics {
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			if p.ErrorCode != 0 {
				continue
			}
			if err := errs[0]; err != nil {
				p.ErrorCode, p.ErrorMessage = err.Code, &err.Description
			}
			errs = errs[1:]
		}
	}
}

// DeleteShareGroupOffsets handles version 0. The group must be empty.
func (s *Service) DeleteShareGroupOffsets(req *kmsg.DeleteShareGroupOffsetsRequest, reply func(*kmsg.DeleteShareGroupOffsetsResponse)) {
	answer := func(topics []kmsg.DeleteShareGroupOffsetsResponseTopic, bad *modern.Refusal) {
		r := kmsg.NewPtrDeleteShareGroupOffsetsResponse()
		r.Version = req.Version
		if r.Topics = topics; bad != nil {
			r.Topics, r.ErrorCode, r.ErrorMessage = nil, bad.Code, textOf(bad)
		}
		reply(r)
	}
	if bad := s.checkShareRequest(req.GroupID); bad != nil {
		answer(nil, bad)
		return
	}
	s.do(req.GroupID, func(sh *shard, now int64) runtime.Outcome {
		if bad := sh.checkShareGroup(req.GroupID); bad != nil {
			return runtime.Outcome{Done: func(_ int64, err error) { answer(nil, refusalOf(err, bad)) }}
		}
		partitions, topics, d, bad := sh.share.DeleteOffsets(req, sh.context(now))
		return sh.share.outcome(d, func(_ int64, err error) {
			if err != nil || bad != nil || len(partitions) == 0 {
				answer(topics, refusalOf(err, bad))
				return
			}
			s.deleteStates(sh, req.GroupID, partitions, func(errs []*kerr.Error) {
				deleted, gone := s.deletedTopics(partitions, errs)
				s.finishDeletion(req.GroupID, gone, func(err error) { answer(append(deleted, topics...), refusalOf(err, nil)) })
			})
		})
	}, func(err error) { answer(nil, refusalOf(err, nil)) })
}

// deletedTopics is called after partition states were deleted. It returns the answers for the topics
// of these partitions, and the ids of the topics without an error. errs[i] is the error of
// partitions[i]. All partitions of a topic are next to each other.
func (s *Service) deletedTopics(partitions []ids.TopicIDPartition, errs []*kerr.Error) (out []kmsg.DeleteShareGroupOffsetsResponseTopic, gone []ids.TopicID) {
	for i, tp := range partitions {
		if i == 0 || partitions[i-1].Topic != tp.Topic {
			r := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
			r.Topic, _ = s.topics.NameOf(tp.Topic)
			r.TopicID = tp.Topic
			out = append(out, r)
		}
		if err := errs[i]; err != nil {
			out[len(out)-1].ErrorCode, out[len(out)-1].ErrorMessage = err.Code, &err.Description
		}
	}
	for i := range out {
		if out[i].ErrorCode == 0 {
			gone = append(gone, out[i].TopicID)
		}
	}
	return out, gone
}

// finishDeletion records in the group that the states of these topics are deleted.
func (s *Service) finishDeletion(group string, topics []ids.TopicID, done func(error)) {
	s.do(group, func(sh *shard, _ int64) runtime.Outcome {
		o := sh.share.outcome(sh.share.StatesDeleted(group, topics), func(_ int64, err error) { done(err) })
		o.Records = append(sh.newPartitions.statesDeleted(group, topics), o.Records...)
		return o
	}, done)
}

// checkShareRequest validates a request independently of its group.
func (s *Service) checkShareRequest(group string) *modern.Refusal {
	switch {
	case !s.share.Enabled():
		return &modern.Refusal{Error: kerr.UnsupportedVersion}
	case group == "":
		return &modern.Refusal{Error: kerr.InvalidGroupID}
	}
	return nil
}

// checkShareGroup returns an error if the id belongs to a group that is not a share group.
func (sh *shard) checkShareGroup(id string) *modern.Refusal {
	if kind, g := sh.find(id); g != nil && kind != sh.share {
		return notFound("Group " + id + " is not a share group.")
	}
	return nil
}

// refusalOf converts err into a refusal. If err is nil, it returns the refusal `bad`.
func refusalOf(err error, bad *modern.Refusal) *modern.Refusal {
	if err == nil {
		return bad
	}
	return &modern.Refusal{Error: kerr.TypedErrorForCode(code(err))}
}

// textOf returns the message of a refusal. If there is no message, it returns Kafka's text for the
// error code.
func textOf(bad *modern.Refusal) *string {
	if bad.Message != "" {
		return &bad.Message
	}
	return &bad.Description
}
