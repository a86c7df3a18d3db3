package produce

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin/filter"
	"github.com/gregorbroker/gregor/tools/admin/rawjson"
	"github.com/gregorbroker/gregor/tools/human"
)

// parser converts the lines of gregor produce to records, as the flags say.
type parser struct {
	*flags
	topic      string
	separator  []byte
	keyPath    *filter.Path // of --key-field
	common     []batch.Header
	partition  int32      // anyPartition without --partition
	partitions int32      // of the topic
	placement  *placement // nil leaves the partition of a key to the sender
}

// newParser checks the flags.
func (f *flags) newParser(topic string, hasPartition bool) (*parser, error) {
	switch isJSON := f.input == "json"; {
	case !isJSON && f.input != "text" && f.input != "csv":
		return nil, human.Usage("--input %q: write text, json or csv", f.input)
	case isJSON && (f.keySeparator != "" || f.null != ""):
		return nil, human.Usage("--input json has keys and nulls of its own; leave out --key-separator and --null")
	case f.keySeparator != "" && (f.keyField != "" || f.input == "csv"):
		return nil, human.Usage("--key-separator excludes --key-field and --input csv; leave it out")
	case f.delimiter != "" && f.input != "csv":
		return nil, human.Usage("--delimiter needs --input csv; use --key-separator for text")
	case f.keepPartitions && (!isJSON || hasPartition):
		return nil, human.Usage("--keep-partitions needs --input json, and excludes --partition")
	case f.partition < 0:
		return nil, human.Usage("--partition %d: write a number of 0 or more", f.partition)
	case f.null != "" && f.null == f.keySeparator:
		return nil, human.Usage("--null must differ from --key-separator")
	}
	p := &parser{flags: f, topic: topic, separator: []byte(f.keySeparator), partition: anyPartition}
	if hasPartition {
		p.partition = f.partition
	}
	if f.keyField != "" {
		p.keyPath = pathOf(f.keyField)
	}
	for _, header := range f.headers {
		key, value, ok := strings.Cut(header, "=")
		if !ok || key == "" {
			return nil, human.Usage("--header %q: write key=value", header)
		}
		p.common = append(p.common, batch.Header{Key: []byte(key), Value: []byte(value)})
	}
	return p, nil
}

// pathOf takes a text that is no path for the name of a member.
func pathOf(field string) *filter.Path {
	paths, _ := filter.ParsePaths(field)
	if len(paths) != 1 {
		quoted, _ := json.Marshal(field) // every string can be encoded
		paths, _ = filter.ParsePaths("$[" + string(quoted) + "]")
	}
	return &paths[0]
}

// newInput returns an input without its reader.
func (p *parser) newInput() (Input, error) {
	i := Input{Parse: p.parse, isJSON: p.input == "json" || p.value.encoder != nil}
	if p.input != "csv" {
		return i, nil
	}
	i.table = &rowParser{parser: p}
	text := strings.ReplaceAll(p.delimiter, `\t`, "\t")
	if utf8.RuneCountInString(text) > 1 || strings.ContainsAny(text, "\"\r\n\uFFFD") {
		return i, human.Usage(`--delimiter %q: write one character, such as ';' or '\t'`, p.delimiter)
	}
	if text != "" {
		i.table.delimiter, _ = utf8.DecodeRuneInString(text)
	}
	return i, nil
}

// parse is a parseFunc. It appends nothing for a blank line, unless that is a valid record.
func (p *parser) parse(lines []line, text []byte) (_ []line, err error) {
	var l line
	isPlain := p.input == "text" && p.keySeparator == ""
	switch {
	case isPlain && p.value.encoder == nil && p.keyPath == nil:
		l.value = p.orNull(text)
	case isPlain && len(bytes.TrimSpace(text)) > 0:
		l, err = p.parseDocument(text)
	case p.input == "text" && !isPlain && bytes.Contains(text, p.separator) && (p.value.encoder == nil || len(bytes.TrimSpace(text)) > 0):
		key, value, _ := bytes.Cut(text, p.separator)
		if l.key, err = p.key.encode(p.orNull(key)); err == nil {
			l.value, err = p.value.encode(p.orNull(value))
		}
	case len(bytes.TrimSpace(text)) == 0:
		return lines, nil
	case p.input == "text" && p.keySeparator == `\t`:
		err = fmt.Errorf(`the key separator is a backslash and a t, which %.60q does not contain; write --key-separator $'\t' for a tab`, text)
	case p.input == "text":
		err = fmt.Errorf("there is no key separator %q in %.60q", p.keySeparator, text)
	default:
		l, in, err := p.parseJSON(text)
		if err != nil {
			return lines, err
		}
		return p.finish(lines, l, in)
	}
	if err != nil {
		return lines, err
	}
	return p.finish(lines, l, nil)
}

// parseDocument returns the record of a line that is a JSON value.
func (p *parser) parseDocument(text []byte) (l line, err error) {
	if p.keyPath != nil {
		if l.key, err = p.keyOf(text); err != nil {
			return l, err
		}
	}
	l.value, err = p.value.encode(p.orNull(text))
	return l, err
}

// keyOf returns the key for the field of --key-field. Without a schema, a string gives its text, and another value its JSON.
func (p *parser) keyOf(document []byte) ([]byte, error) {
	if !json.Valid(document) {
		return nil, fmt.Errorf("--key-field needs JSON, and %.60q is none; write one object per line", document)
	}
	var field []byte
	p.keyPath.Any(document, func(value []byte) bool {
		field = value
		return true
	})
	switch {
	case field == nil || string(field) == "null":
		return nil, fmt.Errorf("the field %s is missing or null, so the record has no key", p.keyField)
	case p.key.encoder != nil:
		return p.key.encode(field)
	case field[0] == '"':
		return append([]byte{}, rawjson.Unquote(field)...), nil
	}
	return compact(field), nil
}

// finish gives a record what all records get, and appends it. `in` is nil unless the line is that of gregor consume.
func (p *parser) finish(lines []line, l line, in *jsonRecord) ([]line, error) {
	l.partition, l.timestamp = p.partition, batch.NoTimestamp
	if in != nil && in.Timestamp != nil && *in.Timestamp >= 0 {
		l.timestamp = *in.Timestamp
	}
	if p.keepPartitions {
		if in.Partition == nil || *in.Partition < 0 || *in.Partition >= p.partitions {
			return lines, fmt.Errorf(`--keep-partitions needs a "partition" from 0 to %d, which topic %s has`, p.partitions-1, p.topic)
		}
		l.partition = *in.Partition
	}
	if l.headers = p.key.withoutOldID(p.value.withoutOldID(l.headers)); len(l.headers) == 0 {
		l.headers = p.common
	} else {
		l.headers = append(l.headers, p.common...)
	}
	if l.key != nil && l.partition == anyPartition && p.placement != nil {
		var err error
		if l.partition, err = p.placement.partitionOf(l.key, l.value == nil); err != nil {
			return lines, err
		}
	}
	return append(lines, l), nil
}

func (p *parser) orNull(text []byte) []byte {
	if p.null != "" && string(text) == p.null {
		return nil
	}
	return text
}
