package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	pb "google.golang.org/protobuf/types/descriptorpb"
)

// optionsMessage is FileOptions, FieldOptions or one of their siblings.
type optionsMessage interface {
	proto.Message
	GetFeatures() *pb.FeatureSet
	GetUninterpretedOption() []*pb.UninterpretedOption
}

// option is an option, a field of a message in an option, or an element of a list there.
type option struct {
	name     string
	scalar   string // as printed; empty for a message or a list
	isList   bool
	children []option
	dotted   bool // the message comes from a name such as (a).b
}

func byName(a, b option) int {
	return cmp.Compare(strings.Trim(a.name, "()"), strings.Trim(b.name, "()"))
}

func (o option) value() string {
	if o.scalar != "" {
		return o.scalar
	}
	if o.isList {
		return "[\n" + commaLines(o.children, option.value) + "]"
	}
	return "{\n" + commaLines(o.children, func(field option) string { return field.name + ": " + field.value() }) + "}"
}

func (o option) assignment() string { return o.name + " = " + o.value() }

func commaLines(list []option, print func(option) string) string {
	return indent(strings.TrimSuffix(each(list, func(o option) string { return print(o) + ",\n" }), ",\n"))
}

// bracketed returns the options of a field or a value.
func bracketed(list []option) string {
	switch len(list) {
	case 0:
		return ""
	case 1:
		return " [" + list[0].assignment() + "]"
	}
	return " [\n" + commaLines(list, option.assignment) + "]"
}

func (p *printer) statements(in scope, m optionsMessage) string {
	return each(p.options(in, m), func(o option) string { return "option " + o.assignment() + ";\n" })
}

func (p *printer) options(in scope, m optionsMessage) (list []option) {
	if p.source == nil {
		p.hasUnknownOptions = p.hasUnknownOptions || len(m.ProtoReflect().GetUnknown())+len(m.GetFeatures().ProtoReflect().GetUnknown()) > 0
		return decodedOptions(m.ProtoReflect())
	}
	for _, written := range m.GetUninterpretedOption() {
		if o := p.writtenOption(in, written); !p.withoutExtensions || o.name[0] != '(' || strings.HasPrefix(o.name, "(confluent.") {
			list = append(list, o)
		}
	}
	if p.normalizer != nil {
		list = mergeDotted(list)
		for i, o := range list {
			list[i] = p.asCompiled(o.normalized(), p.normalizer.extensionNamed(o.name))
		}
	}
	return list
}

// fieldOptions ends with default and json_name, which a descriptor has outside of the options.
func (p *printer) fieldOptions(in scope, field *pb.FieldDescriptorProto) []option {
	list := p.options(in, field.Options)
	if p.normalizer != nil {
		for i, o := range list {
			if o.name == "default" {
				list[i] = p.asCompiled(o, field)
			}
		}
		return slices.DeleteFunc(list, func(o option) bool {
			return o.name == "json_name" && o.scalar == quote(defaultJSONName(field.GetName()))
		})
	}
	if value := field.GetDefaultValue(); p.source == nil && field.DefaultValue != nil {
		switch typeName(field) {
		case "string":
			value = quote(value)
		case "bytes":
			value = `"` + value + `"` // already escaped
		}
		list = append(list, option{name: "default", scalar: value})
	}
	if p.source == nil && field.JsonName != nil {
		list = append(list, option{name: "json_name", scalar: quote(field.GetJsonName())})
	}
	last := []string{"default", "json_name"}
	slices.SortStableFunc(list, func(a, b option) int { return slices.Index(last, a.name) - slices.Index(last, b.name) })
	return list
}

// mergeDotted sorts options by name, and joins those that set different fields of one message.
func mergeDotted(list []option) (merged []option) {
	for _, o := range slices.SortedStableFunc(slices.Values(list), byName) {
		if i := len(merged) - 1; i >= 0 && o.dotted && merged[i].name == o.name && merged[i].scalar == "" && !merged[i].isList {
			merged[i].children = append(merged[i].children, o.children...)
		} else {
			merged = append(merged, o)
		}
	}
	return merged
}

func (o option) elements() []option {
	if o.isList {
		return o.children
	}
	return []option{o}
}

// joinRepeated turns the fields with the same name into one list.
func joinRepeated(fields []option) (joined []option) {
	positions := map[string]int{}
	for _, field := range fields {
		if i, seen := positions[field.name]; seen {
			joined[i] = option{name: field.name, isList: true, children: append(joined[i].elements(), field.elements()...)}
		} else {
			positions[field.name], joined = len(joined), append(joined, field)
		}
	}
	return joined
}

// normalized sorts the fields of messages, drops empty lists, and replaces a list of one element with it.
func (o option) normalized() option {
	if !o.isList {
		o.children = slices.DeleteFunc(joinRepeated(mergeDotted(o.children)), func(field option) bool { return len(field.elements()) == 0 })
	}
	for i := range o.children {
		o.children[i] = o.children[i].normalized()
	}
	if o.isList && len(o.children) == 1 {
		o.children[0].name = o.name
		return o.children[0]
	}
	return o
}

func quote(text string) string {
	out := []byte{'"'}
	isText := utf8.ValidString(text)
	for _, c := range []byte(text) {
		if short := strings.IndexByte("\a\b\f\n\r\t\v\\'\"", c); short >= 0 {
			out = append(out, '\\', `abfnrtv\'"`[short])
		} else if c == 0 || c >= utf8.RuneSelf && !isText {
			out = fmt.Appendf(out, `\%03o`, c)
		} else {
			out = append(out, c)
		}
	}
	return string(out) + `"`
}
