// Package config implements gregor config, which shows and changes the dynamic configurations of a cluster.
package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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

// Error is an error that a broker has returned: its error code and its message.
type Error struct {
	Err     error // the error for Kafka's error code
	Message string
}

func (e *Error) Error() string {
	if text := e.Err.Error(); strings.HasSuffix(text, e.Message) { // brokers often send the description of the code
		return text
	}
	if e.Err == kerr.InvalidRequest { // its description blames the client library, also for a mistyped value
		return kerr.InvalidRequest.Message + ": " + e.Message
	}
	return fmt.Sprintf("%v %s", e.Err, e.Message)
}

// Unwrap returns the error for Kafka's error code.
func (e *Error) Unwrap() error { return e.Err }

// NewError returns the error of a response; nil if the code is 0.
func NewError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || message == nil || *message == "" {
		return err
	}
	return &Error{err, *message}
}

// Describe returns the configurations of a resource, sorted by name. If the argument `all` is false,
// the result contains only values that were set for the resource itself. If `all` is true, the result
// also contains inherited and default values.
func Describe(ctx context.Context, cl kmsg.Requestor, of Resource, all bool) ([]Entry, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: of.Kind, ResourceName: of.Name}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != 1 {
		return nil, errors.New("the broker did not describe the resource")
	}
	r := &resp.Resources[0]
	if err := NewError(r.ErrorCode, r.ErrorMessage); err != nil {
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
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: of.Kind, ResourceName: of.Name}
	for _, key := range remove {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		value := set[key]
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources, req.ValidateOnly = append(req.Resources, r), validateOnly
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if len(resp.Resources) != 1 {
		return errors.New("the broker did not answer for the resource")
	}
	return NewError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}
