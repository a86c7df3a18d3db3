package subjects

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// Metadata and rule sets are the parts of a data contract beside its text. The registry stores and merges them, and clients act on them.

// Metadata annotates a schema.
type Metadata struct {
	Tags       map[string]stringSet `json:"tags,omitempty"`
	Properties map[string]scalar    `json:"properties,omitempty"`
	Sensitive  stringSet            `json:"sensitive,omitempty"`
}

// stringSet is sorted and has no duplicates.
type stringSet []string

func union(a, b []string) stringSet {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func (s *stringSet) UnmarshalJSON(b []byte) error {
	var list []string
	err := json.Unmarshal(b, &list)
	*s = union(list, nil)
	return err
}

// scalar is a string that a request may also write as a number or a boolean.
type scalar string

func (s *scalar) UnmarshalJSON(b []byte) error {
	if strings.IndexByte(`"{[n`, b[0]) >= 0 {
		return json.Unmarshal(b, (*string)(s))
	}
	*s = scalar(b)
	return nil
}

// versionProperty has the number of a version whose registration has asked for that number.
const versionProperty = "confluent:version"

func (m *Metadata) property(name string) string {
	if m == nil {
		return ""
	}
	return string(m.Properties[name])
}

// reservedProperty has the names that no top-level field may have, with commas between them.
const reservedProperty = "confluent:reserved"

func (m *Metadata) reservedFields() (names stringSet) {
	for name := range strings.SplitSeq(m.property(reservedProperty), ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return union(names, nil)
}

// unnumbered returns a copy without versionProperty. It is never nil.
func (m *Metadata) unnumbered() *Metadata {
	out := *cmp.Or(m, &Metadata{})
	out.Properties = maps.Clone(out.Properties)
	delete(out.Properties, versionProperty)
	return &out
}

func (m *Metadata) overriddenBy(other *Metadata) *Metadata {
	if m == nil || other == nil {
		return cmp.Or(m, other)
	}
	return &Metadata{overlay(m.Tags, other.Tags), overlay(m.Properties, other.Properties), union(m.Sensitive, other.Sensitive)}
}

func overlay[V any](base, top map[string]V) map[string]V {
	out := map[string]V{}
	maps.Copy(out, base)
	maps.Copy(out, top)
	return out
}

// appendHashed appends the bytes that the GUID covers.
func (m *Metadata) appendHashed(b []byte) []byte {
	if m == nil {
		return b
	}
	b = append(b, 1)
	for _, path := range slices.Sorted(maps.Keys(m.Tags)) {
		b = appendAll(append(b, path...), m.Tags[path]...)
	}
	return appendAll(appendPairs(b, m.Properties), m.Sensitive...)
}

// appendHashed appends the bytes that the GUID covers.
func (r *RuleSet) appendHashed(b []byte) []byte {
	if r == nil {
		return b
	}
	b = append(b, 1)
	for _, rule := range slices.Concat(r.Migration, r.Domain, r.Encoding) {
		b = appendAll(appendAll(b, rule.Name, rule.Doc, rule.Kind, rule.Mode, rule.Type), rule.Tags...)
		if b = appendAll(appendPairs(b, rule.Params), rule.Expr, rule.OnSuccess, rule.OnFailure); rule.Disabled {
			b = append(b, 1)
		}
	}
	return append(b, r.EnableAt...)
}

func appendPairs(b []byte, pairs map[string]scalar) []byte {
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		b = appendAll(b, key, string(pairs[key]))
	}
	return b
}

func appendAll(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = append(b, text...)
	}
	return b
}
