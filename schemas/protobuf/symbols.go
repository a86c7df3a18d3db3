package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pb "google.golang.org/protobuf/types/descriptorpb"
)

// symbol is a message, an extension or an enum.
type symbol struct {
	name      string // the full name
	file      *file
	message   *pb.DescriptorProto
	nested    []*symbol
	isMap     bool // the message is the entry of a map
	extension *pb.FieldDescriptorProto
	enum      *pb.EnumDescriptorProto
}

func join(scope, name string) string {
	if scope == "" {
		return name
	}
	return scope + "." + name
}

// localName returns the name without the package.
func (y *symbol) localName() string { return strings.TrimPrefix(y.name, y.file.GetPackage()+".") }

func (s *Schema) declareFile(f *file) (err error) {
	s.files[f.GetName()] = f
	if err := s.addBuiltIns(f); err != nil {
		return err
	}
	f.messages, err = s.declare(f, f.GetPackage(), &pb.DescriptorProto{NestedType: f.MessageType, EnumType: f.EnumType, Extension: f.Extension})
	return err
}

// declare adds the symbols inside a message, and returns those of the nested messages.
func (s *Schema) declare(f *file, scope string, m *pb.DescriptorProto) (nested []*symbol, err error) {
	if len(scope) > maxNameBytes {
		return nil, errLongName(scope)
	}
	err = f.checkExtensionRanges(m)
	add := func(name string, y *symbol) *symbol {
		y.name, y.file = join(scope, name), f
		if earlier := s.symbols[y.name]; earlier != nil && earlier.file == f {
			err = fmt.Errorf("%s is defined twice: rename one", y.name)
		}
		s.symbols[y.name] = y
		return y
	}
	for _, enum := range m.EnumType {
		add(enum.GetName(), &symbol{enum: enum})
	}
	for _, extension := range m.Extension {
		add(extension.GetName(), &symbol{extension: extension})
	}
	for _, inner := range m.NestedType {
		nested = append(nested, add(inner.GetName(), &symbol{message: inner, isMap: isMapEntry(inner)}))
	}
	for _, y := range nested {
		if err == nil {
			y.nested, err = s.declare(f, y.name, y.message)
		}
	}
	return nested, err
}

func isMapEntry(m *pb.DescriptorProto) bool {
	marked := m.GetOptions().GetMapEntry() || slices.ContainsFunc(m.GetOptions().GetUninterpretedOption(), func(o *pb.UninterpretedOption) bool {
		return o.Name[0].GetNamePart() == "map_entry" && o.GetIdentifierValue() == "true"
	})
	return marked && len(m.Field) == 2 && len(m.NestedType)+len(m.EnumType) == 0 && m.Field[0].TypeName == nil &&
		!slices.Contains([]string{"float", "double", "bytes"}, typeName(m.Field[0]))
}

// lookUp returns the symbol that name means in scope, or nil. The innermost scope is searched first.
func (s *Schema) lookUp(scope, name string, extension bool) *symbol {
	if full, ok := strings.CutPrefix(name, "."); ok {
		scope, name = "", full
	}
	for ; ; scope = scope[:max(0, strings.LastIndexByte(scope, '.'))] {
		if y := s.symbols[join(scope, name)]; y != nil && (y.extension != nil) == extension {
			return y
		}
		if scope == "" {
			return nil
		}
	}
}

func (s *Schema) missingImport(f *file) error {
	for _, path := range f.Dependency {
		if s.files[path] == nil || s.files[path] == f {
			return errImport(path)
		}
	}
	return nil
}

func errImport(path string) error {
	return fmt.Errorf("the import %.200q is not found, and no file is opened: register it, and add a reference with this name", path)
}

func (s *Schema) resolveType(scope, user, name string, mayBeMap bool) (*symbol, error) {
	y := s.lookUp(scope, name, false)
	if y == nil || y.isMap && !mayBeMap {
		return nil, fmt.Errorf("%s: unknown type %.200s: define or import it", join(scope, user), name)
	}
	return y, nil
}

func (s *Schema) resolveFile(f *file) error {
	for _, service := range f.Service {
		for _, method := range service.Method {
			for _, name := range []string{method.GetInputType(), method.GetOutputType()} {
				if _, err := s.resolveType(f.GetPackage(), method.GetName(), name, false); err != nil {
					return err
				}
			}
		}
	}
	return s.resolve(&symbol{name: f.GetPackage(), file: f, message: &pb.DescriptorProto{Extension: f.Extension}, nested: f.messages})
}

// resolve finds the types of all fields in and below a message.
func (s *Schema) resolve(y *symbol) (err error) {
	names := map[string]bool{}
	for _, field := range slices.Concat(y.message.Field, y.message.Extension) {
		if names[field.GetName()] {
			y.file.flaw = cmp.Or(y.file.flaw, fmt.Errorf("%s is defined twice: rename one", join(y.name, field.GetName())))
		}
		if names[field.GetName()] = true; err == nil && field.Extendee != nil {
			_, err = s.resolveType(y.name, field.GetName(), field.GetExtendee(), false)
		}
		if err == nil && field.TypeName != nil {
			mayBeMap := y.file.label(field) == "repeated" && field.Extendee == nil && !y.isMap
			s.fieldTypes[field], err = s.resolveType(y.name, field.GetName(), field.GetTypeName(), mayBeMap)
		}
	}
	for _, inner := range y.nested {
		if err == nil {
			err = s.resolve(inner)
		}
	}
	return err
}

// fullTypeName returns the type of a field as the normalized text has it.
func (s *Schema) fullTypeName(field *pb.FieldDescriptorProto) string {
	switch y := s.fieldTypes[field]; {
	case y == nil:
		return typeName(field)
	case y.isMap:
		return mapTypeName(y.message, s.fullTypeName)
	default:
		return "." + y.name
	}
}

func mapTypeName(entry *pb.DescriptorProto, name func(*pb.FieldDescriptorProto) string) string {
	return "map<" + name(entry.Field[0]) + ", " + name(entry.Field[1]) + ">"
}
