package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetFetch handles versions 1–10. Before version 8 a request names one group. Such a request is
// converted to the newer form, and its answer back to the older form.
func (s *Service) OffsetFetch(req *kmsg.OffsetFetchRequest, reply func(*kmsg.OffsetFetchResponse)) {
	groups := req.Groups
	if req.Version < 8 {
		groups = []kmsg.OffsetFetchRequestGroup{oneGroup(req)}
	}
	all := newFanIn(len(groups), func(out []kmsg.OffsetFetchResponseGroup) {
		r := kmsg.NewPtrOffsetFetchResponse()
		r.Version = req.Version
		if req.Version >= 8 {
			r.Groups = out
		} else {
			asOneGroup(r, &out[0])
		}
		reply(r)
	})
	named := frame.Repeats[string]{}
	for i := range groups {
		if named.TooMany(groups[i].Group) {
			refused := kmsg.NewOffsetFetchResponseGroup()
			refused.Group, refused.ErrorCode = groups[i].Group, kerr.InvalidRequest.Code
			all.set(i, refused)
			continue
		}
		s.fetchGroup(&groups[i], req, func(g kmsg.OffsetFetchResponseGroup) { all.set(i, g) })
	}
}

func oneGroup(req *kmsg.OffsetFetchRequest) kmsg.OffsetFetchRequestGroup {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = req.Group
	if req.Topics == nil && req.Version >= 2 {
		return g // without a list of topics, the request asks for all offsets of the group
	}
	g.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, len(req.Topics))
	for i := range req.Topics {
		g.Topics[i] = kmsg.NewOffsetFetchRequestGroupTopic()
		g.Topics[i].Topic, g.Topics[i].Partitions = req.Topics[i].Topic, req.Topics[i].Partitions
	}
	return g
}

func asOneGroup(r *kmsg.OffsetFetchResponse, g *kmsg.OffsetFetchResponseGroup) {
	r.ErrorCode = g.ErrorCode
	r.Topics = make([]kmsg.OffsetFetchResponseTopic, len(g.Topics))
	for i := range g.Topics {
		t := &r.Topics[i]
		*t = kmsg.NewOffsetFetchResponseTopic()
		t.Topic = g.Topics[i].Topic
		t.Partitions = make([]kmsg.OffsetFetchResponseTopicPartition, len(g.Topics[i].Partitions))
		for j, p := range g.Topics[i].Partitions {
			t.Partitions[j] = kmsg.OffsetFetchResponseTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata, ErrorCode: p.ErrorCode,
			}
		}
	}
}

// fetchGroup fetches the offsets of one group. It first stores which of the partitions are new.
// A request for all offsets gets them as they are stored, so that tools can see and copy an offset whose record was deleted.
func (s *Service) fetchGroup(g *kmsg.OffsetFetchRequestGroup, req *kmsg.OffsetFetchRequest, done func(kmsg.OffsetFetchResponseGroup)) {
	failed := func(err error) { done(fetchFailed(g, req.Version, fetchCode(err))) }
	read := func(sh *shard, now int64) runtime.Outcome {
		known, unknown := s.splitFetch(g, req.Version)
		likeKafka := s.policy(g.Group).StartsLikeKafka
		out := sh.fetchOffsets(known, req, likeKafka, now)
		if out.ErrorCode == 0 {
			out.Topics = append(out.Topics, unknown...)
		}
		return runtime.Outcome{Done: func(_ int64, err error) {
			switch {
			case err != nil:
				failed(err)
			case likeKafka || g.Topics == nil:
				done(out)
			default:
				s.skipDeleted(&out, func() { done(out) })
			}
		}}
	}
	s.do(g.Group, func(sh *shard, now int64) runtime.Outcome {
		records := sh.newPartitions.beforeFetch(g)
		if len(records) == 0 {
			return read(sh, now)
		}
		// The answer is the same without the records. If they fail, the group may only get a start once more.
		return runtime.Outcome{Records: records, Split: true, Done: func(int64, error) { s.do(g.Group, read, failed) }}
	}, failed)
}

