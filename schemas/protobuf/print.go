package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	pb "google.golang.org/protobuf/types/descriptorpb"
)

// printer prints a file in Confluent's layout. Its methods return whole lines.
type printer struct {
	*file
	normalizer        *Schema                                         // if set, the file belongs to it and is printed normalized
	fieldsByName      map[*symbol]map[string]*pb.FieldDescriptorProto // of the messages in normalized options
	placeholders      placeholders
	withoutExtensions bool
	hasUnknownOptions bool // a result: the descriptor has options that were not decoded
}

// scope is the file or a message, while its content is printed.
type scope struct {
	name    string
	unshown map[string]*pb.DescriptorProto // the nested messages that no map field or group has shown yet
}

func newScope(name string, nested []*pb.DescriptorProto) scope {
	in := scope{name, map[string]*pb.DescriptorProto{}}
	for _, m := range nested {
		in.unshown[m.GetName()] = m
	}
	return in
}

// take returns the nested message that is the type of a field, or nil.
func (in scope) take(field *pb.FieldDescriptorProto) *pb.DescriptorProto {
	name := field.GetTypeName()[strings.LastIndexByte(field.GetTypeName(), '.')+1:]
	m := in.unshown[name]
	delete(in.unshown, name)
	return m
}

func each[T any](items []T, print func(T) string) string {
	var out strings.Builder
	for _, item := range items {
		out.WriteString(print(item))
	}
	return out.String()
}

// ordered returns items in their order for the output.
func ordered[T any](p *printer, items []T, compare func(a, b T) int) []T {
	if p.normalizer == nil {
		return items
	}
	return slices.SortedStableFunc(slices.Values(items), compare)
}

func byNumber(a, b *pb.FieldDescriptorProto) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) }

// indent also indents empty lines, as Confluent does.
func indent(lines string) string {
	if lines == "" {
		return ""
	}
	return "  " + strings.ReplaceAll(strings.TrimSuffix(lines, "\n"), "\n", "\n  ") + "\n"
}

func section(lines string) string {
	if lines == "" {
		return ""
	}
	return "\n" + lines
}

func block(head string, sections ...string) string {
	return head + " {" + each(sections, func(lines string) string { return section(indent(lines)) }) + "}\n"
}

func (p *printer) print() string {
	p.fieldsByName = map[*symbol]map[string]*pb.FieldDescriptorProto{}
	var head string
	switch {
	case p.Edition != nil:
		head = "edition = " + quote(strings.TrimPrefix(p.GetEdition().String(), "EDITION_")) + ";\n"
	case !p.isProto2() || p.normalizer == nil && (p.GetSyntax() != "" || p.source != nil && p.source.AST().Syntax != nil):
		head = "syntax = " + quote(cmp.Or(p.GetSyntax(), "proto2")) + ";\n"
	}
	if p.GetPackage() != "" {
		head += "package " + p.GetPackage() + ";\n"
	}
	in := newScope(p.GetPackage(), p.MessageType)
	extensions := p.extensions(in, p.Extension)
	return head + each([]string{p.imports(), p.statements(in, p.Options), p.types(in, p.MessageType, p.EnumType), extensions, each(p.Service, p.service)}, section)
}

func (p *printer) imports() string {
	modifiers := map[int32]string{}
	for _, i := range p.WeakDependency {
		modifiers[i] = "weak "
	}
	for _, i := range p.PublicDependency {
		modifiers[i] = "public "
	}
	lines := map[string][]string{}
	for i, path := range p.Dependency {
		modifier := modifiers[int32(i)]
		lines[modifier] = append(lines[modifier], "import "+modifier+quote(path)+";\n")
	}
	all := slices.Concat(lines[""], lines["public "], lines["weak "])
	if p.normalizer != nil {
		slices.Sort(all)
		all = slices.Compact(all)
	}
	return strings.Join(all, "")
}

// types never sorts, because records name a message by its index.
func (p *printer) types(in scope, messages []*pb.DescriptorProto, enums []*pb.EnumDescriptorProto) string {
	var out strings.Builder
	getsPlaceholder := p.placeholderTest(in, messages)
	for i, m := range messages {
		switch isShown := in.unshown[m.GetName()] == nil || p.normalizer != nil && isMapEntry(m); {
		case !isShown:
			out.WriteString(p.message(in, "message "+m.GetName(), m))
		case getsPlaceholder(i):
			out.WriteString(block("message " + m.GetName() + placeholderSuffix))
		}
	}
	return out.String() + each(enums, func(e *pb.EnumDescriptorProto) string { return p.enum(in, e) })
}

