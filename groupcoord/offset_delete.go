package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetDelete handles version 0.
func (s *Service) OffsetDelete(req *kmsg.OffsetDeleteRequest, reply func(*kmsg.OffsetDeleteResponse)) {
	known, unknown := s.splitDelete(req)
	answer := func(topics []kmsg.OffsetDeleteResponseTopic, code int16) {
		r := kmsg.NewPtrOffsetDeleteResponse()
		r.Version, r.ErrorCode = req.Version, code
		if code == 0 {
			r.Topics = mergeDeleted(unknown, topics)
		}
		reply(r)
	}
	if req.Group == "" {
		answer(nil, kerr.InvalidGroupID.Code)
		return
	}
	s.do(req.Group, func(sh *shard, _ int64) runtime.Outcome {
		var records, starts []runtime.Record
		var topics []kmsg.OffsetDeleteResponseTopic
		bad := kerr.GroupIDNotFound
		if _, g := sh.find(req.Group); g != nil {
			if bad = g.CheckOffsetDelete(); bad == nil {
				records, topics = sh.offsets.Delete(known, g.Subscribed)
				starts = sh.newPartitions.offsetsDeleted(known, g)
			}
		}
		return runtime.Outcome{Records: append(starts, records...), Split: true, Done: func(_ int64, err error) {
			if err != nil {
				answer(nil, code(err))
				return
			}
			s.count.deleted.Add(uint64(len(records)))
			answer(topics, codeOf(bad))
		}}
	}, func(err error) { answer(nil, code(err)) })
}

// splitDelete separates partitions that exist from those that do not.
func (s *Service) splitDelete(req *kmsg.OffsetDeleteRequest) (*kmsg.OffsetDeleteRequest, []kmsg.OffsetDeleteResponseTopic) {
	known := *req
	known.Topics = nil
	var unknown []kmsg.OffsetDeleteResponseTopic
	for _, t := range req.Topics {
		n := s.topics.Partitions(t.Topic)
		var here []kmsg.OffsetDeleteRequestTopicPartition
		gone := kmsg.NewOffsetDeleteResponseTopic()
		gone.Topic = t.Topic
		for _, p := range t.Partitions {
			if p.Partition >= 0 && p.Partition < n {
				here = append(here, p)
				continue
			}
			r := kmsg.NewOffsetDeleteResponseTopicPartition()
			r.Partition, r.ErrorCode = p.Partition, kerr.UnknownTopicOrPartition.Code
			gone.Partitions = append(gone.Partitions, r)
		}
		if len(gone.Partitions) > 0 {
			unknown = append(unknown, gone)
		}
		if t.Partitions = here; len(here) > 0 {
			known.Topics = append(known.Topics, t)
		}
	}
	return &known, unknown
}

func mergeDeleted(first, more []kmsg.OffsetDeleteResponseTopic) []kmsg.OffsetDeleteResponseTopic {
	at := make(map[string]int, len(first))
	for i := range first {
		at[first[i].Topic] = i
	}
	for _, t := range more {
		if i, ok := at[t.Topic]; ok {
			first[i].Partitions = append(first[i].Partitions, t.Partitions...)
			continue
		}
		first = append(first, t)
	}
	return first
}