// fetchOffsets returns the answer for one group, whose topics have their names and ids.
func (sh *shard) fetchOffsets(g *kmsg.OffsetFetchRequestGroup, req *kmsg.OffsetFetchRequest, likeKafka bool, now int64) kmsg.OffsetFetchResponseGroup {
	memberID := ""
	if g.MemberID != nil {
		memberID = *g.MemberID
	}
	_, committed := sh.find(g.Group)
	if committed != nil {
		if bad := committed.CheckFetch(memberID, g.MemberEpoch); bad != nil {
			return fetchFailed(g, req.Version, bad.Code)
		}
	}
	image := sh.image()
	if sh.keeper.restores(g.Group) || !likeKafka && sh.newPartitions.awaitsMetadata(g, image, now) {
		return fetchFailed(g, req.Version, kerr.CoordinatorLoadInProgress.Code)
	}
	out := sh.offsets.Fetch(g, committed != nil, req.RequireStable)
	if committed != nil && !likeKafka {
		v := sh.newPartitions.view(g.Group, committed, image)
		if g.Topics == nil {
			sh.newPartitions.addTo(&out, v, image, req.RequireStable)
		} else {
			startAtZero(&out, v, image)
		}
	}
	if g.Topics == nil && req.Version >= fetchByTopicID {
		out.Topics = sh.s.withIDs(out.Topics)
	}
	return out
}

// splitFetch sets the topic names or ids that the request version lacks, and returns the answers for
// unknown topics separately. For a topic name, it sets the id of the current topic with this name.
// Offsets of a deleted topic with the same name are therefore not returned.
func (s *Service) splitFetch(g *kmsg.OffsetFetchRequestGroup, version int16) (*kmsg.OffsetFetchRequestGroup, []kmsg.OffsetFetchResponseGroupTopic) {
	if g.Topics == nil {
		return g, nil
	}
	known := *g
	known.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(g.Topics))
	var unknown []kmsg.OffsetFetchResponseGroupTopic
	for _, t := range g.Topics {
		if version < fetchByTopicID {
			id, _ := s.topics.IDOf(t.Topic)
			t.TopicID = id
		} else if name, ok := s.topics.NameOf(ids.TopicID(t.TopicID)); ok {
			t.Topic = name
		} else {
			unknown = append(unknown, refuseFetch(&t, kerr.UnknownTopicID.Code))
			continue
		}
		known.Topics = append(known.Topics, t)
	}
	return &known, unknown
}

// withIDs sets the ids of topics and removes the topics that have no id.
func (s *Service) withIDs(topics []kmsg.OffsetFetchResponseGroupTopic) []kmsg.OffsetFetchResponseGroupTopic {
	out := topics[:0]
	for _, t := range topics {
		if id, ok := s.topics.IDOf(t.Topic); ok {
			t.TopicID = id
			out = append(out, t)
		}
	}
	return out
}

// refuseFetch returns the answer for a topic with an error.
func refuseFetch(t *kmsg.OffsetFetchRequestGroupTopic, code int16) kmsg.OffsetFetchResponseGroupTopic {
	out := kmsg.NewOffsetFetchResponseGroupTopic()
	out.Topic, out.TopicID = t.Topic, t.TopicID
	for _, n := range t.Partitions {
		p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
		empty := ""
		p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode = n, -1, -1, &empty, code
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

// fetchFailed returns the answer for a whole group with an error. Version 1 has no error
// field for the group, so the error is set for each partition.
func fetchFailed(g *kmsg.OffsetFetchRequestGroup, version, code int16) kmsg.OffsetFetchResponseGroup {
	out := kmsg.NewOffsetFetchResponseGroup()
	out.Group = g.Group
	if version >= 2 {
		out.ErrorCode = code
		return out
	}
	for i := range g.Topics {
		out.Topics = append(out.Topics, refuseFetch(&g.Topics[i], code))
	}
	return out
}
