package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/reflect/protoreflect"
	pb "google.golang.org/protobuf/types/descriptorpb"
)

// writtenOption returns an option of a text. For the normalized form, (a).b = 1 becomes (a) = {b: 1}.
func (p *printer) writtenOption(in scope, written *pb.UninterpretedOption) option {
	node := p.source.OptionNode(written).(*ast.OptionNode)
	o, parts := p.writtenValue(in, node.Val), node.Name.Parts
	for ; p.normalizer != nil && len(parts) > 1; parts = parts[:len(parts)-1] {
		o.name = p.writtenName(in, parts[len(parts)-1], "[%s]")
		o = option{children: []option{o}, dotted: true}
	}
	o.name = each(parts, func(part *ast.FieldReferenceNode) string { return "." + p.writtenName(in, part, "(%s)") })[1:]
	return o
}

func (p *printer) writtenName(in scope, node *ast.FieldReferenceNode, extensionFormat string) string {
	if p.normalizer == nil || !node.IsExtension() {
		return node.Value()
	}
	name := string(node.Name.AsIdentifier())
	if y := p.normalizer.lookUp(in.name, name, true); y != nil {
		name = y.name
	}
	return fmt.Sprintf(extensionFormat, strings.TrimPrefix(name, "."))
}

func (p *printer) writtenValue(in scope, node ast.ValueNode) (o option) {
	switch v := node.Value().(type) {
	case string:
		o.scalar = quote(v)
	case ast.Identifier:
		o.scalar = string(v)
	case []ast.ValueNode:
		o.isList = true
		for _, element := range v {
			o.children = append(o.children, p.writtenValue(in, element))
		}
	case []*ast.MessageFieldNode:
		for _, field := range v {
			child := p.writtenValue(in, field.Val)
			child.name = p.writtenName(in, field.Name, "[%s]")
			o.children = append(o.children, child)
		}
		o.children = joinRepeated(o.children)
	default:
		if o.scalar = p.source.AST().NodeInfo(node).RawText(); p.normalizer != nil || strings.ContainsAny(o.scalar, "\n/") {
			o.scalar = formatNumber(v)
		}
	}
	return o
}

func formatNumber(number any) string {
	if f, ok := number.(float64); ok && f == 0 {
		return "0"
	} else if ok && math.Abs(f) < 1e18 && math.Abs(f) > 1e-9 {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return strings.ToLower(strings.TrimPrefix(fmt.Sprint(number), "+"))
}

// decodedOptions returns the options of a descriptor: the standard ones in the order of their declaration, then the custom ones.
func decodedOptions(m protoreflect.Message) (list []option) {
	rank := func(field protoreflect.FieldDescriptor) int {
		if field.IsExtension() {
			return int(field.Number())
		}
		return field.Index()
	}
	for _, field := range decodedFields(m, "(%s)", rank) {
		for _, o := range field.elements() {
			if o.name = field.name; o.name != "uninterpreted_option" {
				list = append(list, o)
			}
		}
	}
	return list
}

func decodedFields(m protoreflect.Message, extensionFormat string, rank func(protoreflect.FieldDescriptor) int) (list []option) {
	var fields []protoreflect.FieldDescriptor
	for field := range m.Range {
		fields = append(fields, field)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return rank(a) - rank(b) })
	for _, field := range fields {
		o := option{isList: true}
		switch v := m.Get(field); {
		case field.IsMap():
			o.children = decodedEntries(field, v.Map())
		case field.IsList():
			for i := range v.List().Len() {
				o.children = append(o.children, decodedValue("", field, v.List().Get(i)))
			}
		default:
			o = decodedValue("", field, v)
		}
		if o.name = field.TextName(); field.IsExtension() {
			o.name = fmt.Sprintf(extensionFormat, field.FullName())
		}
		list = append(list, o)
	}
	return list
}

func decodedEntries(field protoreflect.FieldDescriptor, m protoreflect.Map) (entries []option) {
	for key, v := range m.Range {
		entry := []option{decodedValue("key", field.MapKey(), key.Value()), decodedValue("value", field.MapValue(), v)}
		if field.FullName() == "confluent.Meta.params" && (key.String() == "precision" || key.String() == "scale") {
			slices.Reverse(entry) // Confluent prints these two so
		}
		entries = append(entries, option{name: key.String(), children: entry})
	}
	slices.SortFunc(entries, func(a, b option) int { return cmp.Compare(a.name, b.name) })
	return entries
}

func decodedValue(name string, field protoreflect.FieldDescriptor, value protoreflect.Value) option {
	o := option{name: name}
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		o.children = decodedFields(v, "[%s]", func(f protoreflect.FieldDescriptor) int { return int(f.Number()) })
	case string:
		o.scalar = quote(v)
	case []byte:
		o.scalar = quote(string(v))
	case protoreflect.EnumNumber:
		if o.scalar = fmt.Sprint(v); field.Enum().Values().ByNumber(v) != nil {
			o.scalar = string(field.Enum().Values().ByNumber(v).Name())
		}
	case float32, float64:
		if o.scalar = formatNumber(v); !strings.ContainsAny(o.scalar, ".en") {
			o.scalar += ".0"
		}
	default:
		o.scalar = fmt.Sprint(v)
	}
	return o
}
