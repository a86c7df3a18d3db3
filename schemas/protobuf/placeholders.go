package protobuf

import (
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	pb "google.golang.org/protobuf/types/descriptorpb"
)

// A record names its message by indexes, and readers count the messages in the stored text. A descriptor also counts the
// messages that map fields and groups imply. Where a text must keep such a position, it has an empty message there: a
// placeholder. Its name is that of the implied message with this suffix.
const placeholderSuffix = "_Index"

// isImplied reports whether the parser made m for a map field or a group.
func (f *file) isImplied(m *pb.DescriptorProto) bool {
	if f.source == nil {
		return false
	}
	_, written := f.source.MessageNode(m).(*ast.MessageNode)
	return !written
}

// inIndexOrder orders messages for the indexes in records. An implied message replaces its placeholder, or else comes last.
func (f *file) inIndexOrder(messages []*pb.DescriptorProto) (ordered []*pb.DescriptorProto) {
	implied := map[string]*pb.DescriptorProto{} // by the name of its placeholder
	for _, m := range messages {
		if f.mapFirst == "" && f.hasMapFirst(m) {
			f.mapFirst = m.GetName()
		}
		m.NestedType = f.inIndexOrder(m.NestedType)
		if f.isImplied(m) {
			implied[m.GetName()+placeholderSuffix] = m
		}
	}
	for _, m := range messages {
		isEmpty := len(m.Field)+len(m.NestedType)+len(m.EnumType)+len(m.Extension) == 0
		switch meant := implied[m.GetName()]; {
		case f.isImplied(m):
		case meant != nil && isEmpty && !f.hasPlaceholder[meant]:
			f.hasPlaceholder[meant] = true
			ordered = append(ordered, meant)
		default:
			ordered = append(ordered, m)
		}
	}
	for _, m := range messages {
		if f.isImplied(m) && !f.hasPlaceholder[m] {
			ordered = append(ordered, m)
		}
	}
	return ordered
}

// hasMapFirst reports whether m declares a map before a nested message, and has no placeholders. m must be as it was parsed.
func (f *file) hasMapFirst(m *pb.DescriptorProto) (found bool) {
	afterMap := false
	for _, nested := range m.NestedType {
		switch {
		case strings.HasSuffix(nested.GetName(), placeholderSuffix):
			return false
		case isMapEntry(nested):
			afterMap = afterMap || f.isImplied(nested)
		case afterMap:
			found = true
		}
	}
	return found
}

// MapFirst returns the name of a message whose text declares a map before a nested message, or "". A writer that has
// compiled this text, and counts the entries of maps, gives that nested message another index than readers do.
func (s *Schema) MapFirst() string {
	if s.descriptorName != "" {
		return ""
	}
	return s.main.mapFirst
}

// placeholders says which ones a printer writes.
type placeholders int

const (
	existingPlaceholders placeholders = iota // those that the file has, or that the groups of a descriptor need
	noPlaceholders
	alsoForMapEntries // also for the entries that the file has as messages, and that a normalized text leaves out
)

// placeholderTest returns a function that reports whether a message without a statement of its own gets a placeholder.
func (p *printer) placeholderTest(in scope, messages []*pb.DescriptorProto) func(i int) bool {
	lastNamed, implied := -1, 0
	for i, m := range messages {
		if !isMapEntry(m) {
			lastNamed = i
		}
		if isMapEntry(m) || in.unshown[m.GetName()] == nil {
			implied++
		}
	}
	return func(i int) bool {
		switch m := messages[i]; {
		case p.placeholders == noPlaceholders:
			return false
		case p.source == nil:
			return implied > 1 || i < len(messages)-1
		case p.placeholders == alsoForMapEntries && !p.isImplied(m):
			return i < lastNamed
		default:
			return p.hasPlaceholder[m]
		}
	}
}

// printStoredForms prints the normalized texts that keep the indexes of the file.
func (s *Schema) printStoredForms() {
	s.withoutMapEntries, s.withMapEntries = s.normalized, s.normalized
	if len(s.main.hasPlaceholder) > 0 || strings.Contains(s.text, "map_entry") {
		s.withoutMapEntries = (&printer{file: s.main, normalizer: s}).print()
		s.withMapEntries = (&printer{file: s.main, normalizer: s, placeholders: alsoForMapEntries}).print()
	}
}

// Stored returns Text or Normalized, changed where its readers would otherwise misread the indexes of a writer of s.
// Such a writer either counts the map entries that s has as messages, or skips them.
func (s *Schema) Stored(normalized, skipsMapEntries bool) string {
	switch {
	case skipsMapEntries && (normalized || s.withoutMapEntries != s.withMapEntries):
		return s.withoutMapEntries
	case normalized:
		return s.withMapEntries
	}
	return s.text
}

// SameIndexes reports whether two equivalent schemas give the same indexes to each message.
func SameIndexes(a, b *Schema) bool {
	return allIndexes(a.messages(), b.messages(), func(level []*symbol, i int) *symbol { return level[i] })
}

// ReadsIndexes reports whether reader takes the indexes of an equivalent writer for the right messages.
func ReadsIndexes(reader, writer *Schema) bool {
	return allIndexes(reader.messages(), writer.messages(), messageAt)
}

func allIndexes(read, written []*symbol, choose func(level []*symbol, i int) *symbol) bool {
	for i, w := range written {
		if w.isMap {
			continue
		}
		if i >= len(read) {
			return false
		}
		if r := choose(read, i); r == nil || r.name != w.name || !allIndexes(r.nested, w.nested, choose) {
			return false
		}
	}
	return true
}

// messageAt returns the message that an index names, or nil. No record is a map entry, so the writer of such an index has
// counted the entries in another way. Its message is still certain if there is only one, or if the index is the highest.
func messageAt(level []*symbol, i int) *symbol {
	if !level[i].isMap {
		return level[i]
	}
	var last *symbol
	for _, y := range slices.Backward(level) {
		switch {
		case y.isMap:
		case i == len(level)-1:
			return y
		case last != nil:
			return nil
		default:
			last = y
		}
	}
	return last
}
