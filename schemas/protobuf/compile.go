package protobuf

import (
	"fmt"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	pb "google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// compiled has the descriptors of a file and its imports.
type compiled struct {
	files  protoregistry.Files
	types  *dynamicpb.Types
	tokens int // of the files that were parsed for it
}

type compiler struct {
	*Schema
	symbols linker.Symbols
	linked  map[string]linker.File // nil while the imports of the file are linked
	order   []linker.File          // imports first
	parsed  int                    // tokens
}

func (s *Schema) compile(f *file) (_ *compiled, err error) {
	defer catchPanic(&err)
	c := compiler{Schema: s, linked: map[string]linker.File{}}
	if _, err := c.link(f); err != nil {
		return nil, fmt.Errorf("the schema does not compile: %w", err)
	}
	result := &compiled{tokens: c.parsed}
	for _, linked := range c.order {
		// The descriptors of protodesc are checked, have indexes, and do not keep the syntax tree.
		checked := googleFile(linked.Path())
		if own, ok := linked.(linker.Result); ok {
			checked, err = protodesc.NewFile(own.FileDescriptorProto(), &result.files)
		}
		if err == nil {
			err = result.files.RegisterFile(checked)
		}
		if err != nil {
			return nil, fmt.Errorf("the schema does not compile: %w", err)
		}
	}
	result.types = dynamicpb.NewTypes(&result.files)
	return result, nil
}

func (c *compiler) link(f *file) (linked linker.File, err error) {
	if linked, begun := c.linked[f.GetName()]; linked != nil {
		return linked, nil
	} else if begun {
		return nil, fmt.Errorf("%s imports itself", f.GetName())
	}
	c.linked[f.GetName()] = nil
	var imports linker.Files
	for _, path := range c.usableImports(f) {
		imported, err := c.link(c.files[path])
		if err != nil {
			return nil, err
		}
		imports = append(imports, imported)
	}
	if f.ofGoogle {
		linked, err = linker.NewFile(googleFile(f.GetName()), imports)
	} else {
		linked, err = c.linkText(f, imports)
	}
	c.linked[f.GetName()], c.order = linked, append(c.order, linked)
	return linked, err
}

// linkText parses the file again, because the linker changes the descriptor.
func (c *compiler) linkText(f *file, imports linker.Files) (linker.File, error) {
	if err := checkLimits(f.text, &c.parsed); err != nil {
		return nil, err
	}
	f, err := parseText(f.GetName(), f.text)
	if err != nil {
		return nil, err
	}
	c.dropUnusableImports(f)
	c.dropUnknownOptions(f)
	linked, err := linker.Link(f.source, imports, &c.symbols, reporter.NewHandler(nil))
	if err == nil {
		_, err = options.InterpretOptionsLenient(linked)
	}
	return linked, err
}

// usableImports returns each import of f once, except those without a reference. Parse has found all types without these.
func (c *compiler) usableImports(f *file) (paths []string) {
	seen := map[string]bool{}
	for _, path := range c.imports(f) {
		if c.files[path] != nil && !seen[path] {
			seen[path], paths = true, append(paths, path)
		}
	}
	return paths
}

func (c *compiler) dropUnusableImports(f *file) {
	paths := c.usableImports(f)
	renumber := func(old []int32) (indexes []int32) {
		listed := map[string]bool{}
		for _, i := range old {
			listed[f.Dependency[i]] = true
		}
		for i, path := range paths {
			if listed[path] {
				indexes = append(indexes, int32(i))
			}
		}
		return indexes
	}
	f.Dependency, f.PublicDependency, f.WeakDependency = paths, renumber(f.PublicDependency), renumber(f.WeakDependency)
}

// dropUnknownOptions removes the custom options without a definition, which do not change the encoding.
func (c *compiler) dropUnknownOptions(f *file) {
	drop := func(scope protoreflect.FullName, element proto.Message) error {
		m := element.ProtoReflect()
		all := m.Get(m.Descriptor().Fields().ByName("options")).Message()
		if !all.IsValid() {
			return nil
		}
		field := all.Descriptor().Fields().ByName("uninterpreted_option")
		kept := all.NewField(field)
		for _, o := range all.Interface().(optionsMessage).GetUninterpretedOption() {
			if !o.Name[0].GetIsExtension() || c.lookUp(string(scope), o.Name[0].GetNamePart(), true) != nil {
				kept.List().Append(protoreflect.ValueOfMessage(o.ProtoReflect()))
			}
		}
		all.Set(field, kept)
		return nil
	}
	_ = drop(protoreflect.FullName(f.GetPackage()), f.FileDescriptorProto)
	_ = walk.DescriptorProtos(f.FileDescriptorProto, drop)
}

// descriptor returns the linked descriptor of the schema. As in generated code, it has only those JSON names that were chosen.
func (s *Schema) descriptor() (_ *pb.FileDescriptorProto, err error) {
	defer catchPanic(&err)
	c := compiler{Schema: s, linked: map[string]linker.File{}}
	linked, err := c.link(s.main)
	if err != nil {
		return nil, err
	}
	descriptor := linked.(linker.Result).FileDescriptorProto()
	return descriptor, walk.DescriptorProtos(descriptor, func(_ protoreflect.FullName, element proto.Message) error {
		if field, ok := element.(*pb.FieldDescriptorProto); ok && field.GetJsonName() == defaultJSONName(field.GetName()) {
			field.JsonName = nil
		}
		return nil
	})
}

func defaultJSONName(name string) string {
	var camel []byte
	for i, c := range []byte(name) {
		if i > 0 && name[i-1] == '_' && 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		if c != '_' {
			camel = append(camel, c)
		}
	}
	return string(camel)
}
