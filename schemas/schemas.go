// Package schemas has the schema formats of a registry: Avro, Protobuf and JSON Schema. It parses, prints and compares schemas as
// Confluent's registry does, finds the schema id of a record (framing.go), and converts payloads to and from JSON.
// It opens no file and no connection.
package schemas

import (
	"errors"
	"fmt"
	"sync"

	"github.com/gregorbroker/gregor/schemas/diff"
	"github.com/gregorbroker/gregor/schemas/protobuf"
)

// Format is a schema language, named as in the field schemaType of the registry's API. The empty Format is Avro.
type Format string

// The formats.
const (
	Avro     Format = "AVRO"
	JSON     Format = "JSON"
	Protobuf Format = "PROTOBUF"
)

// Limits of a schema together with all that it references, directly or not.
const (
	MaxSchemaBytes = 1 << 20
	MaxReferences  = 1000
)

// ErrTooLarge is wrapped by the error for a schema that exceeds MaxSchemaBytes or MaxReferences.
var ErrTooLarge = errors.New("the schema is too large")

// Reference is the text of a schema that another one uses. Name is a type's full name in Avro, the path of an import in
// Protobuf, and the address in a $ref in JSON Schema.
type Reference struct{ Name, Text string }

// Schema is a parsed schema. It is immutable, and safe for concurrent use.
type Schema struct {
	format     Format
	parsed     parsedSchema
	normalized func() string
}

// Parse parses text, which for Protobuf may also be the base64 of a FileDescriptorProto. references has the direct and the
// indirect references, each after those that it uses; a repeated name is ignored. Built-in imports of Protobuf need none.
// Parse accepts what registries store, so also Avro with a wrong default value: call Check before registering a new schema.
func Parse(format Format, text string, references []Reference) (*Schema, error) {
	if format == "" {
		format = Avro
	}
	parsed, err := parse(format, text, references)
	if err != nil {
		return nil, err
	}
	return &Schema{format, parsed, sync.OnceValue(parsed.Normalized)}, nil
}

// Check returns why a registry refuses s as a new schema although s can be read, or nil.
func (s *Schema) Check() error { return s.parsed.Check() }

// FieldNames returns the names of the top-level fields.
func (s *Schema) FieldNames() []string { return s.parsed.FieldNames() }

// Protobuf returns what only that format has, or nil for the others.
func (s *Schema) Protobuf() *protobuf.Schema {
	parsed, _ := s.parsed.(withIndexes)
	return parsed.Schema
}

// Format returns the language of s. It is never empty.
func (s *Schema) Format() Format { return s.format }

// Text returns the text that Confluent's registry stores and returns for s. Its GUID is computed from this text.
func (s *Schema) Text() string { return s.parsed.Text() }

// Normalized returns the text that is stored with normalize=true. Two schemas with the same format and references are
// equivalent if their normalized texts are equal, so the result can be the key of a map. This holds for Protobuf as text and
// as a descriptor, and for JSON with its keys in any order. Equivalent Protobuf schemas can differ in their message indexes.
func (s *Schema) Normalized() string { return s.normalized() }

// Formatted returns the text for the API's parameter format: "serialized" and "ignore_extensions" for Protobuf, "resolved" for Avro.
// Every other name gives Text.
func (s *Schema) Formatted(name string) string { return s.parsed.Formatted(name) }

// RecordName returns the name for the subject name strategies: the full name of the Avro type, the title of the JSON Schema,
// or the full name of the Protobuf message that the payload's indexes select (the first message, for the zero Payload).
// It returns "" if there is none, and does not allocate.
func (s *Schema) RecordName(payload Payload) string { return s.parsed.RecordName(payload) }

// Validate returns why payload is not a value of s, or nil. The result depends only on the two.
// A long check of JSON calls pause regularly, unless it is nil. If pause returns false, the result means nothing.
func (s *Schema) Validate(payload Payload, pause func() bool) error {
	return s.parsed.Validate(payload, pause)
}

// Decode returns payload as JSON on one line. 64-bit numbers and decimals are exact.
func (s *Schema) Decode(payload Payload) ([]byte, error) { return s.parsed.Decode(payload) }

// MessageName returns the full name of the Protobuf message as which Decode reads payload, or "". It differs from RecordName
// if the data shows that the writer numbers its messages in another way.
func (s *Schema) MessageName(payload Payload) (name string) {
	if parsed, ok := s.parsed.(withIndexes); ok {
		name, _, _ = parsed.identify(payload)
	}
	return name
}

// Encode appends the payload for a JSON value to dst. message names a Protobuf message; "" is the first one.
func (s *Schema) Encode(dst, value []byte, message string) ([]byte, error) {
	if message != "" && s.format != Protobuf {
		return nil, fmt.Errorf("only Protobuf has messages, and the schema is %s: name no message", s.format)
	}
	return s.parsed.Encode(dst, value, message)
}

// Difference is one reason why a reader cannot read a writer's data. It has the strings Kind (Confluent's errorType), Path,
// Problem and Fix. Its method String returns a line for the field messages of the API.
type Difference = diff.Difference

// Comparison has the options of Compare.
type Comparison struct {
	// Forward says that the reader is the old schema and the writer the new one. It changes only the words of a Difference.
	Forward bool
	// Lenient is compatibilityPolicy=LENIENT: optional properties of an open JSON Schema may be added and removed.
	Lenient bool
}

// Compare returns the reasons why reader cannot read all data of writer, or nothing if it can.
// BACKWARD is Compare(new, old, Comparison{}), and FORWARD is Compare(old, new, Comparison{Forward: true}).
// Its work is bounded: schemas that are too costly to compare have a Difference that says so.
func Compare(reader, writer *Schema, how Comparison) []Difference {
	return compare(reader, writer, how)
}
