package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/encoding/protowire"
	pb "google.golang.org/protobuf/types/descriptorpb"
)

// span is a range of numbers that includes both ends.
type span struct{ first, last int32 }

func (s span) String() string {
	switch s.last {
	case s.first:
		return fmt.Sprint(s.first)
	case int32(protowire.MaxValidNumber), math.MaxInt32 - 1, math.MaxInt32: // of fields, message sets and enums
		return fmt.Sprint(s.first, " to max")
	}
	return fmt.Sprint(s.first, " to ", s.last)
}

func writtenRanges(ranges []*ast.RangeNode) (list []string) {
	for _, r := range ranges {
		first, _ := r.StartValueAsInt32(math.MinInt32, math.MaxInt32)
		last, _ := r.EndValueAsInt32(math.MinInt32, math.MaxInt32)
		if text := (span{first, last}).String(); r.EndVal != nil && first == last {
			list = append(list, text+" to "+text)
		} else {
			list = append(list, text)
		}
	}
	return list
}

func (p *printer) reservedOfMessage(m *pb.DescriptorProto) string {
	if p.keepsStatements() {
		return writtenReserved(p.source.MessageNode(m))
	}
	var spans []span
	for _, r := range m.ReservedRange {
		spans = append(spans, span{r.GetStart(), r.GetEnd() - 1})
	}
	return p.reserved(spans, m.ReservedName)
}

func (p *printer) reservedOfEnum(e *pb.EnumDescriptorProto) string {
	if p.keepsStatements() {
		return writtenReserved(p.source.EnumNode(e))
	}
	var spans []span
	for _, r := range e.ReservedRange {
		spans = append(spans, span{r.GetStart(), r.GetEnd()})
	}
	return p.reserved(spans, e.ReservedName)
}

func (p *printer) reserved(spans []span, names []string) string {
	spans = ordered(p, spans, func(a, b span) int { return cmp.Compare(a.first, b.first) })
	return each(spans, func(s span) string { return "reserved " + s.String() + ";\n" }) + each(ordered(p, names, strings.Compare), func(name string) string {
		if p.Edition == nil {
			name = quote(name)
		}
		return "reserved " + name + ";\n"
	})
}

func writtenReserved(parent ast.Node) string {
	return each(parent.(ast.CompositeNode).Children(), func(child ast.Node) string {
		statement, ok := child.(*ast.ReservedNode)
		if !ok {
			return ""
		}
		list := writtenRanges(statement.Ranges)
		for _, name := range statement.Names {
			list = append(list, quote(name.AsString()))
		}
		for _, name := range statement.Identifiers {
			list = append(list, name.Val)
		}
		return "reserved " + strings.Join(list, ", ") + ";\n"
	})
}

func (p *printer) extensionRanges(in scope, m *pb.DescriptorProto) string {
	if p.withoutExtensions {
		return ""
	}
	var previous *ast.ExtensionRangeNode
	ranges := ordered(p, m.ExtensionRange, func(a, b *pb.DescriptorProto_ExtensionRange) int { return cmp.Compare(a.GetStart(), b.GetStart()) })
	return each(ranges, func(r *pb.DescriptorProto_ExtensionRange) string {
		numbers := span{r.GetStart(), r.GetEnd() - 1}.String()
		if p.keepsStatements() {
			statement := p.source.ExtensionsNode(r).(*ast.ExtensionRangeNode)
			if statement == previous {
				return ""
			}
			previous, numbers = statement, strings.Join(writtenRanges(statement.Ranges), ", ")
		}
		options := slices.DeleteFunc(p.options(in, r.Options), func(o option) bool { // protoc puts these two into no descriptor
			return p.normalizer != nil && (o.name == "declaration" || o.name == "verification")
		})
		return "extensions " + numbers + bracketed(options) + ";\n"
	})
}

// checkExtensionRanges refuses many ranges with shared options, because the normalized text repeats these for each range.
func (f *file) checkExtensionRanges(m *pb.DescriptorProto) error {
	const limit = 8
	for _, r := range m.ExtensionRange {
		if f.source != nil && r.Options != nil && len(f.source.ExtensionsNode(r).(*ast.ExtensionRangeNode).Ranges) > limit {
			return fmt.Errorf("%s: more than %d extension ranges share their options: split the statement", m.GetName(), limit)
		}
	}
	return nil
}
