package produce

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin/rawjson"
	"github.com/gregorbroker/gregor/tools/admin/record"
)

// jsonRecord is a line of `gregor consume -o json`.
type jsonRecord struct {
	Topic       string
	Offset      int64
	Partition   *int32
	Timestamp   *int64 // ms since 1970
	Key, Value  json.RawMessage
	Headers     json.RawMessage
	Transaction string // of a record that is not committed

	KeySchema, ValueSchema *decodedFrom
	KeyError, ValueError   string
}

// parseContent reads a key or a value without a schema. A string gives its text, {"base64": …} its bytes, and any other JSON itself.
func parseContent(raw json.RawMessage) ([]byte, error) {
	var members map[string]json.RawMessage
	switch {
	case raw == nil || string(raw) == "null":
		return nil, nil
	case raw[0] == '"':
		return append([]byte{}, rawjson.Unquote(raw)...), nil
	case !bytes.Contains(raw, []byte("base64")) || json.Unmarshal(raw, &members) != nil || len(members) != 1 || members["base64"] == nil:
		return compact(raw), nil
	}
	var binary []byte
	if err := json.Unmarshal(members["base64"], &binary); err != nil || binary == nil {
		return nil, errors.New(`{"base64": …} does not contain Base64; write the object as a string if it is meant as text`)
	}
	return binary, nil
}

func compact(valid []byte) []byte {
	var out bytes.Buffer
	_ = json.Compact(&out, valid) // it fails only for invalid JSON
	return out.Bytes()
}

// parseHeaders reads a list of objects with a key and a value, or one object with a member for each header.
func parseHeaders(raw json.RawMessage) (headers []batch.Header, _ error) {
	var list []struct {
		Key   string
		Value json.RawMessage
	}
	if raw != nil && raw[0] == '{' {
		for name, rest := rawjson.NextValue(raw[1:]); name != nil; name, rest = rawjson.NextValue(rest) {
			list = append(list, struct {
				Key   string
				Value json.RawMessage
			}{Key: string(rawjson.Unquote(name))})
			list[len(list)-1].Value, rest = rawjson.NextValue(rest)
		}
	} else if raw != nil && strictDecoder(raw).Decode(&list) != nil {
		return nil, errors.New(`write the headers as {"name":"value"}, or as [{"key":"name","value":"value"}]`)
	}
	for _, h := range list {
		value, err := parseContent(h.Value)
		if err != nil {
			return nil, err
		}
		headers = append(headers, batch.Header{Key: []byte(h.Key), Value: value})
	}
	return headers, nil
}

func strictDecoder(text []byte) *json.Decoder {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	return decoder
}

// ParseJSON returns the record of a line that `gregor consume -o json` has printed without a schema. Its partition is -1 if the
// line has none.
func ParseJSON(text string) (*kgo.Record, error) {
	l, in, err := (&parser{flags: new(flags)}).parseJSON([]byte(text))
	if err != nil {
		return nil, err
	}
	r := new(kgo.Record)
	(&record.Record{Record: batch.Record{Key: l.key, Value: l.value, Headers: l.headers}, Partition: *cmp.Or(in.Partition, new(int32(-1)))}).ToClient(r)
	if r.Timestamp = (time.Time{}); in.Timestamp != nil && *in.Timestamp >= 0 {
		r.Timestamp = time.UnixMilli(*in.Timestamp)
	}
	return r, nil
}

// parseJSON returns the key, the value and the headers of a line. Unknown fields and a missing value are errors: other JSON
// would become records with null values, which delete keys in a compacted topic.
func (p *parser) parseJSON(text []byte) (l line, _ *jsonRecord, _ error) {
	if !utf8.Valid(text) {
		return l, nil, errors.New("the text is not UTF-8; save it as UTF-8")
	}
	var in jsonRecord
	decoder := strictDecoder(text)
	if err := decoder.Decode(&in); err != nil {
		return l, nil, fmt.Errorf(`%s; write one record per line, like {"key":"k","value":"v"}, or leave out --input json if each line is a value`,
			strings.TrimPrefix(err.Error(), "json: "))
	}
	switch {
	case len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0:
		return l, nil, errors.New("text follows the record; write one record per line")
	case in.Transaction != "":
		return l, nil, fmt.Errorf(`the transaction of the record is %.20q; export only committed records, or remove the field "transaction"`, in.Transaction)
	case in.Value == nil:
		return l, nil, errors.New(`the field "value" is missing; write "value":null for a record without one`)
	}
	var badKey, badValue, badHeaders error
	l.key, badKey = p.keyOfJSON(&in)
	l.value, badValue = p.value.fromJSON(in.Value, in.ValueSchema, in.ValueError)
	l.headers, badHeaders = parseHeaders(in.Headers)
	return l, &in, cmp.Or(badKey, badValue, badHeaders)
}

// keyOfJSON prefers --key-field to the line's own key.
func (p *parser) keyOfJSON(in *jsonRecord) ([]byte, error) {
	switch {
	case p.keyPath == nil:
		return p.key.fromJSON(in.Key, in.KeySchema, in.KeyError)
	case in.Value[0] == '"':
		return p.keyOf(rawjson.Unquote(in.Value))
	}
	return p.keyOf(in.Value)
}
