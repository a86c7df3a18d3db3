package protobuf

import (
	"fmt"

	pb "google.golang.org/protobuf/types/descriptorpb"

	"github.com/gregorbroker/gregor/schemas/diff"
)

const useNewNumber = "keep the field as it is, and add one with a new number"

// Compare returns why reader cannot read the messages of writer. Fields are matched by number, and enums may change freely.
func Compare(reader, writer *Schema, forward bool) []diff.Difference {
	c := comparison{diff.NewWalk(forward, "#/"), reader, writer}
	if r, w := reader.main.GetPackage(), writer.main.GetPackage(); r != w {
		c.Add("PACKAGE_CHANGED", "keep the old package", "the package is %q in %s and %q in %s", r, c.Reader, w, c.Writer)
	}
	c.messages(reader.messages(), writer.messages())
	return c.Differences()
}

type comparison struct {
	*diff.Walk
	reader, writer *Schema
}

func (c comparison) messages(read, written []*symbol) {
	byName := map[string]*symbol{}
	for _, r := range read {
		byName[r.message.GetName()] = r
	}
	c.Spend(len(read))
	for _, w := range written {
		name := w.message.GetName()
		c.At(name, name, func() {
			switch r := byName[name]; {
			case w.isMap:
			case r != nil:
				c.message(r, w)
			default:
				c.Add("MESSAGE_REMOVED", c.Either("keep the message", "put the message in another subject, and import it"), "%s has the message, and %s does not", c.Writer, c.Reader)
			}
		})
	}
}

type fieldsByNumber map[int32]*pb.FieldDescriptorProto

func (y *symbol) fieldsByNumber() fieldsByNumber {
	fields := fieldsByNumber{}
	for _, field := range y.message.Field {
		fields[field.GetNumber()] = field
	}
	return fields
}

// oneofName returns "" for a field outside of a oneof.
func (y *symbol) oneofName(field *pb.FieldDescriptorProto) string {
	if !inOneof(field) {
		return ""
	}
	return y.message.OneofDecl[field.GetOneofIndex()].GetName()
}

func (c comparison) atField(y *symbol, field *pb.FieldDescriptorProto, compare func()) {
	segment := fmt.Sprint(field.GetNumber())
	if inOneof(field) {
		segment = y.oneofName(field) + "/" + segment
	}
	c.At(segment, field.GetName(), compare)
}

func (c comparison) message(r, w *symbol) {
	c.Pair(r, w, func() {
		read, written := r.fieldsByNumber(), w.fieldsByNumber()
		c.mergedOneofs(r, w, written)
		remaining := map[string]bool{} // a oneof may be removed only as a whole
		for _, field := range r.message.Field {
			remaining[r.oneofName(field)] = true
			c.atField(r, field, func() {
				if same := written[field.GetNumber()]; same != nil {
					remaining[w.oneofName(same)] = true
					c.field(field, same, r.file.label(field), w.file.label(same))
				} else if r.file.label(field) == "required" {
					c.Add("REQUIRED_FIELD_ADDED", c.Either("make the field optional", "keep the field"), "%s requires the field, and %s does not have it", c.Reader, c.Writer)
				}
			})
		}
		for _, field := range w.message.Field {
			c.atField(w, field, func() {
				switch {
				case read[field.GetNumber()] != nil:
				case inOneof(field) && remaining[w.oneofName(field)]:
					c.Add("ONEOF_FIELD_REMOVED", c.Either("keep the field", "add the field outside of the oneof"), "the oneof %s has the field in %s, but not in %s", w.oneofName(field), c.Writer, c.Reader)
				case w.file.label(field) == "required":
					c.Add("REQUIRED_FIELD_REMOVED", c.Either("keep the field", "make the field optional"), "%s requires the field, and %s does not have it", c.Writer, c.Reader)
				}
			})
		}
		c.messages(r.nested, w.nested)
	})
}

// mergedOneofs finds the reader's oneofs with fields that the writer can set together. The reader would keep only one.
func (c comparison) mergedOneofs(r, w *symbol, written fieldsByNumber) {
	members := make([][]*pb.FieldDescriptorProto, len(r.message.OneofDecl))
	for _, field := range r.message.Field {
		if same := written[field.GetNumber()]; same != nil && inOneof(field) {
			members[field.GetOneofIndex()] = append(members[field.GetOneofIndex()], same)
		}
	}
	for i, fields := range members {
		var names []string
		origins := map[string]int{}
		for _, field := range fields {
			origins[w.oneofName(field)]++
			names = append(names, field.GetName())
		}
		kind, oneof := "FIELD_MOVED_TO_EXISTING_ONEOF", r.message.OneofDecl[i].GetName()
		if origins[""] > 1 {
			kind = "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
		} else if len(origins) < 2 {
			continue
		}
		c.At(oneof, oneof, func() {
			c.Add(kind, "leave the fields where they are in the old schema", "%s can set several of %v, and %s keeps only one", c.Writer, names, c.Reader)
		})
	}
}

// encoding returns the same word for the types that can read each other.
func (s *Schema) encoding(field *pb.FieldDescriptorProto) (name string, scalar bool) {
	switch y := s.fieldTypes[field]; {
	case y == nil:
	case y.isMap:
		return "map", false
	case field.GetType() == pb.FieldDescriptorProto_TYPE_GROUP:
		return "group", false
	case y.message != nil:
		return "message", false
	default:
		return "varint", true
	}
	switch name = typeName(field); name {
	case "int32", "int64", "uint32", "uint64", "bool":
		name = "varint"
	case "sint32", "sint64":
		name = "zigzag"
	case "sfixed32", "sfixed64":
		name = name[1:]
	case "string":
		name = "bytes"
	}
	return name, true
}

func (c comparison) field(r, w *pb.FieldDescriptorProto, readLabel, writtenLabel string) {
	changed := func(kind string) {
		c.Add(kind, useNewNumber, "%s in %s cannot read %s in %s", c.reader.fullTypeName(r), c.Reader, c.writer.fullTypeName(w), c.Writer)
	}
	read, readsScalar := c.reader.encoding(r)
	written, writesScalar := c.writer.encoding(w)
	switch readType, writtenType := c.reader.fieldTypes[r], c.writer.fieldTypes[w]; {
	case read != written && readsScalar && writesScalar:
		changed("FIELD_SCALAR_KIND_CHANGED")
	case read != written:
		changed("FIELD_KIND_CHANGED")
	case readsScalar:
		if read != "bytes" && readLabel != writtenLabel && readLabel != "" && writtenLabel != "" {
			c.Add("FIELD_NUMERIC_LABEL_CHANGED", useNewNumber, "the field is %s in %s and %s in %s", readLabel, c.Reader, writtenLabel, c.Writer)
		}
	case readType.isMap:
		for i, field := range readType.message.Field {
			c.field(field, writtenType.message.Field[i], "", "")
		}
	case readType.localName() != writtenType.localName():
		changed("FIELD_NAMED_TYPE_CHANGED")
	case readType.file != c.reader.main || writtenType.file != c.writer.main: // the others are compared where they are defined
		if c.message(readType, writtenType); c.Reporting() && !c.Try(func() { c.message(readType, writtenType) }) {
			changed("FIELD_NAMED_TYPE_CHANGED")
		}
	}
}
