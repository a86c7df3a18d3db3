// Package config shows and changes dynamic configurations. It also parses values with units, and computes the values
// that apply after a change.
package config

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
)

// Kinds contains the kinds of resources that have configurations. It maps their names to Kafka's
// resource types.
var Kinds = map[string]kmsg.ConfigResourceType{
	"topic": kmsg.ConfigResourceTypeTopic, "broker": kmsg.ConfigResourceTypeBroker, "logger": kmsg.ConfigResourceTypeBrokerLogger,
	"client-metrics": kmsg.ConfigResourceTypeClientMetrics, "group": kmsg.ConfigResourceTypeGroupConfig,
}

// Resource is a resource that has configurations. If the name of a broker resource is empty, its
// configurations are the defaults of all brokers.
type Resource struct {
	Kind kmsg.ConfigResourceType
	Name string
}

// Entry is a configuration. Its JSON names must not change, because scripts use them.
type Entry struct {
	Key       string    `json:"key"`
	Value     *string   `json:"value"` // null if the value is sensitive or not set
	Source    string    `json:"source"`
	ReadOnly  bool      `json:"readOnly"`
	Sensitive bool      `json:"sensitive"`
	Synonyms  []Synonym `json:"synonyms,omitempty"` // values that would apply if this value were removed, in the order of precedence
}

