package avro

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

const (
	// maxNameBytes bounds a full name, because each use of a type repeats its namespace.
	maxNameBytes = 500
	// maxDefaultSteps bounds the checks of all default values, which can contain other default values.
	maxDefaultSteps = 1 << 20
)

var primitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

type parser struct {
	named        map[fullName]*node
	usedEarly    []*node // named types that were used before their definition
	withDefault  []*field
	defaultSteps int
	flaw         error
}

func (p *parser) noteFlaw(format string, args ...any) {
	if p.flaw == nil {
		p.flaw = fmt.Errorf(format, args...)
	}
}

func (p *parser) document(text string) (*node, error) {
	v, err := jsontree.Parse(blankComments([]byte(text)))
	if err != nil {
		return nil, err
	}
	return p.parse(v, "")
}

// blankComments overwrites the comments that Java allows in a schema with spaces.
func blankComments(text []byte) []byte {
	inString := false
	for i := 0; i < len(text); i++ {
		length := 0
		switch rest := text[i:]; {
		case rest[0] == '\\':
			i++
		case rest[0] == '"':
			inString = !inString
		case inString || rest[0] != '/':
		case bytes.HasPrefix(rest, []byte("//")):
			line, _, _ := bytes.Cut(rest, []byte("\n"))
			length = len(line)
		case bytes.HasPrefix(rest, []byte("/*")):
			comment, _, closed := bytes.Cut(rest[2:], []byte("*/"))
			if !closed {
				return text
			}
			length = len(comment) + len("/**/")
		}
		for j := range length {
			text[i+j] = ' '
		}
	}
	return text
}

func (p *parser) parse(v *jsontree.Value, space string) (n *node, err error) {
	if v.Is(jsontree.Array) {
		return p.union(v, space)
	}
	kind := v.Str() + v.Get("type").Str()
	n = &node{kind: kind, source: v}
	switch {
	case kind == "":
		return nil, fmt.Errorf(`expected a type's name, a union or an object with a name in "type", found %v`, v)
	case slices.Contains(primitives, kind):
	case v.Is(jsontree.String):
		return p.lookUp(kind, space), nil
	case kind == "array" || kind == "map":
		n.element, err = p.parse(v.Get(n.elementKey()), space)
		err = jsontree.Within(n.elementKey(), err)
	case kind == "record" || kind == "error" || kind == "enum" || kind == "fixed":
		n, err = p.define(v, kind, space)
	default:
		return p.lookUp(kind, space), nil
	}
	if err == nil {
		n.setLogicalType()
	}
	return n, err
}

func (n *node) elementKey() string {
	if n.kind == "map" {
		return "values"
	}
	return "items"
}

func (p *parser) lookUp(name, space string) *node {
	full := qualify(name, space)
	if n := p.named[full]; n != nil {
		return n
	}
	if n := p.named[fullName(name)]; n != nil {
		return n
	}
	n := &node{name: full}
	p.named[full], p.usedEarly = n, append(p.usedEarly, n)
	return n
}

func (p *parser) union(v *jsontree.Value, space string) (*node, error) {
	n := &node{kind: "union", positions: map[string]int{}}
	for _, item := range v.Items {
		branch, err := p.parse(item, space)
		if err != nil {
			return nil, err
		}
		if branch.kind == "union" {
			return nil, fmt.Errorf("the union %v contains a union: merge them", v)
		}
		if err := n.addPosition(branch.String()); err != nil {
			return nil, err
		}
		n.branches = append(n.branches, branch)
	}
	return n, nil
}

func (n *node) addPosition(name string) error {
	if _, taken := n.positions[name]; taken {
		return fmt.Errorf("duplicate %.100q in %v: remove or rename one", name, n)
	}
	n.positions[name] = len(n.positions)
	return nil
}

func (p *parser) define(v *jsontree.Value, kind, space string) (*node, error) {
	if own := v.Get("namespace"); own.Is(jsontree.String) {
		space = own.Text
	}
	name := qualify(v.Get("name").Str(), space)
	if name.short() == "" || name[0] == '.' || len(name) > maxNameBytes || slices.Contains(primitives, string(name)) {
		return nil, fmt.Errorf(`the %s %v needs a "name" of at most %d bytes that no primitive type has`, kind, v, maxNameBytes)
	}
	for part := range strings.SplitSeq(string(name), ".") {
		p.checkName(part)
	}
	n := p.named[name]
	if n == nil || n.referenced { // some clients send a reference and its definition too
		n = &node{name: name}
		p.named[name] = n
	} else if n.kind != "" {
		return nil, fmt.Errorf("the type %s is defined twice: use only its name the second time", name)
	}
	n.kind, n.source, n.positions = kind, v, map[string]int{}
	aliases, err := parseAliases(v, func(alias string) fullName { return qualify(alias, name.space()) })
	if n.aliases = aliases; err != nil {
		return nil, err
	}
	switch kind {
	case "enum":
		return n, p.symbols(n)
	case "fixed":
		if n.size = intOr(v.Get("size"), -1); n.size < 0 {
			return nil, fmt.Errorf(`the fixed %s needs a number of bytes in "size"`, name)
		}
		return n, nil
	}
	n.kind = "record"
	return n, p.fields(n)
}

func (p *parser) checkName(name string) {
	valid := name != ""
	for i, c := range name {
		valid = valid && (c == '_' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || i > 0 && '0' <= c && c <= '9')
	}
	if !valid {
		p.noteFlaw("illegal name %.100q: use letters, digits and _, and no digit at the start", name)
	}
}

