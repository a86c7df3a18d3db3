package produce

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/human"
)

// parser converts the lines of gregor produce to records, as the flags say.
type parser struct {
	*flags
	topic      string
	common     []kgo.RecordHeader
	partition  int32 // -1 without --partition
	partitions int32 // of the topic
}

// newParser checks the flags.
func (f *flags) newParser(topic string, hasPartition bool) (*parser, error) {
	switch isJSON := f.input == "json"; {
	case !isJSON && f.input != "text":
		return nil, human.Usage("--input %q: write text or json", f.input)
	case isJSON && (f.keySeparator != "" || f.null != ""):
		return nil, human.Usage("--input json has keys and nulls of its own; leave out --key-separator and --null")
	case f.keepPartitions && (!isJSON || hasPartition):
		return nil, human.Usage("--keep-partitions needs --input json, and excludes --partition")
	case f.partition < 0:
		return nil, human.Usage("--partition %d: write a number of 0 or more", f.partition)
	case f.null != "" && f.null == f.keySeparator:
		return nil, human.Usage("--null must differ from --key-separator")
	}
	p := &parser{flags: f, topic: topic, partition: -1}
	if hasPartition {
		p.partition = f.partition
	}
	for _, header := range f.headers {
		key, value, ok := strings.Cut(header, "=")
		if !ok || key == "" {
			return nil, human.Usage("--header %q: write key=value", header)
		}
		p.common = append(p.common, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	return p, nil
}

// parse returns the record of a line. It returns nil for a blank line, unless that is a valid record.
func (p *parser) parse(line string) (r *kgo.Record, err error) {
	key, value, separated := strings.Cut(line, p.keySeparator)
	switch {
	case p.value.encoder != nil && strings.TrimSpace(line) == "":
		return nil, nil
	case p.input == "text" && p.keySeparator == "":
		r, err = p.record(nil, p.bytes(line))
	case p.input == "text" && separated:
		r, err = p.record(p.bytes(key), p.bytes(value))
	case strings.TrimSpace(line) == "":
		return nil, nil
	case p.input == "text" && p.keySeparator == `\t`:
		return nil, fmt.Errorf(`the key separator is a backslash and a t, which %.60q does not contain; write --key-separator $'\t' for a tab`, line)
	case p.input == "text":
		return nil, fmt.Errorf("there is no key separator %q in %.60q", p.keySeparator, line)
	default:
		r, err = p.parseJSON(line)
	}
	switch {
	case err != nil:
		return nil, err
	case !p.keepPartitions:
		r.Partition = p.partition
	case r.Partition < 0 || r.Partition >= p.partitions:
		return nil, fmt.Errorf(`--keep-partitions needs a "partition" from 0 to %d, which topic %s has`, p.partitions-1, p.topic)
	}
	r.Topic, r.Headers = p.topic, append(r.Headers, p.common...)
	p.key.dropOldID(r)
	p.value.dropOldID(r)
	return r, nil
}

func (p *parser) record(key, value []byte) (r *kgo.Record, err error) {
	r = new(kgo.Record)
	if r.Key, err = p.key.encode(key); err == nil {
		r.Value, err = p.value.encode(value)
	}
	return r, err
}

func (p *parser) bytes(text string) []byte {
	if p.null != "" && text == p.null {
		return nil
	}
	return []byte(text)
}
