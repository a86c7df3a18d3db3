package groupcoord

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// LogEnd describes the end of one partition: the offset after the last record that consumers may read,
// or the error if this offset could not be determined.
type LogEnd struct {
	Offset ids.Offset
	Err    *kerr.Error
	// Records is an upper bound for the records in the backlog of a share group, if Counted is true. Apache Kafka
	// does not count them.
	Records int64
	Counted bool
	Outlook *extensions.Outlook // nil if the leader is Apache Kafka
	// TruncatedStart is nil, unless the state describes records that the log has lost. It then replaces the start offset.
	TruncatedStart *ids.Offset
}

// Start returns the offset before which a share group has finished all records.
func (e LogEnd) Start(s *deliverystate.State) ids.Offset {
	if e.TruncatedStart != nil {
		return *e.TruncatedStart
	}
	return s.StartOffset
}

// Lag returns the number of unfinished records of a share group. s.HasLag must be true.
func (e LogEnd) Lag(s *deliverystate.State) int64 {
	if e.TruncatedStart != nil {
		return e.Records
	}
	if e.Counted {
		return min(e.Records, s.Lag(e.Offset))
	}
	return s.Lag(e.Offset)
}

// unknownLag is the lag of a partition from which the group has not read yet.
const unknownLag = -1

// DescribeShareGroupOffsets handles versions 0–1. If a group or a topic does not exist, the response
// contains neither offsets nor an error for it, as in Kafka.
func (s *Service) DescribeShareGroupOffsets(req *kmsg.DescribeShareGroupOffsetsRequest, reply func(*kmsg.DescribeShareGroupOffsetsResponse)) {
	all := newFanIn(len(req.Groups), func(groups []kmsg.DescribeShareGroupOffsetsResponseGroup) {
		r := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
		r.Version, r.Groups = req.Version, groups
		reply(r)
	})
	named := frame.Repeats[string]{}
	for i := range req.Groups {
		g := &req.Groups[i]
		answer := func(d *shareOffsets) { all.set(i, d.describe(g)) }
		switch {
		case !s.share.Enabled():
			answer(&shareOffsets{bad: &modern.Refusal{Error: kerr.UnsupportedVersion}})
		case named.TooMany(g.GroupID):
			answer(&shareOffsets{bad: &modern.Refusal{Error: kerr.InvalidRequest}})
		default:
			readGroup(s, g.GroupID, func(sh *shard) *shareOffsets { return sh.requestedOffsets(g) },
				func(err error) *shareOffsets { return &shareOffsets{bad: refusalOf(err, nil)} },
				func(d *shareOffsets) { s.readShareOffsets(g.GroupID, d, answer) })
		}
	}
}

// shareOffsets are the offsets of a share group, or the reason why there are none.
type shareOffsets struct {
	bad        *modern.Refusal
	partitions []sharePartition // all partitions of a topic are next to each other
	readsWhole bool             // the request asks for more than the summaries of the states
}

// sharePartition is a partition together with the state that a share group has for it.
type sharePartition struct {
	topic      string
	id         ids.TopicID // zero: the topic does not exist
	partition  int32
	state      deliverystate.State
	unfinished deliverystate.Backlog
	whole      *deliverystate.State // nil unless the state was read with its batches
	end        LogEnd
}

// requestedOffsets returns the partitions that the request names. If the request names no topics, it
// returns all partitions for which the group has a state.
func (sh *shard) requestedOffsets(req *kmsg.DescribeShareGroupOffsetsRequestGroup) *shareOffsets {
	d := &shareOffsets{readsWhole: failures.Tag.In(&req.UnknownTags) || deliverystate.StateTag.In(&req.UnknownTags)}
	named := frame.Repeats[ids.TopicPartition]{}
	for _, t := range req.Topics {
		id, _ := sh.s.topics.IDOf(t.Topic)
		for _, p := range t.Partitions {
			part := sharePartition{topic: t.Topic, id: id, partition: p}
			if named.TooMany(ids.TopicPartition{Topic: t.Topic, Partition: p}) {
				part.end.Err = kerr.InvalidRequest
			}
			d.partitions = append(d.partitions, part)
		}
	}
	if g := sh.share.Get(req.GroupID); g != nil && req.Topics == nil {
		for _, tp := range g.Initialized(sh.image()) {
			name, _ := sh.s.topics.NameOf(tp.Topic)
			d.partitions = append(d.partitions, sharePartition{topic: name, id: tp.Topic, partition: tp.Partition})
		}
	}
	return d
}

// readShareOffsets reads the states of the partitions. For each partition whose lag can be computed,
// it then also reads the end offset of the log.
func (s *Service) readShareOffsets(group string, d *shareOffsets, done func(*shareOffsets)) {
	if d.bad != nil {
		done(d)
		return
	}
	all := newFanIn(len(d.partitions), func([]struct{}) { s.readLogEnds(d, done) })
	for i := range d.partitions {
		p := &d.partitions[i]
		p.state = deliverystate.State{StartOffset: -1, DeliveryCompleteCount: -1}
		if p.end.Err != nil || p.id.IsZero() || p.partition < 0 || p.partition >= s.topics.Partitions(p.topic) { // the persister would wait for a state that cannot exist
			all.set(i, struct{}{})
			continue
		}
		key := deliverystate.Key{Group: group, TopicID: p.id, Partition: p.partition}
		s.readShareState(key, p, d.readsWhole, func() { all.set(i, struct{}{}) })
	}
}

