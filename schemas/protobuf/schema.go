// Package protobuf prints and compares Protobuf schemas as Confluent's registry does, and converts between messages and JSON.
//
// That registry stores files that protoc refuses, such as those with unknown options. So Parse only resolves the names of
// types, and a schema is compiled when a message is first read or written.
package protobuf

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	pb "google.golang.org/protobuf/types/descriptorpb"
)

// mainFile is the name that Confluent gives to a schema's own file.
const mainFile = "default"

// Schema is a parsed .proto file with the files that it imports.
type Schema struct {
	main       *file
	files      map[string]*file
	symbols    map[string]*symbol
	fieldTypes map[*pb.FieldDescriptorProto]*symbol // nil for scalars
	tokens     int
	flaw       error

	descriptorName                    string
	text, normalized                  string
	withoutMapEntries, withMapEntries string // see Stored
	compiled                          func() (*compiled, error)
}

// Parse parses a .proto file, or the base64 of its descriptor. references yields the paths and texts of the imports.
func Parse(text string, references iter.Seq2[string, string]) (_ *Schema, err error) {
	defer catchPanic(&err)
	s := &Schema{files: map[string]*file{}, symbols: map[string]*symbol{}, fieldTypes: map[*pb.FieldDescriptorProto]*symbol{}}
	var files []*file
	for path, text := range references {
		if strings.HasPrefix(path, "google/protobuf/") && googleFile(path) != nil {
			continue // the libraries depend on their own definitions
		}
		f, err := s.addFile(path, text)
		if err != nil {
			return nil, fmt.Errorf("the reference %s: %w", path, err)
		}
		files = append(files, f)
	}
	if s.main, err = s.addFile(mainFile, text); err != nil {
		return nil, err
	}
	for _, f := range append(files, s.main) {
		if err := s.resolveFile(f); err != nil {
			return nil, cmp.Or(s.missingImport(f), err)
		}
	}
	if s.flaw = s.main.flaw; slices.Contains(s.main.Dependency, mainFile) {
		s.flaw = errImport(mainFile)
	}
	s.text = (&printer{file: s.main}).print()
	s.normalized = (&printer{file: s.main, normalizer: s, placeholders: noPlaceholders}).print()
	if s.normalized == "" {
		return nil, errors.New("the schema is empty")
	}
	s.printStoredForms()
	for _, f := range s.files {
		f.source = nil // the syntax tree is much larger than the rest
	}
	s.compiled = sync.OnceValues(func() (*compiled, error) { return s.compile(s.main) })
	return s, nil
}

// catchPanic turns a panic into an error. The libraries panic on some malformed files, such as a changed well-known type.
func catchPanic(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("the schema is malformed: %v", r)
	}
}

// Check returns an error for a field number that is used twice, and the like. An import needs a reference only for its types.
func (s *Schema) Check() error { return s.flaw }

// Compile returns why no message of the schema can be read, or nil.
func (s *Schema) Compile() error {
	_, err := s.compiled()
	return err
}

// DescriptorName returns the name of the file if the schema was given as a descriptor.
func (s *Schema) DescriptorName() string { return s.descriptorName }

// FieldNames returns the names of the fields of all top-level messages. Like Confluent, it leaves out those of a oneof.
func (s *Schema) FieldNames() (names []string) {
	for _, y := range s.messages() {
		for _, field := range y.message.Field {
			if !inOneof(field) {
				names = append(names, field.GetName())
			}
		}
	}
	return names
}

// Text returns the file without comments, in Confluent's layout.
func (s *Schema) Text() string { return s.text }

// Normalized returns Text with full names, and with sorted imports, options and fields.
func (s *Schema) Normalized() string { return s.normalized }

// Formatted returns the base64 of the descriptor for "serialized", the text without custom options and extensions for
// "ignore_extensions", and otherwise Text. Text is also the result if a file that protoc refuses has no descriptor.
func (s *Schema) Formatted(name string) string {
	switch name {
	case "serialized":
		if descriptor, err := s.descriptor(); err == nil {
			encoded, _ := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(descriptor)
			return base64.StdEncoding.EncodeToString(encoded)
		}
	case "ignore_extensions":
		if f, err := parseText(mainFile, s.main.text); err == nil {
			return (&printer{file: f, withoutExtensions: true}).print()
		}
	}
	return s.text
}
