package extensions

import (
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// FailuresTag describes the failed jobs of a share partition. In WriteShareGroupState it has their changes, and the
// response to ReadShareGroupState has it unasked. In DescribeShareGroupOffsets it is asked and answered like OutlookTag.
var FailuresTag = Tag[failures.State]{1_000_341, failures.State.Encode, failures.Decode}

// ReplacesTag of a partition in WriteShareGroupState means that the write contains the whole state.
const ReplacesTag Flag = 1_000_342

// ShareStateTag has the whole state of a share partition, for a copy of its queue. In DescribeShareGroupOffsets it is
// asked and answered like OutlookTag.
const ShareStateTag Unbound = 1_000_343

// RedriveRequest asks the leader of a partition to deliver jobs again, and to mark their dead letters.
type RedriveRequest struct {
	Group     string      `json:"-"`
	Topic     string      `json:"topic"`
	TopicID   ids.TopicID `json:"topicId"`
	Partition int32       `json:"partition"`
	failures.Change
}

// Scope implements Scoped.
func (r RedriveRequest) Scope() (group, topic string) { return r.Group, r.Topic }

var redriveTag = Tag[RedriveRequest]{number: 1_000_344}