func parseAliases[T comparable](owner *jsontree.Value, convert func(string) T) (aliases []T, err error) {
	list, seen := owner.Get("aliases"), map[T]bool{}
	if list != nil && !isListOfStrings(list) {
		return nil, fmt.Errorf(`"aliases" must be an array of names, not %v`, list)
	}
	for _, item := range list.All() {
		if alias := convert(item.Text); !seen[alias] {
			seen[alias], aliases = true, append(aliases, alias)
		}
	}
	return aliases, nil
}

func isListOfStrings(v *jsontree.Value) bool {
	return v.Is(jsontree.Array) && !slices.ContainsFunc(v.Items, func(item *jsontree.Value) bool { return item.Kind != jsontree.String })
}

func intOr(v *jsontree.Value, otherwise int) int {
	if v.Is(jsontree.Number) {
		if n, err := strconv.ParseInt(v.Text, 10, 32); err == nil {
			return int(n)
		}
	}
	return otherwise
}

func (p *parser) symbols(n *node) error {
	list := n.source.Get("symbols")
	if !isListOfStrings(list) {
		return fmt.Errorf(`the enum %v needs an array of names in "symbols"`, n)
	}
	for _, symbol := range list.Items {
		if err := n.addPosition(symbol.Text); err != nil {
			return err
		}
		p.checkName(symbol.Text)
		n.symbols = append(n.symbols, symbol.Text)
	}
	if fallback := n.source.Get("default"); fallback.Is(jsontree.String) && !slices.Contains(n.symbols, fallback.Text) {
		return fmt.Errorf("the default %v of the enum %v must be one of its symbols", fallback, n)
	}
	return nil
}

func (p *parser) fields(n *node) error {
	list := n.source.Get("fields")
	if !list.Is(jsontree.Array) {
		return fmt.Errorf(`the record %v needs an array in "fields"`, n)
	}
	for _, v := range list.Items {
		f := &field{name: v.Get("name").Str(), source: v, defaultValue: v.Get("default")}
		if f.name == "" {
			return fmt.Errorf(`the field %v of %v needs a "name"`, v, n)
		}
		if err := n.addPosition(f.name); err != nil {
			return err
		}
		if err := p.completeField(f, n.name.space()); err != nil {
			return jsontree.Within(f.name, err)
		}
		n.fields = append(n.fields, f)
	}
	return nil
}

func (p *parser) completeField(f *field, space string) (err error) {
	p.checkName(f.name)
	if order := f.source.Get("order"); order != nil && !slices.Contains([]string{"ascending", "descending", "ignore"}, strings.ToLower(order.Str())) {
		return fmt.Errorf(`"order" must be ascending, descending or ignore, not %v`, order)
	}
	if f.typ, err = p.parse(f.source.Get("type"), space); err != nil {
		return err
	}
	if f.defaultValue != nil {
		p.withDefault = append(p.withDefault, f)
	}
	// Java reads a string as a number here, because JSON has no literal for NaN.
	if number, err := strconv.ParseFloat(f.defaultValue.Str(), 64); err == nil && (f.typ.kind == "float" || f.typ.kind == "double") {
		f.defaultValue = &jsontree.Value{Kind: jsontree.Number, Text: javaDouble(number)}
	}
	f.aliases, err = parseAliases(f.source, func(alias string) string { return alias })
	return err
}

// isDefault reports whether Java accepts v as the default value of a field of type n.
func (p *parser) isDefault(n *node, v *jsontree.Value, depth int) bool {
	if p.defaultSteps++; v == nil || p.defaultSteps > maxDefaultSteps || depth > jsontree.MaxDepth {
		return false
	}
	if n.kind == "union" {
		for i := 0; i < len(n.branches) && p.defaultSteps <= maxDefaultSteps; i++ {
			if p.isDefault(n.branches[i], v, depth+1) {
				return true
			}
		}
		return false
	}
	if !n.hasJSONKind(v) {
		return false
	}
	for _, f := range n.fields {
		member := v.Get(f.name)
		if member == nil {
			member = f.defaultValue
		}
		if !p.isDefault(f.typ, member, depth+1) {
			return false
		}
	}
	return n.element == nil || !slices.ContainsFunc(v.Items, func(item *jsontree.Value) bool { return !p.isDefault(n.element, item, depth+1) })
}

// hasJSONKind reports whether Avro's JSON encoding writes the values of n with the kind of v.
func (n *node) hasJSONKind(v *jsontree.Value) bool {
	switch n.kind {
	case "int", "long":
		number, err := strconv.ParseInt(v.Text, 10, 64)
		return v.Kind == jsontree.Number && err == nil && (n.kind == "long" || number == int64(int32(number)))
	case "float", "double":
		return v.Kind == jsontree.Number
	case "bytes", "fixed", "enum":
		return v.Kind == jsontree.String
	case "record", "map":
		return v.Kind == jsontree.Object
	}
	return n.kind == v.Kind.String()
}

// setLogicalType ignores a logical type that does not fit, as the specification demands.
func (n *node) setLogicalType() {
	name, valid := n.source.Get("logicalType").Str(), false
	switch name {
	case "decimal":
		precision := intOr(n.source.Get("precision"), 0)
		n.scale = intOr(n.source.Get("scale"), 0)
		valid = precision > 0 && 0 <= n.scale && n.scale <= precision &&
			(n.kind == "bytes" || n.kind == "fixed" && float64(precision) <= math.Log10(2)*(8*float64(n.size)-1))
	case "date", "time-millis":
		valid = n.kind == "int"
	case "time-micros", "timestamp-millis", "timestamp-micros", "timestamp-nanos", "local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos":
		valid = n.kind == "long"
	case "uuid":
		valid = n.kind == "string" || n.size == 16
	case "duration":
		valid = n.size == 12
	case "big-decimal":
		valid = n.kind == "bytes"
	}
	if valid {
		n.logical = name
	}
}
