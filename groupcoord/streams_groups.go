package groupcoord

import (
	"math"

	"github.com/gregorbroker/gregor/groupcoord/classic"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/streams"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamsGroups holds the streams groups (KIP-1071).
type streamsGroups struct {
	*streams.Groups
	modernGroups[*streams.Group]
}

func newStreamsGroups(sh *shard) groupKind {
	gs := streams.New(sh.s.streamsConfig)
	sh.streams = &streamsGroups{gs, modernGroups[*streams.Group]{sh, gs, "streams group "}}
	return sh.streams
}

// joinGroup lets an application return to the classic protocol when its group is empty.
func (k *streamsGroups) joinGroup(j classic.JoinRequest, answer func(*kmsg.JoinGroupResponse), now int64) runtime.Outcome {
	if k.Get(j.Req.Group).IsEmpty() {
		return k.becomeClassic(j, answer, now)
	}
	return k.modernGroups.joinGroup(j, answer, now)
}

func (k *streamsGroups) expire(now int64) runtime.Outcome {
	d := k.Expire(k.sh.context(now))
	if d.Measure != nil {
		k.sh.s.measureChangelogs(d.Measure)
	}
	k.startJob(d.Job, func(d modern.Decision) runtime.Outcome { return k.outcome(streams.Decision{Decision: d}, nil) })
	return k.outcome(d, nil)
}

// outcome converts a decision to a runtime.Outcome. The last parameter is nil or a callback, which
// receives the result of the append.
func (k *streamsGroups) outcome(d streams.Decision, then func(now int64, err error)) runtime.Outcome {
	k.log(d.Events)
	return runtime.Outcome{Records: d.Records, Split: d.Split, Together: d.Together, Done: func(now int64, err error) {
		if err != nil && err != runtime.ErrCommitTimeout {
			k.Failed(d, now)
		}
		if then != nil {
			then(now, err)
		}
	}}
}

// measureChangelogs looks up the ends of partitions, and reports them to the group. If the shard was loaded
// again meanwhile, it ignores the result and measures itself.
func (s *Service) measureChangelogs(m *streams.Measurement) {
	asked := make([]deliverystate.Backlog, len(m.Partitions))
	for i, tp := range m.Partitions {
		if asked[i].Key = stateKey(m.Group, tp); m.Count {
			asked[i].Ranges = []deliverystate.Range{{To: math.MaxInt64}}
		}
	}
	s.logEnds(asked, func(found []LogEnd) {
		ends := make([]ids.Offset, len(found))
		for i, end := range found {
			switch {
			case end.Err != nil:
				ends[i] = ids.NoOffset
			case !m.Count || !end.Counted || end.Records > 0:
				ends[i] = end.Offset
			}
		}
		s.resume(m.Group, func(sh *shard, now int64) runtime.Outcome {
			return sh.streams.outcome(sh.streams.Measured(m, ends, now), nil)
		}, func(error) {})
	})
}
