package frame

import (
	"github.com/gregorbroker/gregor/protocol/msgspec"
)

// shape is the structure of a message or struct in one version: the fields in the order of their
// bytes, and the tagged fields if the version is flexible.
type shape struct {
	ops  []op
	tags *tagSection // nil: the version is not flexible
	// min is the smallest possible size in bytes. With it, the count of an array can be checked before the
	// elements are read. If `fixed` is true, every value has exactly this size.
	min   int
	fixed bool
	// cost is an upper bound for the size of the decoded Go struct in bytes, without the
	// memory that its fields point to.
	cost int64
}

// op describes a field, or several adjacent fields of fixed size.
type op struct {
	kind     opKind
	nullable bool
	compact  bool
	size     int    // opFixed: bytes
	elem     *shape // opArray, opStruct: the element or the struct
	elemCost int64  // opArray: memory of one element in bytes
}

type opKind uint8

const (
	opFixed  opKind = iota // adjacent fields of fixed size are combined into one op
	opString               // a length of 16 bits; in the compact form, a varint of length+1
	opBytes                // a length of 32 bits; in the compact form, a varint of length+1; the value aliases the frame
	opArray                // a count of 32 bits; in the compact form, a varint of count+1
	opStruct               // before a nullable struct there is a byte, which is -1 for null
)

// tagSection has the tagged fields of a version. The field otherVersions has the tags that exist only
// in other versions. kmsg decodes these tags in every version, which may need much memory. A message
// with such a tag is therefore refused. Tags that exist in no version are skipped.
type tagSection struct {
	known         []tagged
	otherVersions []uint32
}

type tagged struct {
	tag uint32
	// nullableStruct is true for a struct that can be null. In a tagged field, a varint before the struct
	// says whether the struct is null. In other fields, a single byte says this.
	nullableStruct bool
	value          shape // a single op without tagged fields
}

// Upper bounds for the memory of a Go field, in bytes, on a 64-bit machine. A nullable string is a
// pointer to an allocated string header.
const (
	costWord   = 8
	costString = 8 + 16
	costSlice  = 24
	costTags   = 8 // the map pointer
)

// compile returns the shape of fields in a version. The cost of the shape includes the fields of all
// versions, because the Go struct has all these fields.
func compile(fields []msgspec.Field, version int16, flexible bool) *shape {
	s := &shape{fixed: true}
	if flexible {
		s.tags = &tagSection{}
		s.min, s.fixed = 1, false
	}
	s.cost = costTags
	for i := range fields {
		f := &fields[i]
		o := compileField(f, version, flexible)
		s.cost += fieldCost(f, o.elem)
		switch {
		case s.tags != nil && f.Tag >= 0 && !f.TaggedIn(version):
			s.tags.otherVersions = append(s.tags.otherVersions, uint32(f.Tag))
			if f.Versions.Has(version) {
				s.add(o)
			}
		case !f.Versions.Has(version):
		case f.TaggedIn(version):
			s.tags.known = append(s.tags.known, tagged{uint32(f.Tag), o.kind == opStruct && o.nullable, valueShape(o)})
		default:
			s.add(o)
		}
	}
	return s
}

// valueShape returns the shape of a tag's value, without the byte before a nullable struct.
func valueShape(o op) shape {
	if o.kind == opStruct {
		o.nullable = false
	}
	s := shape{fixed: true}
	s.add(o)
	return s
}

func (s *shape) add(o op) {
	if last := len(s.ops) - 1; o.kind == opFixed && last >= 0 && s.ops[last].kind == opFixed {
		s.ops[last].size += o.size
	} else {
		s.ops = append(s.ops, o)
	}
	switch {
	case o.kind == opFixed:
		s.min += o.size
	case o.kind == opStruct && !o.nullable:
		s.min += o.elem.min
		s.fixed = s.fixed && o.elem.fixed
	default:
		s.min += o.lengthSize()
		s.fixed = false
	}
}

// lengthSize returns the smallest size, in bytes, of the length or count before the value.
func (o *op) lengthSize() int {
	switch {
	case o.compact || o.kind == opStruct:
		return 1
	case o.kind == opString:
		return 2
	}
	return 4
}

func compileField(f *msgspec.Field, version int16, flexible bool) op {
	o := op{compact: flexible, nullable: f.Nullable.Has(version)}
	switch {
	case f.Base == "struct":
		o.kind, o.elem = opStruct, compile(f.Fields, version, flexible)
	case f.Base == "string":
		o.kind = opString
	case f.Base == "bytes" || f.Base == "records":
		o.kind = opBytes
	default:
		o.kind, o.size = opFixed, f.FixedSize()
	}
	if f.Array {
		o = op{kind: opArray, nullable: o.nullable, compact: flexible, elem: elementShape(o)}
		o.elemCost = o.elem.cost
	}
	return o
}

// elementShape returns the shape of an array's element. Elements are never null.
func elementShape(o op) *shape {
	if o.kind == opStruct {
		return o.elem
	}
	o.nullable = false
	s := &shape{fixed: true}
	s.add(o)
	s.cost = scalarCost(o.kind, o.size)
	return s
}

func scalarCost(kind opKind, size int) int64 {
	switch kind {
	case opString:
		return 16
	case opBytes:
		return costSlice
	}
	return int64(size)
}

// fieldCost returns the memory of a field within its struct, in bytes.
func fieldCost(f *msgspec.Field, elem *shape) int64 {
	switch {
	case f.Array || f.Base == "bytes" || f.Base == "records":
		return costSlice
	case f.Base == "struct":
		return elem.cost + costWord
	case f.Base == "string":
		return costString
	}
	return max(costWord, int64(f.FixedSize()))
}
