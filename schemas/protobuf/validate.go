package protobuf

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// maxMessageDepth is the limit of the libraries for Java and C++.
const maxMessageDepth = 100

var (
	errMalformed = errors.New("the data is not a Protobuf message, or ends too early")
	errWireType  = errors.New("the data has another type than the schema")
	errTooDeep   = fmt.Errorf("the message is nested deeper than %d levels", maxMessageDepth)
)

// Validate returns why data is not the message with this full name, or nil. It allows unknown fields.
func (s *Schema) Validate(message string, data []byte) error {
	c, m, err := s.findDescriptor(message)
	if err != nil {
		return err
	}
	scan := scanner{compiled: c}
	return scan.message(m, data, 0)
}

func (s *Schema) findDescriptor(message string) (*compiled, protoreflect.MessageDescriptor, error) {
	c, err := s.compiled()
	if err != nil {
		return nil, nil, err
	}
	m := c.message(message)
	if m == nil {
		return nil, nil, errIndexes
	}
	return c, m, nil
}

func (c *compiled) message(name string) protoreflect.MessageDescriptor {
	found, _ := c.files.FindDescriptorByName(protoreflect.FullName(name))
	m, _ := found.(protoreflect.MessageDescriptor)
	return m
}

// scanner checks a message without building it. The library would need some hundred bytes for each nested message,
// and takes a field of the wrong type for an unknown one.
type scanner struct {
	*compiled
	estimates bool
	memory    int // an estimate of the bytes that Decode needs, if estimates is set
	// unreadable gets the type URL of each Any whose content does not fit its type, unless it is nil.
	unreadable map[string]bool
	sawUnknown bool // the data has a field that the schema lacks
}

const (
	memoryPerMessage = 400
	memoryPerValue   = 50
)

func (s *scanner) message(m protoreflect.MessageDescriptor, data []byte, depth int) error {
	if depth > maxMessageDepth {
		return errTooDeep
	}
	if err := s.estimate(m); err != nil {
		return err
	}
	present := map[protowire.Number]bool{} // of the required fields
	var typeURL, packed []byte             // of an Any
	for len(data) > 0 {
		number, wire, size := protowire.ConsumeField(data)
		if size < 0 || !number.IsValid() {
			return errMalformed
		}
		_, _, tagSize := protowire.ConsumeTag(data)
		content := data[tagSize:size]
		if data = data[size:]; wire == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(content)
		} else if wire == protowire.StartGroupType {
			content, _ = protowire.ConsumeGroup(number, content)
		}
		field := s.findField(m, number)
		if field == nil {
			s.sawUnknown = true
			continue
		}
		if err := s.field(field, wire, content, depth); err != nil {
			return jsontree.Within(string(field.Name()), err)
		}
		switch {
		case field.Cardinality() == protoreflect.Required:
			present[number] = true
		case field.FullName() == "google.protobuf.Any.type_url":
			typeURL = content
		case field.FullName() == "google.protobuf.Any.value":
			packed = content
		}
	}
	for i, required := 0, m.RequiredNumbers(); i < required.Len(); i++ {
		if !present[required.Get(i)] {
			return fmt.Errorf("the required field %s is missing", m.Fields().ByNumber(required.Get(i)).Name())
		}
	}
	if s.estimates && packed != nil {
		return s.packedMessage(string(typeURL), packed, depth)
	}
	return nil
}

// packedMessage scans the content of an Any, which Decode unpacks.
func (s *scanner) packedMessage(typeURL string, data []byte, depth int) error {
	s.memory += len(data)
	typ, err := anyTypes{s.types, s.unreadable}.FindMessageByURL(typeURL)
	if err != nil {
		return nil // Decode shows its bytes
	}
	err = s.message(typ.Descriptor(), data, depth+1)
	if err == nil || s.unreadable == nil || errors.Is(err, errTooLarge) {
		return err
	}
	s.unreadable[typeURL] = true // the estimate lacks the rest of this content, so Decode must not unpack it
	return nil
}

// estimate counts all fields of a message, because the JSON also has those with default values.
func (s *scanner) estimate(m protoreflect.MessageDescriptor) error {
	if !s.estimates {
		return nil
	}
	s.memory += memoryPerMessage
	for i := range m.Fields().Len() {
		s.memory += memoryPerValue + len(m.Fields().Get(i).Name())
	}
	if s.memory > maxDecodeBytes {
		return errTooLarge
	}
	return nil
}

func (s *scanner) findField(m protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	field := m.Fields().ByNumber(number)
	if field == nil && m.ExtensionRanges().Has(number) {
		if extension, err := s.types.FindExtensionByNumber(m.FullName(), number); err == nil {
			return extension.TypeDescriptor()
		}
	}
	return field
}

func (s *scanner) field(field protoreflect.FieldDescriptor, wire protowire.Type, content []byte, depth int) error {
	s.memory += memoryPerValue
	switch expected := wireType(field.Kind()); {
	case wire == expected && field.Message() != nil:
		return s.message(field.Message(), content, depth+1)
	case wire == expected:
		if field.Kind() == protoreflect.StringKind && field.Syntax() == protoreflect.Proto3 && !utf8.Valid(content) {
			return errors.New("the string is not UTF-8")
		}
	case wire == protowire.BytesType && field.IsList() && field.Message() == nil:
		for len(content) > 0 {
			size := protowire.ConsumeFieldValue(field.Number(), expected, content)
			if size < 0 {
				return errMalformed
			}
			content, s.memory = content[size:], s.memory+memoryPerValue
		}
	default:
		return errWireType
	}
	return nil
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}
