// Package describe answers DescribeConfigs on brokers and controllers. The resources are topics, this
// node, the default of all brokers, log levels, client-metrics subscriptions and groups. For each key
// it returns the value, its source and its synonyms.
//
// Invariant: the response contains the values that the node uses. Synonyms have the text and the unit
// in which they were set.
package describe

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Node is the node that answers, with its metadata.
type Node struct {
	ID     ids.NodeID
	Layers *Layers
	// Topic returns the keys that a topic sets, or false if the topic does not exist.
	Topic func(name string) (map[string]string, bool)
	// ResourceProps is a function that returns the keys that a group or a client-metrics subscription sets.
	ResourceProps func(t kmsg.ConfigResourceType, name string) map[string]string
	// DefaultReplicas returns the replication factor of new topics if this node does not set one.
	DefaultReplicas func() int
	// Levels returns the log level of each logger.
	Levels func() map[string]string
}

// Answer returns the response to a request. Version 1 has sources and synonyms, version 3 also has
// documentation and types, and version 4 is flexible.
func Answer(n *Node, r *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
	known := !slices.ContainsFunc(r.Resources, func(q kmsg.DescribeConfigsRequestResource) bool { return !describable(q.ResourceType) })
	named := frame.Repeats[resource]{}
	// A request can name 100,000 resources, so all share these texts.
	empty, invalid := new(string), &refusal{kerr.InvalidRequest, kerr.InvalidRequest.Description}
	tooMany := badRequest("The resource is named more than %d times.", frame.MaxRepeats)
	resp.Resources = make([]kmsg.DescribeConfigsResponseResource, 0, len(r.Resources))
	for i := range r.Resources {
		q := &r.Resources[i]
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = q.ResourceType, q.ResourceName
		out.ErrorMessage = empty // Kafka returns an empty text here, and null for other resources
		err := invalid
		switch {
		case !known: // the response to a request with an unknown type has no resources
		case named.TooMany(resource{q.ResourceType, q.ResourceName}):
			err = tooMany
		default:
			out.Configs, err = n.resource(q, r)
		}
		if err != nil {
			out.ErrorCode, out.ErrorMessage = err.code.Code, &err.text
		} else if extensions.InheritedTag.In(&q.UnknownTags) {
			extensions.InheritedTag.Set(&out.UnknownTags, n.inherited(&out))
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// resource is an entry of a request.
type resource struct {
	kind kmsg.ConfigResourceType
	name string
}

func describable(t kmsg.ConfigResourceType) bool {
	switch t {
	case kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigResourceTypeGroupConfig:
		return true
	}
	return false
}

// refusal is an error for one resource.
type refusal struct {
	code *kerr.Error
	text string
}

func badRequest(format string, args ...any) *refusal {
	return &refusal{kerr.InvalidRequest, fmt.Sprintf(format, args...)}
}

type described = []kmsg.DescribeConfigsResponseResourceConfig

func (n *Node) resource(q *kmsg.DescribeConfigsRequestResource, r *kmsg.DescribeConfigsRequest) (described, *refusal) {
	e := &entries{synonyms: r.IncludeSynonyms, docs: r.IncludeDocumentation, layers: n.Layers}
	e.internal = extensions.AllConfigsTag.In(&q.UnknownTags)
	if len(q.ConfigNames) > 0 {
		e.wanted = q.ConfigNames
	}
	switch q.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		return n.topic(e, q.ResourceName)
	case kmsg.ConfigResourceTypeBroker:
		return n.broker(e, q.ResourceName)
	case kmsg.ConfigResourceTypeBrokerLogger:
		return n.loggers(e, q.ResourceName)
	case kmsg.ConfigResourceTypeClientMetrics:
		return n.metrics(e, q.ResourceName)
	}
	return n.group(e, q.ResourceName)
}

func (n *Node) topic(e *entries, name string) (described, *refusal) {
	if err := configs.CheckTopicName(name); err != nil {
		return nil, &refusal{kerr.InvalidTopicException, err.Error()}
	}
	own, there := n.Topic(name)
	if !there {
		return nil, &refusal{kerr.UnknownTopicOrPartition, ""}
	}
	e.overridden(configs.Topic, own, e.layers.topic, kmsg.ConfigSourceDynamicTopicConfig)
	return e.out, nil
}

func (n *Node) group(e *entries, name string) (described, *refusal) {
	if name == "" {
		return nil, badRequest("Group name must not be empty")
	}
	e.overridden(configs.Group, n.ResourceProps(kmsg.ConfigResourceTypeGroupConfig, name), e.layers.group, kmsg.ConfigSourceGroupConfig)
	return e.out, nil
}

// inherited returns the defaults of the keys that a described topic or group sets itself.
func (n *Node) inherited(r *kmsg.DescribeConfigsResponseResource) extensions.Inherited {
	out := extensions.Inherited{Values: map[string]string{}}
	for _, c := range r.Configs {
		var value any
		switch {
		case c.IsSensitive:
		case c.Source == kmsg.ConfigSourceDynamicTopicConfig:
			value = n.Layers.topic.Get(c.Name)
		case c.Source == kmsg.ConfigSourceGroupConfig:
			value = n.Layers.group.Get(c.Name)
		}
		if value != nil {
			out.Values[c.Name] = configs.Format(value)
		}
	}
	return out
}

func (n *Node) metrics(e *entries, name string) (described, *refusal) {
	if name == "" {
		return nil, badRequest("Client metrics subscription name must not be empty")
	}
	defaults := configs.ResolveDefaults(configs.ClientMetrics, e.layers.Values)
	e.overridden(configs.ClientMetrics, n.ResourceProps(kmsg.ConfigResourceTypeClientMetrics, name), defaults, kmsg.ConfigSourceClientMetricsConfig)
	return e.out, nil
}

func (n *Node) broker(e *entries, name string) (described, *refusal) {
	if name == "" {
		for _, key := range slices.Sorted(maps.Keys(e.layers.Cluster)) {
			e.clusterDefault(key, e.layers.Cluster[key])
		}
		return e.out, nil
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return nil, badRequest("Broker id must be an integer, but it is: %s", name)
	}
	if ids.NodeID(id) != n.ID {
		return nil, badRequest("Unexpected broker id, expected %d or empty string, but received %s", n.ID, name)
	}
	e.wholeBroker(n.DefaultReplicas())
	return e.out, nil
}

func (n *Node) loggers(e *entries, name string) (described, *refusal) {
	if name == "" {
		return nil, badRequest("Broker id must not be empty")
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return nil, badRequest("Broker id must be an integer, but it is: %s", name)
	}
	if ids.NodeID(id) != n.ID {
		return nil, badRequest("Unexpected broker id, expected %d but received %s", n.ID, name)
	}
	levels := n.Levels()
	for _, logger := range slices.Sorted(maps.Keys(levels)) {
		if !e.wants(logger) {
			continue
		}
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name, c.Value, c.Source = logger, kmsg.StringPtr(levels[logger]), kmsg.ConfigSourceDynamicBrokerLoggerConfig
		c.Documentation = new(string)
		e.out = append(e.out, c)
	}
	return e.out, nil
}
