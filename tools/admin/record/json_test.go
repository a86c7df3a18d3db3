package record

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/schema"
)

func TestContentIsWhatTheStandardLibraryReadsBack(t *testing.T) {
	pieces := []string{"a", "abcdefgh", " ", "!", "#", "[", "]", `"`, `\`, "\n", "\x00", "\x1f", "\x7f", "\u009b", "ö", "\u2028", "\uFFFD", "😀", "\xff", "\xe2\x80"}
	rapid.Check(t, func(t *rapid.T) {
		data := []byte(strings.Join(rapid.SliceOf(rapid.SampledFrom(pieces)).Draw(t, "pieces"), ""))
		text := AppendContent([]byte("  "), data)
		var got string
		var binary struct{ Base64 []byte }
		if utf8.Valid(data) && (json.Unmarshal(text, &got) != nil || got != string(data)) ||
			!utf8.Valid(data) && (json.Unmarshal(text, &binary) != nil || !bytes.Equal(binary.Base64, data)) ||
			bytes.ContainsAny(text, "\n\u2028\u009b") {
			t.Fatalf("%q becomes %s", data, text)
		}
	})
}

func TestJSONHasItsNames(t *testing.T) {
	r := Record{Topic: "t", Partition: 1, Transaction: Aborted, Record: batch.Record{
		Offset: 2, Timestamp: 3, Key: []byte{}, Headers: []batch.Header{{Key: []byte("h\xff")}, {Key: []byte("i"), Value: []byte{0xff}}},
	}}
	want := `{"topic":"t","partition":1,"offset":2,"timestamp":3,"key":"","value":null,` +
		`"headers":[{"key":"h�","value":null},{"key":"i","value":{"base64":"/w=="}}],"transaction":"aborted"}` + "\n"
	line := AppendJSON(nil, &r)
	if string(line) != want {
		t.Errorf("got %s", line)
	}
	r.Headers[0].Key = []byte("h")
	if n := testing.AllocsPerRun(10, func() { AppendJSON(line[:0], &r) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
	r.Headers, r.Transaction = nil, ""
	r.Decoded = &[2]schema.Decoded{
		{ID: schemas.ID{Number: 4}, Err: errors.New("unknown")},
		{ID: schemas.ID{Number: 5}, Type: schemas.Protobuf, Message: "M", JSON: []byte("{\n\"a\": 1}")},
	}
	want = `{"topic":"t","partition":1,"offset":2,"timestamp":3,"key":"","value":{"a":1},` +
		`"valueSchema":{"id":5,"type":"PROTOBUF","message":"M"},"keyError":"schema 4: unknown"}` + "\n"
	if line := AppendJSON(nil, &r); string(line) != want {
		t.Errorf("got %s", line)
	}
}
