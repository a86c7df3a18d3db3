package consume

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// newOutput returns an output with one line per record. Pipes and files get the exact bytes of keys and values.
func (f *flags) newOutput(out io.Writer) *Output {
	o := f.plainOutput(out)
	if f.decoding != nil {
		o.format = f.decodingFormat(o.format)
	} else if f.filter != nil {
		o.format = f.filteringFormat(o.format)
	}
	return o
}

// filteringFormat returns a format that filters the records as they are stored.
func (f *flags) filteringFormat(plain fallibleFormat) fallibleFormat {
	s := selector{filter: f.filter}
	mayNeedDecode := f.queryAs == "json" && f.queryIn != "headers" // until a record matches, or the user is told
	return func(ctx context.Context, line *bytes.Buffer, r *kgo.Record) error {
		if selected, err := s.selects(ctx, r.Key, r.Value, r.Headers); !selected {
			if mayNeedDecode && f.searchesEncoded(r) {
				mayNeedDecode = false
				command.Notice("the record at offset %d of %s/%d has a schema id: add --decode to search such records as JSON", r.Offset, r.Topic, r.Partition)
			}
			return err
		}
		mayNeedDecode = false
		return plain(ctx, line, r)
	}
}

func (f *flags) plainOutput(out io.Writer) *Output {
	if f.JSON() {
		return NewOutput(out, FormatJSON)
	}
	text := func(line *bytes.Buffer, b []byte) { line.Write(b) }
	if isTerminal(out) {
		text = func(line *bytes.Buffer, b []byte) { line.WriteString(human.Text(string(b))) }
	}
	return NewOutput(out, func(line *bytes.Buffer, r *kgo.Record) {
		if f.keySeparator != "" {
			text(line, r.Key)
			line.WriteString(f.keySeparator)
		}
		text(line, r.Value)
		line.WriteByte('\n')
	})
}

func isTerminal(out io.Writer) bool {
	file, ok := out.(*os.File)
	return ok && command.IsTerminal(file)
}

// Record is a record in JSON. Its JSON names must not change, because scripts use them.
type Record struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Offset    int64    `json:"offset"`
	Timestamp int64    `json:"timestamp"` // ms since 1970
	Key       content  `json:"key"`
	Value     content  `json:"value"`
	Headers   []header `json:"headers,omitempty"`
}

type header struct {
	Key   string  `json:"key"`
	Value content `json:"value"`
}

// content is written to JSON as a string. If it is not valid UTF-8, it is written as {"base64": …}.
type content []byte

// MarshalJSON implements json.Marshaler.
func (c content) MarshalJSON() ([]byte, error) {
	switch {
	case c == nil:
		return []byte("null"), nil
	case utf8.Valid(c):
		return json.Marshal(string(c))
	}
	return json.Marshal(map[string][]byte{"base64": c})
}

// JSONRecord returns the form of a record that is written to JSON.
func JSONRecord(r *kgo.Record) Record {
	out := Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, header{h.Key, h.Value})
	}
	return out
}

// FormatJSON appends a record as one line of JSON, which gregor produce --input json reads.
func FormatJSON(line *bytes.Buffer, r *kgo.Record) {
	out := JSONRecord(r)
	encoder := json.NewEncoder(line)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(&out) // every Record can be encoded
}