func (p *printer) message(outer scope, head string, m *pb.DescriptorProto) string {
	in := newScope(fmt.Sprintf("%.*s", 2*maxNameBytes, join(outer.name, m.GetName())), m.NestedType)
	var plain []*pb.FieldDescriptorProto
	var oneofs []int32
	members := map[int32][]*pb.FieldDescriptorProto{}
	for _, field := range ordered(p, m.Field, byNumber) {
		i := field.GetOneofIndex()
		if !inOneof(field) || i < 0 || int(i) >= len(m.OneofDecl) {
			plain = append(plain, field)
		} else if members[i] = append(members[i], field); len(members[i]) == 1 {
			oneofs = append(oneofs, i)
		}
	}
	fields, groups := p.fields(in, plain)
	choices := each(oneofs, func(i int32) string {
		fields, groups := p.fields(in, members[i])
		return block("oneof "+m.OneofDecl[i].GetName(), p.statements(in, m.OneofDecl[i].Options), fields, groups)
	})
	return block(head, p.reservedOfMessage(m), p.statements(in, m.Options), fields, choices, groups,
		p.extensionRanges(in, m), p.extensions(in, m.Extension), p.types(in, m.NestedType, m.EnumType))
}

func (p *printer) fields(in scope, list []*pb.FieldDescriptorProto) (fields, groups string) {
	var plain, grouped strings.Builder
	for _, field := range list {
		label, name := p.label(field), p.fieldType(in, field)
		if strings.HasPrefix(name, "map<") {
			label = ""
		}
		rest := fmt.Sprint(" = ", field.GetNumber(), bracketed(p.fieldOptions(in, field)))
		if field.GetType() == pb.FieldDescriptorProto_TYPE_GROUP {
			if m := in.take(field); m != nil {
				grouped.WriteString(p.message(in, strings.TrimSpace(label+" group ")+" "+m.GetName()+rest, m))
				continue
			}
		}
		plain.WriteString(strings.TrimSpace(label+" "+name) + " " + field.GetName() + rest + ";\n")
	}
	return plain.String(), grouped.String()
}

func (p *printer) fieldType(in scope, field *pb.FieldDescriptorProto) string {
	if p.normalizer != nil {
		return p.normalizer.fullTypeName(field)
	}
	if p.source != nil {
		if _, isMap := p.source.FieldNode(field).(*ast.MapFieldNode); isMap {
			return mapTypeName(in.take(field), typeName)
		}
	}
	return typeName(field)
}

func (p *printer) messageName(in scope, name string) string {
	if p.normalizer == nil {
		return name
	}
	return "." + p.normalizer.lookUp(in.name, name, false).name
}

// extensions keeps the blocks of a text, and otherwise prints one block per extended message.
func (p *printer) extensions(in scope, all []*pb.FieldDescriptorProto) string {
	if p.withoutExtensions {
		return ""
	}
	var keys []any
	blocks := map[any][]*pb.FieldDescriptorProto{}
	for _, field := range all {
		var key any = p.messageName(in, field.GetExtendee())
		if p.keepsStatements() {
			key = p.source.FieldNode(field).FieldExtendee()
		}
		if blocks[key] = append(blocks[key], field); len(blocks[key]) == 1 {
			keys = append(keys, key)
		}
	}
	return each(keys, func(key any) string {
		fields, groups := p.fields(in, ordered(p, blocks[key], byNumber))
		return block("extend "+p.messageName(in, blocks[key][0].GetExtendee()), fields, groups)
	})
}

func (p *printer) keepsStatements() bool { return p.source != nil && p.normalizer == nil }

func (p *printer) enum(in scope, e *pb.EnumDescriptorProto) string {
	values := ordered(p, e.Value, func(a, b *pb.EnumValueDescriptorProto) int {
		if aZero, bZero := a.GetNumber() == 0, b.GetNumber() == 0; aZero != bZero && !p.isProto2() { // zero must stay first
			return cmp.Compare(uint32(a.GetNumber()), uint32(b.GetNumber()))
		}
		return cmp.Or(cmp.Compare(a.GetNumber(), b.GetNumber()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return block("enum "+e.GetName(), p.reservedOfEnum(e)+p.statements(in, e.Options)+each(values, func(v *pb.EnumValueDescriptorProto) string {
		return fmt.Sprint(v.GetName(), " = ", v.GetNumber(), bracketed(p.options(in, v.Options)), ";\n")
	}))
}

func (p *printer) service(s *pb.ServiceDescriptorProto) string {
	in := scope{name: p.GetPackage()}
	argument := func(streams bool, name string) string {
		if streams {
			return "(stream " + p.messageName(in, name) + ")"
		}
		return "(" + p.messageName(in, name) + ")"
	}
	return block("service "+s.GetName(), p.statements(in, s.Options), each(s.Method, func(m *pb.MethodDescriptorProto) string {
		line := "rpc " + m.GetName() + " " + argument(m.GetClientStreaming(), m.GetInputType()) + " returns " + argument(m.GetServerStreaming(), m.GetOutputType())
		if options := p.statements(in, m.Options); options != "" {
			line = strings.TrimSuffix(block(line, options), "\n")
		}
		return line + ";\n"
	}))
}
