package schemas

import (
	"fmt"

	"github.com/gregorbroker/gregor/schemas/avro"
	"github.com/gregorbroker/gregor/schemas/jsonschema"
	"github.com/gregorbroker/gregor/schemas/protobuf"
)

type printable interface {
	Check() error
	FieldNames() []string
	Text() string
	Normalized() string
	Formatted(name string) string
}

// parsedSchema has the methods of Schema that differ by format.
type parsedSchema interface {
	printable
	RecordName(Payload) string
	Validate(p Payload, pause func() bool) error
	Decode(Payload) ([]byte, error)
	Encode(dst, value []byte, message string) ([]byte, error)
}

func parse(format Format, text string, references []Reference) (parsedSchema, error) {
	distinct := func(yield func(name, text string) bool) {
		seen := map[Reference]bool{}
		for _, r := range references {
			// One Avro schema can be referenced by the names of several of its types.
			name, same := Reference{Name: r.Name}, Reference{Text: r.Text}
			if !seen[name] && !(format == Avro && seen[same]) && !yield(r.Name, r.Text) {
				return
			}
			seen[name], seen[same] = true, true
		}
	}
	size, count := len(text), 0
	for name, text := range distinct {
		size, count = size+len(name)+len(text), count+1
	}
	if size > MaxSchemaBytes || count > MaxReferences {
		return nil, fmt.Errorf("%w: it has %d bytes with its %d references, and the limits are %d and %d", ErrTooLarge, size, count, MaxSchemaBytes, MaxReferences)
	}
	switch format {
	case Avro:
		s, err := avro.Parse(text, distinct)
		return withoutIndexes{s}, err
	case JSON:
		s, err := jsonschema.Parse(text, distinct)
		return withoutIndexes{s}, err
	case Protobuf:
		s, err := protobuf.Parse(text, distinct)
		return withIndexes{s}, err
	}
	return nil, fmt.Errorf("unknown schema type %.40q: use AVRO, JSON or PROTOBUF", format)
}

func compare(reader, writer *Schema, how Comparison) []Difference {
	if reader.format != writer.format {
		problem := fmt.Sprintf("different schema type: %s cannot read %s", reader.format, writer.format)
		return []Difference{{Kind: "SCHEMA_TYPE_CHANGED", Path: "/", Problem: problem, Fix: "use a new subject"}}
	}
	if reader.format == Protobuf {
		return protobuf.Compare(reader.parsed.(withIndexes).Schema, writer.parsed.(withIndexes).Schema, how.Forward)
	}
	r, w := reader.parsed.(withoutIndexes).singleType, writer.parsed.(withoutIndexes).singleType
	if reader.format == Avro {
		return avro.Compare(r.(*avro.Schema), w.(*avro.Schema), how.Forward)
	}
	return jsonschema.Compare(r.(*jsonschema.Schema), w.(*jsonschema.Schema), how.Forward, how.Lenient)
}

// singleType is a schema whose payloads all have the same type.
type singleType interface {
	printable
	Name() string
	Decode(data []byte) ([]byte, error)
	Encode(dst, value []byte) ([]byte, error)
}

type withoutIndexes struct{ singleType }

func (s withoutIndexes) RecordName(Payload) string        { return s.Name() }
func (s withoutIndexes) Decode(p Payload) ([]byte, error) { return s.singleType.Decode(p.data) }

func (s withoutIndexes) Validate(p Payload, pause func() bool) error {
	if schema, ok := s.singleType.(*jsonschema.Schema); ok {
		return schema.Validate(p.data, pause)
	}
	return s.singleType.(*avro.Schema).Validate(p.data)
}

func (s withoutIndexes) Encode(dst, value []byte, _ string) ([]byte, error) {
	return s.singleType.Encode(dst, value)
}

// withIndexes is a schema whose payloads name their message.
type withIndexes struct{ *protobuf.Schema }

func (s withIndexes) split(p Payload) (message string, data []byte, err error) {
	if !p.inHeader {
		return s.CutIndexes(p.data)
	}
	message, _, err = s.CutIndexes(p.headerRest)
	return message, p.data, err
}

func (s withIndexes) RecordName(p Payload) string {
	message, _, _ := s.split(p)
	return message
}

func (s withIndexes) Validate(p Payload, _ func() bool) error {
	message, data, err := s.split(p)
	if err != nil {
		return err
	}
	return s.Schema.Validate(message, data)
}

// identify is like split, but also looks at the data.
func (s withIndexes) identify(p Payload) (message string, data []byte, err error) {
	indexes, data := p.headerRest, p.data
	if !p.inHeader {
		indexes, data = p.data, protobuf.SkipIndexes(p.data)
	}
	message, err = s.Identify(indexes, data)
	return message, data, err
}

func (s withIndexes) Decode(p Payload) ([]byte, error) {
	message, data, err := s.identify(p)
	if err != nil {
		return nil, err
	}
	return s.Schema.Decode(message, data)
}
