package config

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
)

// ResourcesPerRequest keeps a response to DescribeConfigs below 1 MB.
const ResourcesPerRequest = 500

// Effective are the values that apply to a resource, whatever their source.
type Effective struct {
	// Values lacks the secrets, and the values that the broker does not report.
	Values map[string]string
}

// Comparison has the values of a resource before and after an edit. Both are empty if the resource cannot be read.
type Comparison struct {
	Edit
	Before, After Effective
}

// Keys returns the keys that the edit sets or removes, sorted.
func (e Edit) Keys() []string {
	keys := slices.AppendSeq(slices.Clone(e.Remove), maps.Keys(e.Set))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Compare returns an element for each edit of a topic, group or broker. It changes nothing.
func Compare(ctx context.Context, cl *kgo.Client, edits []Edit) (out []Comparison) {
	// Apache Kafka names no synonym for a retention that comes from log.retention.hours.
	brokersRetention := sync.OnceValue(func() Effective {
		retention := Edit{Kind: kmsg.ConfigResourceTypeBroker, Remove: []string{prop.LogRetentionMs.Name()}}
		return Compare(ctx, cl, []Edit{retention})[0].Before
	})
	for some := range slices.Chunk(edits, ResourcesPerRequest) {
		described := describeEdited(ctx, cl, some)
		for i, edit := range some {
			c := compare(edit, described[i])
			_, isKnown := c.After.Values[prop.RetentionMs.Name()]
			if !isKnown && slices.Contains(edit.Remove, prop.RetentionMs.Name()) {
				if ms, isKnown := brokersRetention().Values[prop.LogRetentionMs.Name()]; isKnown {
					c.After.Values[prop.RetentionMs.Name()] = ms
				}
			}
			out = append(out, c)
		}
	}
	return out
}

// describeEdited returns an element for each edit. One broker stands for all, whose resource has no defaults.
func describeEdited(ctx context.Context, cl *kgo.Client, edits []Edit) []kmsg.DescribeConfigsResponseResource {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	index := map[Resource]int{}
	for i, e := range edits {
		if e.Kind == kmsg.ConfigResourceTypeBroker && e.Name == "" {
			if cluster, err := admin.Brokers(ctx, cl); err == nil && len(cluster.Brokers) > 0 {
				e.Name = strconv.Itoa(int(cluster.IDs()[0]))
			}
		}
		r := kmsg.DescribeConfigsRequestResource{ResourceType: e.Kind, ResourceName: e.Name}
		extensions.AllConfigsTag.Set(&r.UnknownTags)
		extensions.InheritedTag.Ask(&r.UnknownTags)
		req.Resources = append(req.Resources, r)
		index[e.Resource] = i
	}
	out := make([]kmsg.DescribeConfigsResponseResource, len(edits))
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return out
	}
	for _, r := range resp.Resources {
		if i, isAsked := index[Resource{r.ResourceType, r.ResourceName}]; isAsked {
			out[i] = r
		}
	}
	return out
}

func compare(edit Edit, r kmsg.DescribeConfigsResponseResource) Comparison {
	c := Comparison{Edit: edit, Before: Effective{Values: map[string]string{}}, After: Effective{Values: map[string]string{}}}
	inherited, _ := extensions.InheritedTag.Get(&r.UnknownTags)
	for _, entry := range r.Configs {
		if entry.IsSensitive {
			continue
		}
		before, afterRemoval := valuesOf(edit.Resource, entry)
		if entry.Name == prop.LogRetentionMs.Name() {
			static := staticRetentionMs(r)
			before, afterRemoval = cmp.Or(before, static), cmp.Or(afterRemoval, static)
		}
		if value, isKnown := inherited.Values[entry.Name]; isKnown {
			afterRemoval = &value
		}
		after := before
		if value, isSet := edit.Set[entry.Name]; isSet {
			after = new(strings.TrimSpace(value))
		} else if slices.Contains(edit.Remove, entry.Name) {
			after = afterRemoval
		}
		c.Before.add(entry.Name, before)
		c.After.add(entry.Name, after)
	}
	return c
}

// staticRetentionMs returns the retention of a broker without log.retention.ms. A default is no synonym of that key.
func staticRetentionMs(r kmsg.DescribeConfigsResponseResource) *string {
	values := Values(&r)
	for _, key := range []string{prop.LogRetentionMinutes.Name(), prop.LogRetentionHours.Name()} {
		if value, isSet := values[key]; isSet {
			return inUnitOf(prop.LogRetentionMs.Name(), kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{Name: key, Value: &value})
		}
	}
	return nil
}

func (e Effective) add(key string, value *string) {
	if value != nil {
		e.Values[key] = *value
	}
}

// valuesOf returns the value of a key, and the value without the resource's own. Each is nil if it is not known.
func valuesOf(of Resource, entry kmsg.DescribeConfigsResponseResourceConfig) (present, afterRemoval *string) {
	present = entry.Value
	synonyms := entry.ConfigSynonyms
	if of.Kind == kmsg.ConfigResourceTypeBroker {
		for of.Name == "" && len(synonyms) > 0 && synonyms[0].Source == kmsg.ConfigSourceDynamicBrokerConfig {
			synonyms = synonyms[1:] // the override of the broker that stands for all
		}
		if len(synonyms) > 0 {
			present = inUnitOf(entry.Name, synonyms[0])
			entry.Source = synonyms[0].Source
		}
	}
	if !own(of, entry.Source) {
		return present, present
	}
	for _, s := range synonyms {
		if s.Source != entry.Source {
			return present, inUnitOf(entry.Name, s)
		}
	}
	if def, isKnown := configs.Lookup(configs.Topic, entry.Name); isKnown && len(def.Synonyms) == 0 {
		return present, def.Default
	}
	return present, nil
}

// inUnitOf converts a value in hours or minutes, because log.retention.hours is a synonym of retention.ms.
func inUnitOf(key string, s kmsg.DescribeConfigsResponseResourceConfigConfigSynonym) *string {
	from, to := configs.UnitFactor(s.Name), configs.UnitFactor(key)
	n, err := strconv.ParseInt(*cmp.Or(s.Value, new("")), 10, 64)
	if from == to || err != nil {
		return s.Value
	}
	return new(strconv.FormatInt(max(n*from/to, -1), 10))
}
