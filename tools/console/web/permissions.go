package web

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
)

// operations has a bit for each operation that a user may do (KIP-430). It is negative if they are not known.
type operations int32

const unknownOperations operations = -1

func (o operations) allow(op kmsg.ACLOperation) bool { return o < 0 || o&(1<<op) != 0 }

// Permission reports whether the user may do the action at an address. It only hides buttons: the brokers decide.
type Permission func(r *Request, action *url.URL) bool

// OnCluster is the permission for an operation on the cluster.
func OnCluster(op kmsg.ACLOperation) Permission {
	return func(r *Request, _ *url.URL) bool {
		all := r.operationsOn("cluster", r.clusterOperations)
		// Brokers report nothing to a user without DESCRIBE. ALTER implies that, but ALTER_CONFIGS does not.
		return all.allow(op) || all == 0 && op == kmsg.ACLOperationAlterConfigs
	}
}

// OnTopic is the permission for an action below /topics/NAME.
func OnTopic(op kmsg.ACLOperation) Permission {
	return func(r *Request, action *url.URL) bool { return r.May(op, strings.Split(action.Path, "/")[2]) }
}

// OnAnyTopic is the permission for an action whose form asks for the topic. It holds also if the user sees no topic.
func OnAnyTopic(op kmsg.ACLOperation) Permission {
	return func(r *Request, action *url.URL) bool {
		return OnCluster(kmsg.ACLOperationCreate)(r, action) || // this spares administrators the list of all topics
			r.operationsOn("topics", func(ctx context.Context) operations { return r.topicOperations(ctx, nil) }).allow(op)
	}
}

// OnGroup is the permission for an action on the group or queue in the parameter name.
func OnGroup(op kmsg.ACLOperation) Permission {
	return func(r *Request, action *url.URL) bool {
		name := action.Query().Get("name")
		return r.operationsOn("group "+name, func(ctx context.Context) operations { return r.groupOperations(ctx, name) }).allow(op)
	}
}

// May reports whether the user may do an operation on a topic. It is true if the brokers do not say.
func (r *Request) May(op kmsg.ACLOperation, topic string) bool {
	return r.operationsOn("topic "+topic, func(ctx context.Context) operations {
		return r.topicOperations(ctx, []string{topic})
	}).allow(op)
}

// MayOnCluster is like May for the cluster.
func (r *Request) MayOnCluster(op kmsg.ACLOperation) bool { return OnCluster(op)(r, nil) }

// PermittedTopics returns the topics on which the user may do an operation, with one request. A page that refreshes asks
// only for these, because the audit log records each denial. Any goroutine may call it.
func (r *Request) PermittedTopics(op kmsg.ACLOperation, topics []string) []string {
	permitted := slices.Clone(topics)
	req := admin.MetadataRequest(append([]string{}, topics...))
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(r.Context(), r.Client)
	if err != nil {
		return permitted
	}
	for _, t := range resp.Topics {
		if t.Topic != nil && !operations(t.AuthorizedOperations).allow(op) {
			permitted = without(permitted, *t.Topic)
		}
	}
	return permitted
}

// PermittedQueues is like PermittedTopics for queues.
func (r *Request) PermittedQueues(op kmsg.ACLOperation, queues []string) (permitted []string) {
	if len(queues) == 0 {
		return nil
	}
	access, _ := admin.OwnAccess(r.Context(), r.Client, extensions.AccessRequest{Type: kmsg.ACLResourceTypeGroup, Names: queues})
	for i, name := range queues {
		if access == nil || access.Unrestricted || access.Named[i].Has(op) {
			permitted = append(permitted, name)
		}
	}
	return permitted
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(names, func(other string) bool { return other == name })
}

// offers reports whether a page shows the button for an action.
func (r *Request) offers(address string) bool {
	action, err := url.Parse(address)
	if r.Site.ReadOnly || err != nil {
		return false
	}
	_, pattern := r.Site.mux.Handler(&http.Request{Method: http.MethodGet, URL: action})
	needs := r.Site.needs[pattern]
	return needs == nil || needs(r, action)
}

// operationsOn asks once per request and resource. Only the goroutine of the request may call it.
func (r *Request) operationsOn(resource string, ask func(context.Context) operations) operations {
	if _, asked := r.allowed[resource]; !asked {
		ctx, cancel := context.WithTimeout(r.Context(), r.Monitor.Limit)
		defer cancel()
		r.allowed[resource] = ask(ctx)
	}
	return r.allowed[resource]
}

func (r *Request) clusterOperations(ctx context.Context) operations {
	if allowed, err := admin.ClusterOperations(ctx, r.Client); err == nil {
		return operations(allowed)
	}
	return unknownOperations
}

// topicOperations returns what the user may do on at least one of the topics; nil means all.
func (r *Request) topicOperations(ctx context.Context, topics []string) (all operations) {
	req := admin.MetadataRequest(topics)
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, r.Client)
	if err != nil || len(resp.Topics) == 0 {
		return unknownOperations
	}
	for _, t := range resp.Topics {
		all |= operations(t.AuthorizedOperations)
	}
	return all
}

// groupOperations tries each kind of group, because only the request of the right kind reports the operations.
func (r *Request) groupOperations(ctx context.Context, name string) operations {
	names := []string{name}
	if resp, err := (&kmsg.DescribeGroupsRequest{Groups: names, IncludeAuthorizedOperations: true}).RequestWith(ctx, r.Client); err != nil {
		return unknownOperations
	} else if len(resp.Groups) == 1 && resp.Groups[0].ErrorCode == 0 {
		return operations(resp.Groups[0].AuthorizedOperations)
	}
	consumer, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: names, IncludeAuthorizedOperations: true}).RequestWith(ctx, r.Client)
	if err == nil && len(consumer.Groups) == 1 && consumer.Groups[0].ErrorCode == 0 {
		return operations(consumer.Groups[0].AuthorizedOperations)
	}
	share, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: names, IncludeAuthorizedOperations: true}).RequestWith(ctx, r.Client)
	if err == nil && len(share.Groups) == 1 && share.Groups[0].ErrorCode == 0 {
		return operations(share.Groups[0].AuthorizedOperations)
	}
	coordinator, err := admin.Coordinator(ctx, r.Client, name)
	if err != nil {
		return unknownOperations
	}
	streams, err := (&kmsg.StreamsGroupDescribeRequest{Groups: names, IncludeAuthorizedOperations: true}).RequestWith(ctx, r.Client.Broker(int(coordinator)))
	if err == nil && len(streams.Groups) == 1 && streams.Groups[0].ErrorCode == 0 {
		return operations(streams.Groups[0].AuthorizedOperations)
	}
	return unknownOperations
}
