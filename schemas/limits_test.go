package schemas

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// repeat formats each number below n together with the next one.
func repeat(n int, format, separator string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i, i+1)
	}
	return strings.Join(parts, separator)
}

// nestedDescriptor returns the base64 of a file with nested messages, of which the innermost has empty fields.
func nestedDescriptor(depth, fields int) string {
	const messageOfFile, nestedMessage, field = 0x22, 0x1a, "\x12\x00"
	encoded := []byte(strings.Repeat(field, fields))
	for range depth - 1 {
		encoded = protowire.AppendBytes([]byte{nestedMessage}, encoded)
	}
	return base64.StdEncoding.EncodeToString(protowire.AppendBytes([]byte{messageOfFile}, encoded))
}

func TestBadSchemasAreRefused(t *testing.T) {
	path := filepath.ToSlash(filepath.Join(t.TempDir(), "other"))
	if err := os.WriteFile(path, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		format      Format
		text, error string
	}{
		{"XML", `{}`, "unknown schema type"},
		{Avro, strings.Repeat(" ", MaxSchemaBytes) + `"int"`, ErrTooLarge.Error()},
		{Avro, `"Missing"`, `"Missing" is not defined`},
		{Avro, `["int","int"]`, "duplicate"},
		{Avro, record(`{"name":"a-b","type":"int"}`), "illegal name"},
		{Avro, record(`{"name":"a","type":"int","default":null}`), "invalid default for the field a"},
		{Avro, record(`{"name":"a","type":"R","default":{}}`), "invalid default"},
		{JSON, `"string"`, "must be an object"},
		{JSON, `{"properties":{"a":{"type":"text"}}}`, "properties.a.type: expected"},
		{JSON, `{"$ref":"file://` + path + `"}`, "no address is opened"},
		{JSON, `{"maximum":1e999999999}`, "exponent"},
		{JSON, `{"pattern":"` + strings.Repeat("a{1000}", 1000) + `"}`, "too large"},
		{JSON, strings.Repeat(`{"not":`, 2000) + "{}" + strings.Repeat("}", 2000), "nested deeper"},
		{Protobuf, "// nothing", "empty"},
		{Protobuf, "message {", "line 1, column 9"},
		{Protobuf, `syntax = "proto4"; message M {}`, "syntax value"},
		{Protobuf, message("N n=1;") + `import "` + path + `";`, "no file is opened"},
		{Protobuf, message("N n=1;"), "M.n: unknown type N"},
		{Protobuf, message("bool a=1; bool b=1;"), "same tag"},
		{Protobuf, message(repeat(1000, "M f%d=%d;", "") + "M again=1;"), "line 11, "}, // long lines are broken
		{Protobuf, message("optional group G=1 {}"), "groups are not allowed"},
		{Protobuf, strings.Repeat("message M {", 50_000), "nested deeper"},
		{Protobuf, strings.Repeat(";", 300_000), "tokens"},
		{Protobuf, nestedDescriptor(1, 300_000), "the descriptor has too many elements"},
		{Protobuf, nestedDescriptor(60, 1), "the descriptor has too many elements"},
		{Protobuf, "abcd", "not of a FileDescriptorProto"},
	} {
		s, err := Parse(c.format, c.text, nil)
		if err == nil {
			err = s.Check()
		}
		wantError(t, err, c.error)
	}
}

func TestWorkIsBounded(t *testing.T) {
	doubling := `{"not":{"$ref":"#/$defs/0"},"$defs":{"60":{},` + repeat(60, `"%d":{"allOf":[{"$ref":"#/$defs/%d"},{"$ref":"#/$defs/%[2]d","title":""}]}`, ",") + `}}`
	for _, text := range []string{doubling, `{"$ref":"#"}`} {
		s := mustParse(t, JSON, text)
		wantError(t, s.Validate(Payload{data: []byte("1")}, nil), "takes too long")
		equal(t, "differences", kinds(Compare(s, s, Comparison{})), "")
	}
	wide := func(format string) *Schema { return mustParse(t, JSON, `{"oneOf":[`+repeat(5000, format, ",")+`]}`) }
	numbers := wide(`{"const":%[1]d}`)
	equal(t, "the same alternatives", kinds(Compare(numbers, numbers, Comparison{})), "")
	equal(t, "other alternatives", kinds(Compare(numbers, wide(`{"const":"%[1]d"}`), Comparison{})), "TOO_COMPLEX")

	s := mustParse(t, Protobuf, message(repeat(1000, "repeated M f%d=%d;", "")))
	_, err := s.Decode(Payload{data: []byte("\x00" + strings.Repeat("\x0a\x00", 100_000))})
	wantError(t, err, "too many values")
}

func TestComparisonCountsLongNames(t *testing.T) {
	many := mustParse(t, JSON, `{"anyOf":[`+repeat(5000, `{"maxProperties":%[1]d,"required":["a"]}`, ",")+`]}`)
	for _, format := range []string{`{"properties":{%q:{}}}`, `{"required":[%q]}`} {
		long := mustParse(t, JSON, fmt.Sprintf(format, strings.Repeat("x", 900_000)))
		equal(t, format, kinds(Compare(many, long, Comparison{})), "TOO_COMPLEX")
	}
}

// Two cycles of records whose lengths have no common divisor meet in each pair of records, and every step has 240 arrays.
func TestComparisonLimitsItsStack(t *testing.T) {
	next := `{"name":"next","type":` + strings.Repeat(`{"type":"array","items":`, 240) + `"n%[1]d.R"` + strings.Repeat("}", 240) + "}"
	cycle := func(n int) *Schema {
		definitions := repeat(n, `{"name":"f`+fmt.Sprint(n)+`_%[1]d","default":null,"type":["null",{"type":"record","name":"n%[2]d.R","fields":[`+next+`]}]}`, ",")
		return mustParse(t, Avro, `{"type":"record","name":"n0.R","fields":[`+definitions+","+fmt.Sprintf(next, n)+"]}")
	}
	equal(t, "differences", kinds(Compare(cycle(43), cycle(44), Comparison{})), "TOO_COMPLEX")
}

func TestValidationCountsPatternsOnEmptyStrings(t *testing.T) {
	s := mustParse(t, JSON, `{"items":{"pattern":"`+strings.Repeat("(a?){1000}", 100)+`"}}`)
	wantError(t, s.Validate(Payload{data: []byte("[" + strings.Repeat(`"",`, 300) + "0]")}, nil), "takes too long")
}

// BenchmarkValidationWithLongKey shows that an unknown keyword costs the same at any length.
func BenchmarkValidationWithLongKey(b *testing.B) {
	s := mustParse(b, JSON, `{"items":{"`+strings.Repeat("x", 900_000)+`":1}}`)
	payload := Payload{data: []byte("[" + strings.Repeat("0,", 1000) + "0]")}
	for b.Loop() {
		if err := s.Validate(payload, nil); err != nil {
			b.Fatal(err)
		}
	}
}
