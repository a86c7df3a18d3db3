package failures

import (
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Tag carries a State in requests and responses.
var Tag = extensions.Bind(extensions.FailuresTag, State.Encode, Decode)

// Redrive is the call that carries out a Request.
var Redrive = extensions.BindJobChange(extensions.Redrive, func(r *Request) *string { return &r.Group })

// Request asks the leader of a partition to deliver jobs again, and to mark their dead letters.
type Request struct {
	Group     string      `json:"-"`
	Topic     string      `json:"topic"`
	TopicID   ids.TopicID `json:"topicId"`
	Partition int32       `json:"partition"`
	Change
}

// Scope implements extensions.Scoped.
func (r Request) Scope() (group, topic string) { return r.Group, r.Topic }
