package main

import (
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/protocol/msgspec"
)

// message writes the structs of a record and then its methods. Inner structs come first.
func (g *generator) message(m *msgspec.Message) error {
	s := structure{name: m.Name, doc: m.Doc, fields: m.Fields, versions: m.Versions, flexible: m.Flexible}
	if err := g.structure(&s); err != nil {
		return err
	}
	g.isDefault(&s)
	if m.Key >= 0 {
		g.f("// ApiKey returns the number of the record type, %d.", m.Key)
		g.f("func (*%s) ApiKey() int16 { return %d }\n", m.Name, m.Key)
	}
	g.f("// Versions returns the lowest and the highest version of the record.")
	g.f("func (*%s) Versions() (lowest, highest int16) { return %d, %d }\n", m.Name, m.Versions.Min, m.Versions.Max)
	g.f("// AppendTo encodes the record in the given version. Fields of other versions are left out.")
	g.f("func (v *%s) AppendTo(dst []byte, version int16) []byte { return v.appendTo(dst, version) }\n", m.Name)
	g.f("// ReadFrom decodes src into the record. src must contain exactly one record. Fields of type")
	g.f("// []byte share their memory with src.")
	g.f("func (v *%s) ReadFrom(version int16, src []byte) error {", m.Name)
	g.f("if version < %d || version > %d {", m.Versions.Min, m.Versions.Max)
	g.f("return fmt.Errorf(\"%s: %%w %%d\", wire.ErrVersion, version)\n}", m.Name)
	g.f("r := wire.NewReader(src)\nv.read(&r, version)")
	g.f("if err := r.Finish(); err != nil {\nreturn fmt.Errorf(\"%s version %%d: %%w\", version, err)\n}", m.Name)
	g.f("return nil\n}\n")
	return nil
}

// structure is a struct of a record.
type structure struct {
	name               string
	doc                []string
	fields             []msgspec.Field
	versions, flexible msgspec.Range
}

func (g *generator) structure(s *structure) error {
	for i := range s.fields {
		f := &s.fields[i]
		if f.Base != "struct" {
			continue
		}
		inner := structure{f.TypeName, []string{f.TypeName + " is an element of " + s.name + "." + f.Name + "."}, f.Fields, f.Versions, s.flexible}
		if err := g.structure(&inner); err != nil {
			return err
		}
	}
	body := s.goFields()
	if have, ok := g.done[s.name]; ok {
		if have != body {
			return fmt.Errorf("two different structs are named %s", s.name)
		}
		return nil
	}
	g.done[s.name] = body
	for _, line := range s.doc {
		g.f("// %s", line)
	}
	g.f("type %s struct {\n%s}\n", s.name, body)
	g.defaults(s)
	g.appendMethod(s)
	g.appendTags(s)
	g.readMethod(s)
	return nil
}

func (s *structure) goFields() string {
	var b strings.Builder
	for i := range s.fields {
		f := &s.fields[i]
		for _, line := range f.Doc {
			fmt.Fprintf(&b, "// %s\n", line)
		}
		fmt.Fprintf(&b, "%s %s", f.Name, goType(f))
		if note := s.note(f); note != "" {
			fmt.Fprintf(&b, " // %s", note)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// note returns a comment with the versions and the tag of a field.
func (s *structure) note(f *msgspec.Field) string {
	var parts []string
	if f.Versions != s.versions {
		parts = append(parts, "versions "+f.Versions.String())
	}
	if f.Tag >= 0 {
		parts = append(parts, fmt.Sprintf("tag %d", f.Tag))
	}
	if f.Default != "" {
		parts = append(parts, "default "+f.Default)
	}
	return strings.Join(parts, ", ")
}

func nullable(f *msgspec.Field) bool { return !f.Nullable.Empty() }

var goTypes = map[string]string{"uuid": "[16]byte", "bytes": "[]byte"}

func scalarType(f *msgspec.Field) string {
	if f.TypeName != "" {
		return f.TypeName
	}
	if t, ok := goTypes[f.Base]; ok {
		return t
	}
	return f.Base
}

func goType(f *msgspec.Field) string {
	t := scalarType(f)
	switch {
	case f.Array:
		return "[]" + t
	case nullable(f) && (f.Base == "string" || f.Base == "struct"):
		return "*" + t
	}
	return t
}

// constant returns the default of a field as Go code, or "" if the default is the zero value.
func constant(f *msgspec.Field) string {
	switch {
	case f.Default == "null":
		return ""
	case f.Tag >= 0 && nullable(f) && f.Array:
		return goType(f) + "{}"
	case f.Tag >= 0 && nullable(f) && f.Base == "struct":
		return "new(" + f.TypeName + ")"
	}
	return f.Default
}

// hasDefaults reports whether a field of the struct has a default that is not the zero value.
func hasDefaults(fields []msgspec.Field) bool {
	for i := range fields {
		f := &fields[i]
		if constant(f) != "" || f.Base == "struct" && !f.Array && !nullable(f) && hasDefaults(f.Fields) {
			return true
		}
	}
	return false
}

// isDefault writes a method that reports whether all fields of a struct have their defaults. Only
// structs in tagged fields get the method: such a field is left out if the method returns true.
func (g *generator) isDefault(s *structure) {
	for i := range s.fields {
		f := &s.fields[i]
		if f.Tag < 0 || f.Base != "struct" || f.Array || !nullable(f) || f.Default == "null" {
			continue
		}
		inner := structure{fields: f.Fields, versions: f.Versions, flexible: s.flexible}
		var set []string
		for j := range f.Fields {
			set = append(set, inner.present(&f.Fields[j]))
		}
		g.f("// isDefault reports whether all fields have their default. The tagged field is left out then.")
		g.f("func (v *%s) isDefault() bool { return !(%s) }\n", f.TypeName, strings.Join(set, " || "))
	}
}

func (g *generator) defaults(s *structure) {
	if !hasDefaults(s.fields) {
		return
	}
	g.f("// Default sets every field to its default value. Records of versions without a field have this value.")
	g.f("func (v *%s) Default() {\n*v = %s{", s.name, s.name)
	for i := range s.fields {
		if c := constant(&s.fields[i]); c != "" {
			g.f("%s: %s,", s.fields[i].Name, c)
		}
	}
	g.f("}")
	for i := range s.fields {
		f := &s.fields[i]
		if f.Base == "struct" && !f.Array && !nullable(f) && hasDefaults(f.Fields) {
			g.f("v.%s.Default()", f.Name)
		}
	}
	g.f("}\n")
}
