package avro

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

type form int

const (
	stored     form = iota
	normalized      // properties and aliases are sorted
	resolved        // the types of references are defined in place
	forEncoder      // resolved, with only what determines the encoding
)

// The keys that are not custom properties.
var (
	typeKeys  = []string{"type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"}
	fieldKeys = []string{"type", "name", "doc", "aliases", "default", "order"}
)

// Text returns what Java's Schema.toString prints.
func (s *Schema) Text() string { return s.print(stored) }

// Normalized returns Text with sorted properties and aliases.
func (s *Schema) Normalized() string { return s.print(normalized) }

// Formatted returns the text with the definitions of referenced types if name is "resolved", and otherwise Text.
func (s *Schema) Formatted(name string) string {
	if name == "resolved" {
		return s.print(resolved)
	}
	return s.Text()
}

func (s *Schema) print(f form) string {
	p := printer{form: f, defined: map[fullName]bool{}}
	p.node(s.root, "")
	return string(p.out)
}

type printer struct {
	form    form
	out     []byte
	defined map[fullName]bool
}

func (p *printer) raw(text string)    { p.out = append(p.out, text...) }
func (p *printer) quoted(text string) { p.out = jsontree.AppendString(p.out, text) }

func (p *printer) key(key string) {
	if p.out[len(p.out)-1] != '{' {
		p.raw(",")
	}
	p.quoted(key)
	p.raw(":")
}

func (p *printer) text(key, text string) {
	p.key(key)
	p.quoted(text)
}

func (p *printer) member(key string, v *jsontree.Value) {
	p.key(key)
	p.out = jsontree.Style{SortKeys: p.form == normalized, Number: javaNumber}.Append(p.out, v)
}

func printList[T any](p *printer, items []T, print func(T)) {
	p.raw("[")
	for i, item := range items {
		if i > 0 {
			p.raw(",")
		}
		print(item)
	}
	p.raw("]")
}

func (p *printer) node(n *node, space string) {
	switch {
	case n.kind == "union":
		printList(p, n.branches, func(branch *node) { p.node(branch, space) })
		return
	case p.defined[n.name] || n.referenced && p.form < resolved:
		p.quoted(n.name.relativeTo(space))
		return
	}
	properties := p.typeProperties(n)
	if len(properties) == 0 && slices.Contains(primitives, n.kind) {
		p.quoted(n.kind)
		return
	}
	p.raw("{")
	p.member("type", n.source.Get("type"))
	if n.element != nil {
		p.key(n.elementKey())
		p.node(n.element, space)
	} else if n.name != "" {
		p.definition(n, space)
	}
	for _, property := range properties {
		p.member(property.Key, property)
	}
	printAliases(p, n.aliases, func(alias fullName) {
		if alias.space() == "" && n.name.space() != "" {
			alias = "." + alias // Java drops the dot, which changes the alias
		}
		p.quoted(alias.relativeTo(n.name.space()))
	})
	p.raw("}")
}

func (n fullName) relativeTo(space string) string {
	short := n.short()
	if n.space() != space || slices.Contains(primitives, short) || slices.Contains([]string{"record", "enum", "fixed", "array", "map", "union"}, short) {
		return string(n)
	}
	return short
}

func (p *printer) definition(n *node, space string) {
	p.defined[n.name] = true
	p.text("name", n.name.short())
	if n.name.space() != space {
		p.text("namespace", n.name.space())
	}
	if doc := n.source.Get("doc"); doc.Is(jsontree.String) && (doc.Text != "" || p.form != normalized) {
		p.member("doc", doc)
	}
	switch n.kind {
	case "record":
		p.key("fields")
		printList(p, n.fields, func(f *field) { p.field(f, n.name.space()) })
	case "enum":
		p.member("symbols", n.source.Get("symbols"))
		if fallback := n.source.Get("default"); fallback.Is(jsontree.String) {
			p.member("default", fallback)
		}
	case "fixed":
		p.member("size", n.source.Get("size"))
	}
}

func (p *printer) field(f *field, space string) {
	p.raw("{")
	p.text("name", f.name)
	p.key("type")
	p.node(f.typ, space)
	if doc := f.source.Get("doc"); doc.Is(jsontree.String) {
		p.member("doc", doc)
	}
	if v := f.defaultValue; v != nil && p.form != forEncoder {
		if p.form == normalized && v.Kind == jsontree.Number && isInteger(v.Text) && (f.typ.kind == "float" || f.typ.kind == "double") {
			v = &jsontree.Value{Kind: jsontree.Number, Text: v.Text + ".0"}
		}
		p.member("default", v)
	}
	if order := strings.ToLower(f.source.Get("order").Str()); order != "" && order != "ascending" {
		p.text("order", order)
	}
	printAliases(p, f.aliases, p.quoted)
	for _, property := range p.properties(f.source, fieldKeys) {
		p.member(property.Key, property)
	}
	p.raw("}")
}

func printAliases[T ~string](p *printer, aliases []T, print func(T)) {
	if p.form == normalized {
		aliases = slices.Sorted(slices.Values(aliases))
	}
	if len(aliases) > 0 && p.form != forEncoder {
		p.key("aliases")
		printList(p, aliases, print)
	}
}

func (p *printer) properties(owner *jsontree.Value, except []string) (list []*jsontree.Value) {
	for _, member := range owner.All() {
		if p.form != forEncoder && !slices.Contains(except, member.Key) {
			list = append(list, member)
		}
	}
	if p.form == normalized {
		return jsontree.SortedByKey(list)
	}
	return list
}

// typeProperties returns the properties of n. The normalized form has those of the logical type first.
func (p *printer) typeProperties(n *node) (list []*jsontree.Value) {
	var first []string
	if p.form == normalized && n.logical != "" || p.form == forEncoder && (n.logical == "decimal" || n.isTime()) {
		if first = []string{"logicalType"}; n.logical == "decimal" {
			if first = append(first, "precision"); n.scale != 0 {
				first = append(first, "scale")
			}
		}
	}
	for _, key := range first {
		list = append(list, n.source.Get(key))
	}
	except := slices.Concat(typeKeys, first)
	if n.kind == "enum" {
		except = append(except, "default")
	}
	return append(list, p.properties(n.source, except)...)
}

func isInteger(literal string) bool { return strings.Trim(literal, "-0123456789") == "" }

// javaNumber returns a JSON number as Jackson prints it after reading it.
func javaNumber(literal string) string {
	if isInteger(literal) {
		return jsontree.ParseDecimal(literal).String()
	}
	number, _ := strconv.ParseFloat(literal, 64) // too large a number is infinite, as in Java
	if !isFinite(number) {
		return `"` + javaDouble(number) + `"`
	}
	return javaDouble(number)
}

func isFinite(number float64) bool { return !math.IsNaN(number) && !math.IsInf(number, 0) }

// javaDouble returns what Java's Double.toString does.
func javaDouble(number float64) string {
	if !isFinite(number) {
		return strings.Replace(strings.TrimPrefix(fmt.Sprint(number), "+"), "Inf", "Infinity", 1)
	}
	digits, suffix := strconv.FormatFloat(number, 'f', -1, 64), ""
	if size := math.Abs(number); size >= 1e7 || size < 1e-3 && size != 0 {
		digits, suffix, _ = strings.Cut(strconv.FormatFloat(number, 'e', -1, 64), "e")
		exponent, _ := strconv.Atoi(suffix)
		suffix = fmt.Sprint("E", exponent)
	}
	whole, fraction, _ := strings.Cut(digits, ".")
	return whole + "." + cmp.Or(fraction, "0") + suffix
}
