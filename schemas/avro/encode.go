package avro

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// Encode appends the binary encoding of a value in the JSON of Decode. The wrapper of a union is optional: without it,
// the value gets the first type that fits, and a number the first one that keeps its digits. A missing field gets its default value.
func (s *Schema) Encode(dst, value []byte) ([]byte, error) {
	v, err := jsontree.Parse(value)
	if err != nil {
		return nil, err
	}
	c := converter{stepsLeft: 10*freeValues + valuesPerByte*len(value)}
	native, err := c.convert(s.root, v, 0)
	if err != nil {
		return nil, err
	}
	encoder, err := s.encoder()
	if err != nil {
		return nil, err
	}
	out, err := encoder.AppendEncode(dst, native)
	if err == nil && s.root.kind == "bytes" { // see reader.whole
		_, size := binary.Varint(out[len(dst):])
		out = append(out[:len(dst)], out[len(dst)+size:]...)
	}
	return out, err
}

// converter turns JSON into the Go values that the library encodes.
type converter struct {
	stepsLeft int
	inDefault bool // the value is from the schema, where a decimal is a string of bytes
}

// mismatch is formatted only if it is shown, because the search for a branch of a union discards most.
type mismatch struct {
	want *node
	got  *jsontree.Value
}

func (m mismatch) Error() string {
	if m.want.kind == "union" {
		return fmt.Sprintf("%v is none of the types %v", m.got, m.want.branches)
	}
	return fmt.Sprintf("%v is not of the type %s", m.got, strings.TrimSpace(m.want.String()+" "+m.want.logical))
}

func (c *converter) convert(n *node, v *jsontree.Value, depth int) (native any, err error) {
	if c.stepsLeft -= 1 + len(v.Items) + len(v.Text)/16; c.stepsLeft < 0 || depth > 2*jsontree.MaxDepth {
		return nil, errTooLarge
	}
	switch {
	case n.kind == "union":
		return c.union(n, v, depth+1)
	case n.kind == "record" && v.Kind == jsontree.Object:
		return c.record(n, v, depth+1)
	case n.kind == "array" && v.Kind == jsontree.Array:
		items := make([]any, len(v.Items))
		for i, item := range v.Items {
			if items[i], err = c.convert(n.element, item, depth+1); err != nil {
				return nil, jsontree.Within(strconv.Itoa(i), err)
			}
		}
		return items, nil
	case n.kind == "map" && v.Kind == jsontree.Object:
		entries := map[string]any{}
		for _, entry := range v.Items {
			if entries[entry.Key], err = c.convert(n.element, entry, depth+1); err != nil {
				return nil, jsontree.Within(entry.Key, err)
			}
		}
		return entries, nil
	}
	if native, ok := c.scalar(n, v); ok {
		return native, nil
	}
	return nil, mismatch{n, v}
}

func (c *converter) scalar(n *node, v *jsontree.Value) (any, bool) {
	if n.logical == "decimal" && !c.inDefault {
		number, _ := jsontree.Parse([]byte(v.Text))
		return json.Number(v.Text), number.Is(jsontree.Number)
	}
	if n.isTime() && v.Kind == jsontree.String {
		layout := time.RFC3339
		if n.logical == "date" {
			layout = time.DateOnly
		}
		at, err := time.Parse(layout, v.Text)
		return at, err == nil
	}
	fits := n.hasJSONKind(v)
	switch n.kind {
	case "boolean":
		return v.IsTrue(), fits
	case "int", "long":
		number, _ := strconv.ParseInt(v.Text, 10, 64)
		return number, fits
	case "float":
		number, err := strconv.ParseFloat(v.Text, 32)
		return float32(number), err == nil && (fits || !isFinite(number))
	case "double":
		number, err := strconv.ParseFloat(v.Text, 64)
		return number, err == nil && (fits || !isFinite(number))
	case "string", "enum":
		_, isSymbol := n.positions[v.Text]
		return v.Text, fits && (n.kind == "string" || isSymbol)
	case "bytes", "fixed":
		b := make([]byte, 0, len(v.Text))
		for _, char := range v.Text {
			b, fits = append(b, byte(char)), fits && char <= 0xff
		}
		return b, fits && (n.kind == "bytes" || len(b) == n.size)
	}
	return nil, fits
}

var (
	errUnknownField = errors.New("the schema has no such field")
	errMissingField = errors.New("the field is missing, and has no default value")
)

func (c *converter) record(n *node, v *jsontree.Value, depth int) (native any, err error) {
	inDefault := c.inDefault
	for _, member := range v.Items {
		if _, known := n.positions[member.Key]; !known && !inDefault {
			return nil, jsontree.Within(member.Key, errUnknownField)
		}
	}
	fields := map[string]any{}
	for _, f := range n.fields {
		member := v.Get(f.name)
		if member == nil && (f.defaultValue == nil || f.badDefault) {
			return nil, jsontree.Within(f.name, errMissingField)
		} else if member == nil {
			member, c.inDefault = f.defaultValue, true
		}
		fields[f.name], err = c.convert(f.typ, member, depth)
		if c.inDefault = inDefault; err != nil {
			return nil, jsontree.Within(f.name, err)
		}
	}
	return fields, nil
}

func (c *converter) union(n *node, v *jsontree.Value, depth int) (any, error) {
	var wrapped *node
	if v.Kind == jsontree.Object && len(v.Items) == 1 && !c.inDefault {
		if i, ok := n.positions[v.Items[0].Key]; ok {
			wrapped = n.branches[i]
		}
	}
	var failure error = mismatch{n, v}
	// A map with one key can look like a wrapper. The reading that Decode would have printed comes first.
	if wrapped == nil || n.isOptional() {
		for _, branch := range c.candidates(n, v) {
			native, err := c.branch(branch, v, depth)
			if err == nil || errors.Is(err, errTooLarge) {
				return native, err
			}
			if n.isOptional() && branch.kind != "null" {
				failure = err
			}
		}
	}
	if wrapped != nil {
		return c.branch(wrapped, v.Items[0], depth)
	}
	return nil, failure
}

// candidates returns the branches of a union in the order in which they are tried. Those that would round v come last.
func (c *converter) candidates(n *node, v *jsontree.Value) []*node {
	if v.Kind != jsontree.Number || c.inDefault {
		return n.branches
	}
	branches := n.branches
	for _, bits := range []int{64, 32} {
		i := slices.IndexFunc(branches, func(branch *node) bool { return floatBits[branch.kind] == bits })
		if c.stepsLeft -= len(branches) / 16; i >= 0 && !keepsDigits(v.Text, bits) {
			branches = slices.Concat(branches[:i], branches[i+1:], branches[i:i+1])
		}
	}
	return branches
}

var floatBits = map[string]int{"float": 32, "double": 64}

// keepsDigits reports whether Decode would print the same number after it was stored as a float of this size.
func keepsDigits(literal string, bits int) bool {
	number, err := strconv.ParseFloat(literal, bits)
	return err == nil && jsontree.ParseDecimal(strconv.FormatFloat(number, 'e', -1, bits)).Compare(jsontree.ParseDecimal(literal)) == 0
}

func (c *converter) branch(n *node, v *jsontree.Value, depth int) (any, error) {
	native, err := c.convert(n, v, depth)
	if err != nil || n.kind == "null" {
		return nil, err
	}
	return map[string]any{n.String(): native}, nil
}
