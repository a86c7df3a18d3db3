// Package msgspec parses descriptions of Kafka messages and records. They have two uses:
// protocol/frame checks the structure of received messages with them, and protocol/msgspec/gen
// generates the Go code of records from them.
//
// A description has one message or field per line. Fields of a struct are indented by two spaces:
//
//	# What the record is for.
//	metadata 2 TopicRecord 0 flexible 0+
//	  # The name, unique among the topics that exist.
//	  Name string
//	  TopicID uuid:ids.TopicID
//	  Tasks []struct:Task 1+
//	    Epochs []int32? tag=0 default=null
//
// The first line has the kind, the key (-1 for none), the name and the versions, and then "flexible"
// with the flexible versions. The line of a field has the name and the type. Optional parts follow
// in any order: the versions (by default those of the message), null=VERSIONS, tag=N or
// tag=N@VERSIONS, and default=VALUE. A "?" after the type means that the field can be null in every
// version. "[]" before a type means an array. ":Name" after a type is the Go type of a scalar or the
// name of a struct. A comment documents the line after it.
package msgspec

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Range is a range of versions that includes Min and Max. It is empty if Max < Min.
type Range struct{ Min, Max int16 }

// None is the empty range.
var None = Range{0, -1}

// Has reports whether v is in the range.
func (r Range) Has(v int16) bool { return v >= r.Min && v <= r.Max }

// Empty reports whether the range has no version.
func (r Range) Empty() bool { return r.Max < r.Min }

// Intersect returns the versions that are in both ranges.
func (r Range) Intersect(o Range) Range {
	out := Range{max(r.Min, o.Min), min(r.Max, o.Max)}
	if out.Empty() {
		return None
	}
	return out
}

// Covers reports whether every version of o is in r.
func (r Range) Covers(o Range) bool { return o.Empty() || r.Min <= o.Min && o.Max <= r.Max }

func (r Range) String() string {
	switch {
	case r.Empty():
		return "none"
	case r.Max == math.MaxInt16:
		return fmt.Sprintf("%d+", r.Min)
	case r.Min == r.Max:
		return strconv.Itoa(int(r.Min))
	}
	return fmt.Sprintf("%d-%d", r.Min, r.Max)
}

// ParseRange parses "3", "3-7", "3+" or "none".
func ParseRange(s string) (Range, error) {
	if s == "none" {
		return None, nil
	}
	lo, hi, dash := strings.Cut(s, "-")
	open := strings.HasSuffix(s, "+")
	a, err := strconv.ParseInt(strings.TrimSuffix(lo, "+"), 10, 16)
	if err != nil {
		return None, fmt.Errorf("versions %q: %w", s, err)
	}
	r := Range{int16(a), int16(a)}
	switch {
	case open:
		r.Max = math.MaxInt16
	case dash:
		b, err := strconv.ParseInt(hi, 10, 16)
		if err != nil {
			return None, fmt.Errorf("versions %q: %w", s, err)
		}
		r.Max = int16(b)
	}
	return r, nil
}

// Message is the description of a message or record.
type Message struct {
	Kind     string // request, response, metadata, key, value, data
	Key      int16
	Name     string
	Doc      []string
	Versions Range
	Flexible Range // versions with compact lengths and tagged fields
	Fields   []Field
}

// Field is one field of a message or of a struct within it.
type Field struct {
	Name     string
	Doc      []string
	Base     string // bool int8 int16 uint16 int32 uint32 int64 float64 uuid string bytes records struct
	Array    bool
	TypeName string // Go type of a scalar, name of a struct, or ""
	Versions Range
	Nullable Range
	Tag      int   // -1 = not a tagged field in any version
	Tagged   Range // versions in which the field is a tagged field
	Default  string
	Fields   []Field // of a struct
}

// TaggedIn reports whether the field is a tagged field in version v.
func (f *Field) TaggedIn(v int16) bool { return f.Tag >= 0 && f.Tagged.Has(v) }

// bases has the size of each base type in bytes; 0 means that it varies.
var bases = map[string]int{
	"bool": 1, "int8": 1, "int16": 2, "uint16": 2, "int32": 4, "uint32": 4, "int64": 8, "float64": 8,
	"uuid": 16, "string": 0, "bytes": 0, "records": 0, "struct": 0,
}

// FixedSize returns the size of the field's base type in bytes, or 0 if it varies.
func (f *Field) FixedSize() int { return bases[f.Base] }