// readShareState reads the summary of a state. If records after its start offset are finished, it also reads which.
func (s *Service) readShareState(key deliverystate.Key, p *sharePartition, readsWhole bool, done func()) {
	s.share.States.ReadSummary(key, ids.NoEpoch, func(summary deliverystate.State, err *kerr.Error) {
		if err == nil {
			p.state, p.unfinished = summary, summary.Backlog(key)
		}
		if p.state.DeliveryCompleteCount <= 0 && !readsWhole {
			done()
			return
		}
		s.share.States.Read(key, ids.NoEpoch, func(state deliverystate.State, err *kerr.Error) {
			if err == nil {
				// Another broker returns these fields only with the summary.
				state.Epochs, state.DeliveryCompleteCount = summary.Epochs, summary.DeliveryCompleteCount
				p.unfinished, p.whole = state.Backlog(key), &state
			}
			if err != nil && readsWhole && err.Code != kerr.InvalidRequest.Code { // that code means that there is no state
				p.end.Err = err
			}
			done()
		})
	})
}

func (s *Service) readLogEnds(d *shareOffsets, done func(*shareOffsets)) {
	var asked []deliverystate.Backlog
	var at []*sharePartition
	for i := range d.partitions {
		if p := &d.partitions[i]; p.state.HasLag() && p.end.Err == nil {
			asked, at = append(asked, p.unfinished), append(at, p)
		}
	}
	if len(asked) == 0 {
		done(d)
		return
	}
	s.logEnds(asked, func(ends []LogEnd) {
		for i, end := range ends {
			at[i].end = end
		}
		done(d)
	})
}

// describe returns the group's entry in the response.
func (d *shareOffsets) describe(asked *kmsg.DescribeShareGroupOffsetsRequestGroup) kmsg.DescribeShareGroupOffsetsResponseGroup {
	wantsOutlook := extensions.OutlookTag.In(&asked.UnknownTags)
	wantsRanges := extensions.UnfinishedTag.In(&asked.UnknownTags)
	r := kmsg.NewDescribeShareGroupOffsetsResponseGroup()
	if r.GroupID = asked.GroupID; d.bad != nil {
		r.ErrorCode, r.ErrorMessage = d.bad.Code, textOf(d.bad)
		return r
	}
	for i := range d.partitions {
		p := &d.partitions[i]
		if i == 0 || d.partitions[i-1].topic != p.topic {
			t := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
			t.Topic, t.TopicID = p.topic, p.id
			r.Topics = append(r.Topics, t)
		}
		t := &r.Topics[len(r.Topics)-1]
		entry := p.describe()
		if wantsOutlook && p.end.Outlook != nil {
			extensions.OutlookTag.Set(&entry.UnknownTags, *p.end.Outlook)
		}
		if wantsRanges && p.state.HasLag() && p.end.TruncatedStart == nil {
			extensions.UnfinishedTag.Set(&entry.UnknownTags, p.unfinishedRanges())
		}
		if p.whole != nil && failures.Tag.In(&asked.UnknownTags) {
			failures.Tag.Set(&entry.UnknownTags, p.failures())
		}
		if p.whole != nil && p.end.TruncatedStart == nil && deliverystate.StateTag.In(&asked.UnknownTags) {
			copied := *p.whole
			copied.Failures = copied.Failures.ForCopy(p.id)
			deliverystate.StateTag.Set(&entry.UnknownTags, copied)
		}
		t.Partitions = append(t.Partitions, entry)
	}
	return r
}

// describe returns the partition's entry in the response. Finished records after the start offset do
// not count as lag.
func (p *sharePartition) describe() kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition {
	r := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
	r.Partition = p.partition
	if p.end.Err != nil {
		r.ErrorCode, r.ErrorMessage = p.end.Err.Code, &p.end.Err.Description
		return r
	}
	r.StartOffset, r.LeaderEpoch, r.Lag = int64(p.end.Start(&p.state)), int32(p.state.LeaderEpoch), unknownLag
	switch {
	case p.state.IsUnreadFromZero() && p.end.Offset == 0:
		r.StartOffset = -1 // Kafka's clients expect no offset for a partition that has never had a record
	case p.state.HasLag():
		r.Lag = p.end.Lag(&p.state)
	}
	return r
}

// failures returns the failed jobs, with only the unfinished ones in Returned.
func (p *sharePartition) failures() failures.State {
	f := p.whole.Failures
	f.Returned = nil
	for _, r := range p.unfinished.Ranges {
		f.Returned = append(f.Returned, p.whole.Failures.Returned.Within(r.From, r.To-1)...)
	}
	return f
}

func (p *sharePartition) unfinishedRanges() (ranges [][2]ids.Offset) {
	for _, r := range p.unfinished.Ranges {
		ranges = append(ranges, [2]ids.Offset{r.From, r.To})
	}
	return ranges
}
