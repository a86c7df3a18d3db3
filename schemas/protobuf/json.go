package protobuf

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

const (
	maxDecodeBytes = 64 << 20
	decimalMessage = "confluent.type.Decimal"
)

var errTooLarge = errors.New("the message has too many values to decode")

// Decode returns the message with this full name in Protobuf's JSON mapping, with the field names of the schema.
// A confluent.type.Decimal is a number. See partsWriter for values that the mapping does not allow.
func (s *Schema) Decode(message string, data []byte) (_ []byte, err error) {
	defer catchPanic(&err)
	c, descriptor, err := s.findDescriptor(message)
	if err != nil {
		return nil, err
	}
	scan := scanner{compiled: c, estimates: true, unreadable: map[string]bool{}}
	if err := scan.message(descriptor, data, 0); err != nil || scan.memory > maxDecodeBytes {
		return nil, cmp.Or(err, errTooLarge)
	}
	m := dynamicpb.NewMessage(descriptor)
	if err := (proto.UnmarshalOptions{Resolver: c.types}).Unmarshal(data, m); err != nil {
		return nil, plain(err)
	}
	types := anyTypes{c.types, scan.unreadable}
	options := protojson.MarshalOptions{Resolver: types, UseProtoNames: true, EmitDefaultValues: true}
	text, err := options.Marshal(m)
	if err != nil {
		text = jsontree.Style{}.Append(nil, partsWriter{types: types, options: options}.message(m))
	}
	if s.symbols[decimalMessage] != nil {
		return replaceDecimals(descriptor, text, decimalToNumber)
	}
	var compact bytes.Buffer // protojson adds random spaces
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

// Encode appends the message indexes and the message for a value in the JSON of Decode. The name "" means the first message.
func (s *Schema) Encode(dst, value []byte, message string) (_ []byte, err error) {
	defer catchPanic(&err)
	y, path := find(s.messages(), message)
	if y == nil {
		names := each(s.messages(), func(y *symbol) string { return " " + y.name })
		return nil, fmt.Errorf("the schema has no message %q: name one of [%.500s]", message, strings.TrimSpace(names))
	}
	c, descriptor, err := s.findDescriptor(y.name)
	if err != nil {
		return nil, err
	}
	if value, err = replaceDecimals(descriptor, value, numberToDecimal); err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(descriptor)
	if err := (protojson.UnmarshalOptions{Resolver: anyTypes{Types: c.types}, RecursionLimit: maxMessageDepth}).Unmarshal(value, m); err != nil {
		return nil, plain(err)
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(appendIndexes(dst, path), m)
}

// LiteralFields has the fields of a message whose JSON need not be a string, under both of their names. The name "" means the first message.
func (s *Schema) LiteralFields(message string) map[string]bool {
	y, _ := find(s.messages(), message)
	if y == nil {
		return nil
	}
	_, descriptor, err := s.findDescriptor(y.name)
	literals := map[string]bool{}
	for i := 0; err == nil && i < descriptor.Fields().Len(); i++ { // Encode reports the error
		field := descriptor.Fields().Get(i)
		isText := field.Kind() == protoreflect.StringKind || field.Kind() == protoreflect.BytesKind ||
			field.Message() != nil && field.Message().FullName() == "google.protobuf.StringValue"
		literals[string(field.Name())] = !isText || field.IsList()
		literals[field.JSONName()] = !isText || field.IsList()
	}
	return literals
}

// plain removes the library's prefix from an error, and the position, which is not that in the user's text.
func plain(err error) error {
	text := strings.TrimSpace(strings.TrimPrefix(err.Error(), "proto:"))
	if _, rest, ok := strings.Cut(text, "): "); ok && strings.Contains(text, "(line ") {
		text = rest
	}
	return fmt.Errorf("%.300s", text)
}

func replaceDecimals(m protoreflect.MessageDescriptor, text []byte, replace func(*jsontree.Value)) ([]byte, error) {
	v, err := jsontree.Parse(text)
	if err != nil {
		return nil, err
	}
	visitDecimals(m, v, replace)
	return jsontree.Style{}.Append(nil, v), nil
}

func visitDecimals(m protoreflect.MessageDescriptor, v *jsontree.Value, visit func(*jsontree.Value)) {
	if m == nil {
		return
	}
	if m.FullName() == decimalMessage {
		visit(v)
		return
	}
	for _, member := range v.Items {
		field := cmp.Or(m.Fields().ByJSONName(member.Key), m.Fields().ByTextName(member.Key))
		values := member.Items
		switch {
		case field == nil:
			continue
		case field.IsMap():
			field = field.MapValue()
		case !field.IsList():
			values = []*jsontree.Value{member}
		}
		for _, inner := range values {
			visitDecimals(field.Message(), inner, visit)
		}
	}
}

func decimalToNumber(v *jsontree.Value) {
	unscaled, badValue := base64.StdEncoding.DecodeString(v.Get("value").Str())
	scale, badScale := strconv.Atoi(v.Get("scale").String())
	if number, ok := jsontree.DecimalFromBytes(unscaled, scale); ok && badValue == nil && badScale == nil {
		*v = jsontree.Value{Kind: jsontree.Number, Key: v.Key, Text: number.String()}
	}
}

func numberToDecimal(v *jsontree.Value) {
	if literal, _ := jsontree.Parse([]byte(v.Text)); literal.Is(jsontree.Number) {
		number := jsontree.ParseDecimal(literal.Text)
		*v = jsontree.Value{Kind: jsontree.Object, Key: v.Key, Items: []*jsontree.Value{
			{Kind: jsontree.String, Key: "value", Text: base64.StdEncoding.EncodeToString(number.Bytes())},
			{Kind: jsontree.Number, Key: "precision", Text: strconv.Itoa(max(1, len(number.Digits)))},
			{Kind: jsontree.Number, Key: "scale", Text: strconv.Itoa(number.Scale)},
		}}
	}
}
