package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// Nulls and records take no bytes, so a short payload can stand for any number of values.
const (
	freeValues    = 10_000
	valuesPerByte = 16
	maxJSONBytes  = 64 << 20
)

var (
	errShort    = errors.New("the data ends too early")
	errTooLarge = errors.New("the value is too large or too deeply nested")
)

// Validate returns why payload is not a value of s, or nil. It does not allocate for a valid payload.
func (s *Schema) Validate(payload []byte) error {
	r := reader{rest: payload}
	return r.whole(s.root)
}

// Decode returns payload in Avro's JSON encoding, made easier to read: decimals are numbers, dates and timestamps are
// in RFC 3339, and a union of null and one other type has no wrapper.
func (s *Schema) Decode(payload []byte) ([]byte, error) {
	r := reader{rest: payload, prints: true, out: make([]byte, 0, 64+2*len(payload))}
	if err := r.whole(s.root); err != nil {
		return nil, err
	}
	return r.out, nil
}

// reader passes over a payload once. The library would first build Go values, whose memory has no limit.
type reader struct {
	rest       []byte
	valuesLeft int
	prints     bool
	out        []byte
}

func (r *reader) whole(root *node) error {
	r.valuesLeft = freeValues + valuesPerByte*len(r.rest)
	if root.kind == "bytes" { // Confluent's serializers write no length for this schema
		r.printBytes(root, r.rest)
		return nil
	}
	err := r.value(root, 0)
	if err == nil && len(r.rest) > 0 {
		return fmt.Errorf("%d bytes follow the value", len(r.rest))
	}
	return err
}

func (r *reader) print(text string) {
	if r.prints {
		r.out = append(r.out, text...)
	}
}

func (r *reader) printName(name, suffix string) {
	if r.prints {
		r.out = append(jsontree.AppendString(r.out, name), suffix...)
	}
}

func (r *reader) long() (int64, error) {
	number, size := binary.Varint(r.rest)
	if size == 0 {
		return 0, errShort
	} else if size < 0 {
		return 0, errors.New("a number has more than 64 bits")
	}
	r.rest = r.rest[size:]
	return number, nil
}

func (r *reader) index(count int, what string) (int64, error) {
	i, err := r.long()
	if err == nil && (i < 0 || i >= int64(count)) {
		err = fmt.Errorf("the schema has no %s number %d", what, i)
	}
	return i, err
}

// bytes reads a type that is not a varint and contains no other types.
func (r *reader) bytes(kind string, size int64) (b []byte, err error) {
	switch kind {
	case "boolean":
		size = 1
	case "float":
		size = 4
	case "double":
		size = 8
	case "string", "bytes":
		if size, err = r.long(); err != nil {
			return nil, err
		}
	}
	if size < 0 || size > int64(len(r.rest)) {
		return nil, errShort
	}
	b, r.rest = r.rest[:size], r.rest[size:]
	if kind == "string" && !utf8.Valid(b) || kind == "boolean" && b[0] > 1 {
		return nil, fmt.Errorf("the data is not a valid %s", kind)
	}
	return b, nil
}

func (r *reader) value(n *node, depth int) error {
	if r.valuesLeft--; r.valuesLeft < 0 || depth > 4*jsontree.MaxDepth || len(r.out) > maxJSONBytes {
		return errTooLarge
	}
	switch n.kind {
	case "null":
		r.print("null")
		return nil
	case "int", "long":
		return r.integer(n)
	case "enum":
		i, err := r.index(len(n.symbols), "symbol")
		if err == nil {
			r.printName(n.symbols[i], "")
		}
		return err
	case "record":
		return r.record(n, depth+1)
	case "array", "map":
		return r.blocks(n, depth+1)
	case "union":
		return r.union(n, depth+1)
	}
	b, err := r.bytes(n.kind, int64(n.size))
	if err == nil {
		r.printBytes(n, b)
	}
	return err
}

