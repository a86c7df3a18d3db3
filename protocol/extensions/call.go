package extensions

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Declaration is the part of a call that does not depend on the types of its request and its answer.
type Declaration struct {
	// Name is the value of the label "call" in metrics.
	Name string
	// Carrier is the request of Kafka that transports the call in the tagged field Tag.
	Carrier kmsg.Key
	Tag     uint32
	// Needs lists the permissions of which the client needs all.
	Needs []Permission
	// IsRelayed means that a controller also answers a client with CLUSTER_ACTION. That client is a broker, which has
	// checked the permissions of its own client.
	IsRelayed bool
	// IsExempt means that no quota applies, because only brokers send the call.
	IsExempt bool
	// Timeout limits Send. It is 0 if the senders need different limits.
	Timeout time.Duration
	// Without says what happens if the receiver is Apache Kafka.
	Without string
}

// Permission is an operation on the cluster, or on the group or topic that the call's request names (see Scoped).
type Permission struct {
	Operation kmsg.ACLOperation
	Resource  kmsg.ACLResourceType
}

// Scoped is a request that needs permissions on a group and a topic.
type Scoped interface {
	Scope() (group, topic string)
}

func onCluster(operations ...kmsg.ACLOperation) (all []Permission) {
	for _, op := range operations {
		all = append(all, Permission{op, kmsg.ACLResourceTypeCluster})
	}
	return all
}

func onGroupAndTopic(op kmsg.ACLOperation) []Permission {
	return []Permission{{op, kmsg.ACLResourceTypeGroup}, {op, kmsg.ACLResourceTypeTopic}}
}

// Call is an operation that Kafka's protocol lacks. Q is its request, and A its answer.
type Call[Q, A any] struct {
	*Declaration
	layout layout[Q, A]
}

// Transport sends a request to one node, and returns the response. The method Request of a kgo.Broker is one.
type Transport func(context.Context, kmsg.Request) (kmsg.Response, error)

// Send makes the call. If the node does not know the call, `answered` is false and the error is nil. The answer may
// have some content in spite of an error.
func (c Call[Q, A]) Send(ctx context.Context, transport Transport, request Q) (answer A, answered bool, err error) {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	carrier := c.Carrier.Request()
	c.layout.writeRequest(carrier, request)
	resp, err := transport(ctx, carrier)
	if err != nil {
		return answer, false, err
	}
	return c.layout.readAnswer(resp)
}

// ReadRequest is for the dispatcher. A malformed call is found, and has an error.
func (c Call[Q, A]) ReadRequest(carrier kmsg.Request) (request Q, found bool, err error) {
	return c.layout.readRequest(carrier)
}

// WriteAnswer is for the dispatcher. It adds the answer to the response to the carrier.
func (c Call[Q, A]) WriteAnswer(resp kmsg.Response, answer A) { c.layout.writeAnswer(resp, answer) }

// declarations is complete when the package is initialized.
var declarations []*Declaration

// Calls returns the declarations of all calls.
func Calls() []*Declaration { return declarations }

func declareUnbound(d Declaration) *Declaration {
	declarations = append(declarations, &d)
	return &d
}

func declare[Q, A any](l layout[Q, A], d Declaration) Call[Q, A] {
	d.Tag = l.tag
	return Call[Q, A]{declareUnbound(d), l}
}

// BindCall gives a call its payloads, if they are the state of a package above this one. The carrier must be
// ReadShareGroupStateSummary.
func BindCall[Q, A any](d *Declaration, request Tag[Q], answer Tag[A], groupOf func(Q) string) Call[Q, A] {
	return Call[Q, A]{d, inTags(request, answer).inGroup(groupOf)}
}
