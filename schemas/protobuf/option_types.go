package protobuf

import (
	"slices"
	"strconv"
	"strings"

	pb "google.golang.org/protobuf/types/descriptorpb"
)

// This file removes from normalized options what a descriptor cannot keep, so that a text equals its descriptor.

// asCompiled returns the value of a field with sorted maps, with rounded floats, and without the zero values that are not encoded.
// It returns o unchanged if field is nil.
func (p *printer) asCompiled(o option, field *pb.FieldDescriptorProto) option {
	switch y := p.normalizer.fieldTypes[field]; {
	case o.isList:
		for i, element := range o.children {
			o.children[i] = p.asCompiled(element, field)
		}
		if y != nil && y.isMap {
			slices.SortStableFunc(o.children, func(a, b option) int { return strings.Compare(a.mapKey(), b.mapKey()) })
		}
	case y != nil && y.message != nil:
		var kept []option
		for _, child := range o.children {
			inner := p.optionField(y, child.name)
			if child = p.asCompiled(child, inner); !p.isOmitted(y, inner, child.scalar) {
				kept = append(kept, child)
			}
		}
		o.children = kept
	case field != nil && typeName(field) == "float":
		if number, err := strconv.ParseFloat(o.scalar, 32); err == nil {
			shortest, _ := strconv.ParseFloat(strconv.FormatFloat(number, 'g', -1, 32), 64)
			o.scalar = formatNumber(shortest)
		}
	}
	return o
}

// mapKey returns the key of an entry whose fields are sorted.
func (o option) mapKey() string {
	if len(o.children) == 0 || o.children[0].name != "key" {
		return ""
	}
	return o.children[0].scalar
}

// extensionNamed returns the extension with a full name in parentheses or brackets, or nil.
func (s *Schema) extensionNamed(name string) *pb.FieldDescriptorProto {
	if full := strings.Trim(name, "()[]"); full != name && s.symbols[full] != nil {
		return s.symbols[full].extension
	}
	return nil
}

// optionField returns the field or extension that a name means in a message, or nil.
func (p *printer) optionField(y *symbol, name string) *pb.FieldDescriptorProto {
	if p.fieldsByName[y] == nil {
		p.fieldsByName[y] = map[string]*pb.FieldDescriptorProto{}
		for _, field := range y.message.Field {
			p.fieldsByName[y][field.GetName()] = field
		}
	}
	if field := p.fieldsByName[y][name]; field != nil {
		return field
	}
	return p.normalizer.extensionNamed(name)
}

// isOmitted reports whether the encoding of a message omits a field with this value.
func (p *printer) isOmitted(y *symbol, field *pb.FieldDescriptorProto, scalar string) bool {
	if field == nil || y.isMap || y.file.GetSyntax() != "proto3" || y.file.label(field) != "" || inOneof(field) {
		return false
	}
	if typ := p.normalizer.fieldTypes[field]; typ != nil {
		return len(typ.enum.GetValue()) > 0 && scalar == typ.enum.Value[0].GetName()
	}
	return scalar == `""` || scalar == "0" || scalar == "false"
}