func (n *node) isTime() bool {
	return n.logical == "date" || strings.HasPrefix(n.logical, "timestamp-")
}

func (r *reader) integer(n *node) error {
	number, err := r.long()
	if n.kind == "int" && number != int64(int32(number)) {
		return errors.New("an int has more than 32 bits")
	}
	if err != nil || !r.prints {
		return err
	}
	at, layout := time.Unix(0, number), time.RFC3339Nano
	switch n.logical {
	case "date":
		at, layout = time.Unix(number*24*60*60, 0), time.DateOnly
	case "timestamp-millis":
		at = time.UnixMilli(number)
	case "timestamp-micros":
		at = time.UnixMicro(number)
	}
	if at = at.UTC(); n.isTime() && at.Year() >= 1 && at.Year() <= 9999 {
		r.printName(at.Format(layout), "")
	} else {
		r.out = strconv.AppendInt(r.out, number, 10)
	}
	return nil
}

func (r *reader) printBytes(n *node, b []byte) {
	switch {
	case !r.prints:
	case n.kind == "string":
		r.out = jsontree.AppendString(r.out, b)
	case n.kind == "boolean":
		r.out = strconv.AppendBool(r.out, b[0] == 1)
	case n.kind == "float":
		r.printFloat(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
	case n.kind == "double":
		r.printFloat(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
	default:
		if n.logical == "decimal" {
			if number, ok := jsontree.DecimalFromBytes(b, n.scale); ok {
				r.print(number.String())
				return
			}
		}
		r.print(`"`)
		for _, c := range b {
			if c >= ' ' && c <= '~' && c != '"' && c != '\\' {
				r.out = append(r.out, c)
			} else {
				r.out = fmt.Appendf(r.out, `\u%04x`, c)
			}
		}
		r.print(`"`)
	}
}

func (r *reader) printFloat(number float64, bits int) {
	switch size := math.Abs(number); {
	case !isFinite(number):
		r.printName(javaDouble(number), "")
	case size >= 1e-6 && size < 1e21:
		r.out = strconv.AppendFloat(r.out, number, 'f', -1, bits)
	default:
		r.out = strconv.AppendFloat(r.out, number, 'g', -1, bits)
	}
}

func (r *reader) record(n *node, depth int) error {
	r.print("{")
	for i, f := range n.fields {
		if i > 0 {
			r.print(",")
		}
		r.printName(f.name, ":")
		if err := r.value(f.typ, depth); err != nil {
			return jsontree.Within(f.name, err)
		}
	}
	r.print("}")
	return nil
}

func (r *reader) blocks(n *node, depth int) error {
	brackets, separator := "[]", ""
	if n.kind == "map" {
		brackets = "{}"
	}
	r.print(brackets[:1])
	for {
		count, err := r.long()
		if count < 0 { // the size of the block follows
			count = -max(count, -math.MaxInt64)
			_, err = r.long()
		}
		if err != nil || count == 0 {
			r.print(brackets[1:])
			return err
		}
		for range count {
			r.print(separator)
			if separator = ","; n.kind == "map" {
				if err := r.value(&mapKey, depth); err != nil {
					return err
				}
				r.print(":")
			}
			if err := r.value(n.element, depth); err != nil {
				return err
			}
		}
	}
}

var mapKey = node{kind: "string"}

// isOptional reports whether a union has one type besides null.
func (n *node) isOptional() bool {
	_, hasNull := n.positions["null"]
	return len(n.branches) == 1 || hasNull && len(n.branches) == 2
}

func (r *reader) union(n *node, depth int) error {
	i, err := r.index(len(n.branches), "branch")
	if err != nil {
		return err
	}
	branch := n.branches[i]
	if !r.prints || branch.kind == "null" || n.isOptional() {
		return r.value(branch, depth)
	}
	r.print("{")
	r.printName(branch.String(), ":")
	err = r.value(branch, depth)
	r.print("}")
	return err
}
