package produce

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Lines converts each line of text to a record. A line consists of headers, key and value; headers and
// key are optional.
type Lines struct {
	topic                                              string
	parseKey, parseHeaders, ignoreError                bool
	keySeparator, headersDelimiter, headerKeySeparator string
	headersSeparator                                   *regexp.Regexp
	null                                               *string // null.marker, the text that stands for null; nil if null.marker is not set
	number                                             int     // number of the last line
}

// NewLines returns a reader that is configured by properties such as parse.key and key.separator.
// Kafka's LineMessageReader has the same properties.
func NewLines(topic string, properties map[string]string) (*Lines, error) {
	get := func(name, otherwise string) string {
		if v, ok := properties[name]; ok {
			return v
		}
		return otherwise
	}
	yes := func(name string) bool { return strings.EqualFold(strings.TrimSpace(properties[name]), "true") }
	l := &Lines{topic: topic, parseKey: yes("parse.key"), parseHeaders: yes("parse.headers"), ignoreError: yes("ignore.error"),
		keySeparator: get("key.separator", "\t"), headersDelimiter: get("headers.delimiter", "\t"), headerKeySeparator: get("headers.key.separator", ":")}
	separator := get("headers.separator", ",")
	if l.headersDelimiter == separator || l.headersDelimiter == l.headerKeySeparator || separator == l.headerKeySeparator {
		return nil, errors.New("headers.delimiter, headers.separator and headers.key.separator must differ")
	}
	if null, ok := properties["null.marker"]; ok {
		l.null = &null
		if null == l.keySeparator || null == separator || null == l.headersDelimiter || null == l.headerKeySeparator {
			return nil, errors.New("null.marker must differ from the separators")
		}
	}
	var err error
	l.headersSeparator, err = regexp.Compile(separator)
	return l, err
}

// Parse returns the record of the next line.
func (l *Lines) Parse(line string) (*kgo.Record, error) {
	l.number++
	r := &kgo.Record{Topic: l.topic, Partition: -1}
	headers, rest, err := l.cut(l.parseHeaders, line, line, l.headersDelimiter, "headers delimiter")
	if err != nil {
		return nil, err
	}
	key, rest, err := l.cut(l.parseKey, line, rest, l.keySeparator, "key separator")
	if err != nil {
		return nil, err
	}
	if key != nil {
		r.Key = l.bytes(*key)
	}
	r.Value = l.bytes(rest)
	if headers != nil && (l.null == nil || *headers != *l.null) {
		err = l.headers(r, *headers)
	}
	return r, err
}

// cut splits text at the separator and returns the two parts. If the argument `expected` is false, it
// does not split the text: it returns nil and the whole text. If it finds no separator, it returns an
// error. If errors are ignored, it returns nil and the whole text instead.
func (l *Lines) cut(expected bool, line, text, separator, name string) (before *string, after string, _ error) {
	if !expected {
		return nil, text, nil
	}
	b, a, found := strings.Cut(text, separator)
	switch {
	case found:
		return &b, a, nil
	case l.ignoreError:
		return nil, text, nil
	}
	return nil, "", fmt.Errorf("No %s found on line number %d: '%s'", name, l.number, line)
}

func (l *Lines) bytes(text string) []byte {
	if l.null != nil && text == *l.null {
		return nil
	}
	return []byte(text)
}

func (l *Lines) headers(r *kgo.Record, text string) error {
	for _, pair := range l.headersSeparator.Split(text, -1) {
		key, value, found := strings.Cut(pair, l.headerKeySeparator)
		if !found && !l.ignoreError {
			return fmt.Errorf("No header key separator found in pair '%s' on line number %d", pair, l.number)
		}
		h := kgo.RecordHeader{Key: key}
		if found {
			h.Value = l.bytes(value)
		}
		r.Headers = append(r.Headers, h)
	}
	return nil
}