// Synonym is a value of the same configuration from another source.
type Synonym struct {
	Key    string  `json:"key"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

// Describe returns the configurations of a resource, sorted by name. If the argument `all` is false,
// the result contains only values that were set for the resource itself. If `all` is true, the result
// also contains inherited and default values.
func Describe(ctx context.Context, cl kmsg.Requestor, of Resource, all bool) ([]Entry, error) {
	return describe(ctx, cl, of, describeRequest(of.Kind, []string{of.Name}, nil), all)
}

// DescribeWithHidden is Describe with all values. It adds the keys that gregor otherwise returns only if they are set,
// such as its own. Apache Kafka ignores the request for them.
func DescribeWithHidden(ctx context.Context, cl kmsg.Requestor, of Resource) ([]Entry, error) {
	req := describeRequest(of.Kind, []string{of.Name}, nil)
	extensions.AllConfigsTag.Set(&req.Resources[0].UnknownTags) // kgo drops the request's tags when it splits it
	return describe(ctx, cl, of, req, true)
}

func describe(ctx context.Context, cl kmsg.Requestor, of Resource, req *kmsg.DescribeConfigsRequest,
	all bool) ([]Entry, error) {
	req.IncludeSynonyms = true
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != 1 {
		return nil, errors.New("the broker did not describe the resource")
	}
	r := &resp.Resources[0]
	if err := admin.NewError(r.ErrorCode, r.ErrorMessage); err != nil {
		return nil, err
	}
	var out []Entry
	for _, c := range r.Configs {
		if !all && !own(of, c.Source) {
			continue
		}
		e := Entry{Key: c.Name, Value: c.Value, Source: sourceName(c.Source), ReadOnly: c.ReadOnly, Sensitive: c.IsSensitive}
		for _, s := range c.ConfigSynonyms {
			e.Synonyms = append(e.Synonyms, Synonym{s.Name, s.Value, sourceName(s.Source)})
		}
		out = append(out, e)
	}
	slices.SortFunc(out, func(a, b Entry) int { return cmp.Compare(a.Key, b.Key) })
	return out, nil
}

// Ask returns the answer for each of several resources, with only some keys if they are given. Each has its own error code.
func Ask(ctx context.Context, to kmsg.Requestor, kind kmsg.ConfigResourceType, names []string, keys ...string) ([]kmsg.DescribeConfigsResponseResource, error) {
	return ask(ctx, to, describeRequest(kind, names, keys))
}

// AskWithHidden is like Ask, and adds the keys of DescribeWithHidden.
func AskWithHidden(ctx context.Context, to kmsg.Requestor, kind kmsg.ConfigResourceType, names []string) ([]kmsg.DescribeConfigsResponseResource, error) {
	req := describeRequest(kind, names, nil)
	for i := range req.Resources {
		extensions.AllConfigsTag.Set(&req.Resources[i].UnknownTags)
	}
	return ask(ctx, to, req)
}

func ask(ctx context.Context, to kmsg.Requestor, req *kmsg.DescribeConfigsRequest) ([]kmsg.DescribeConfigsResponseResource, error) {
	if len(req.Resources) == 0 {
		return nil, nil
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	return resp.Resources, nil
}

func describeRequest(kind kmsg.ConfigResourceType, names, keys []string) *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: keys})
	}
	return req
}

// Values returns the values in a result of Ask, by key.
func Values(r *kmsg.DescribeConfigsResponseResource) map[string]string {
	out := map[string]string{}
	for _, c := range r.Configs {
		if c.Value != nil {
			out[c.Name] = *c.Value
		}
	}
	return out
}

// Names returns the resources of a kind that have configurations. Brokers before Kafka 4.1 list only client metrics.
func Names(ctx context.Context, to kmsg.Requestor, kind kmsg.ConfigResourceType) (names []string, _ error) {
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(kind)}
	resp, err := req.RequestWith(ctx, to)
	if err != nil || resp.Version == 0 && kind != kmsg.ConfigResourceTypeClientMetrics {
		return nil, err
	}
	for _, r := range resp.ConfigResources {
		names = append(names, r.Name)
	}
	return names, kerr.ErrorForCode(resp.ErrorCode)
}

// sourceName returns the name of a source as Kafka's tools print it.
func sourceName(s kmsg.ConfigSource) string {
	name := s.String()
	if name == "GROUP_CONFIG" || name == "CLIENT_METRICS_CONFIG" {
		return "DYNAMIC_" + name
	}
	return name
}

// own returns true if a value from this source was set for the resource itself.
func own(of Resource, source kmsg.ConfigSource) bool {
	switch of.Kind {
	case kmsg.ConfigResourceTypeBroker:
		if of.Name == "" {
			return source == kmsg.ConfigSourceDynamicDefaultBrokerConfig
		}
		return source == kmsg.ConfigSourceDynamicBrokerConfig
	case kmsg.ConfigResourceTypeBrokerLogger:
		return true
	}
	return source != kmsg.ConfigSourceDefaultConfig && source != kmsg.ConfigSourceStaticBrokerConfig && source != kmsg.ConfigSourceDynamicDefaultBrokerConfig &&
		source != kmsg.ConfigSourceDynamicBrokerConfig
}

// Change sets and removes configurations of a resource. Other configurations of the resource remain
// unchanged.
func Change(ctx context.Context, cl kmsg.Requestor, of Resource, set map[string]string, remove []string) error {
	return Alter(ctx, cl, of, set, remove, false)
}

// Validate returns the error that Change would return, and changes nothing.
func Validate(ctx context.Context, cl kmsg.Requestor, of Resource, set map[string]string) error {
	return Alter(ctx, cl, of, set, nil, true)
}

// Alter is Change, unless validateOnly is set.
func Alter(ctx context.Context, cl kmsg.Requestor, of Resource, set map[string]string, remove []string, validateOnly bool) error {
	results, err := AlterAll(ctx, cl, []Edit{{Resource: of, Set: set, Remove: remove}}, validateOnly)
	if err != nil {
		return err
	}
	if len(results) != 1 {
		return errors.New("the broker did not answer for the resource")
	}
	return admin.NewError(results[0].ErrorCode, results[0].ErrorMessage)
}

// Edit is a change of one resource.
type Edit struct {
	Resource
	Set    map[string]string
	Remove []string
	// WhileClosedFor, unless it is empty, must be the topic's gregor.mirror.source. Otherwise the answer is POLICY_VIOLATION.
	WhileClosedFor string
}

// AlterAll changes several resources with one request. Each result has its own error code.
func AlterAll(ctx context.Context, to kmsg.Requestor, edits []Edit, validateOnly bool) ([]kmsg.IncrementalAlterConfigsResponseResource, error) {
	type operation = kmsg.IncrementalAlterConfigsRequestResourceConfig
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = validateOnly
	for _, e := range edits {
		r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: e.Kind, ResourceName: e.Name}
		if e.WhileClosedFor != "" {
			extensions.MirrorTag.Set(&r.UnknownTags, e.WhileClosedFor)
		}
		for _, key := range e.Remove {
			r.Configs = append(r.Configs, operation{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete})
		}
		for _, key := range slices.Sorted(maps.Keys(e.Set)) {
			r.Configs = append(r.Configs, operation{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: new(e.Set[key])})
		}
		req.Resources = append(req.Resources, r)
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	return resp.Resources, nil
}

// Changed is a result of gregor config set or unset. Its JSON names must not change, because scripts use them. It
// lacks the value, which may be a password.
type Changed struct {
	Key    string `json:"key"`
	Result string `json:"result"` // set or unset
	// Consequences are those of the whole change, so only the first key of a dry run has them.
	Consequences consequence.List `json:"consequences,omitempty"`
}

// Get is Describe for a caller that needs only the values. Those that the broker hides are missing.
func Get(ctx context.Context, cl kmsg.Requestor, of Resource, all bool) (map[string]string, error) {
	entries, err := Describe(ctx, cl, of, all)
	values := map[string]string{}
	for _, e := range entries {
		if e.Value != nil {
			values[e.Key] = *e.Value
		}
	}
	return values, err
}
