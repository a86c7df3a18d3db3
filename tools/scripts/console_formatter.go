package scripts

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// formatter prints records like Kafka's DefaultMessageFormatter.
type formatter struct {
	timestamp, partition, offset, delivery, epoch, headers, key bool
	value                                                       bool
	keySeparator, lineSeparator, headersSeparator, nullLiteral  string
	keyText, valueText, headerText                              func([]byte) string
}

func newFormatter(c *call) (*formatter, error) {
	class := c.value("formatter")
	switch class[strings.LastIndex(class, ".")+1:] {
	case "", "DefaultMessageFormatter":
	case "LoggingMessageFormatter": // prints the same, and logs each record at a level that Kafka's scripts do not show
	case "NoOpMessageFormatter":
		plain := deserializer(c, "")
		return &formatter{keyText: plain, valueText: plain, headerText: plain}, nil
	default:
		return nil, fmt.Errorf("--formatter: %w", noJavaClass(class))
	}
	p := map[string]string{"print.value": "true", "key.separator": "\t", "line.separator": "\n", "headers.separator": ",", "null.literal": "null"}
	if c.has("formatter-config") {
		file, err := properties.ReadFile(c.value("formatter-config"))
		if err != nil {
			return nil, err
		}
		maps.Copy(p, file)
	}
	for _, name := range []string{"key-deserializer", "value-deserializer"} {
		if c.has(name) {
			p[strings.ReplaceAll(name, "-", ".")] = c.value(name)
		}
	}
	maps.Copy(p, c.pairs("formatter-property"))
	yes := func(name string) bool { return strings.EqualFold(strings.TrimSpace(p["print."+name]), "true") }
	return &formatter{timestamp: yes("timestamp"), partition: yes("partition"), offset: yes("offset"), delivery: yes("delivery"), epoch: yes("epoch"),
		headers: yes("headers"), key: yes("key"), value: yes("value"),
		keySeparator: p["key.separator"], lineSeparator: p["line.separator"], headersSeparator: p["headers.separator"], nullLiteral: p["null.literal"],
		keyText: deserializer(c, p["key.deserializer"]), valueText: deserializer(c, p["value.deserializer"]), headerText: deserializer(c, p["headers.deserializer"])}, nil
}

// write appends the selected columns of a record.
func (f *formatter) write(out *bytes.Buffer, r *kgo.Record) {
	var columns []string
	add := func(wanted bool, column string) {
		if wanted {
			columns = append(columns, column)
		}
	}
	kind := "CreateTime"
	if r.Attrs.TimestampType() == 1 {
		kind = "LogAppendTime"
	}
	add(f.timestamp, fmt.Sprintf("%s:%d", kind, r.Timestamp.UnixMilli()))
	add(f.partition, fmt.Sprintf("Partition:%d", r.Partition))
	add(f.offset, fmt.Sprintf("Offset:%d", r.Offset))
	if n := r.DeliveryCount(); n > 0 {
		add(f.delivery, fmt.Sprintf("Delivery:%d", n))
	} else {
		add(f.delivery, "Delivery:NOT_PRESENT")
	}
	add(f.epoch, "Epoch:NOT_PRESENT")
	add(f.headers, f.headersOf(r))
	add(f.key, f.text(r.Key, f.keyText))
	add(f.value, f.text(r.Value, f.valueText))
	if len(columns) > 0 {
		out.WriteString(strings.Join(columns, f.keySeparator) + f.lineSeparator)
	}
}

func (f *formatter) headersOf(r *kgo.Record) string {
	if len(r.Headers) == 0 {
		return "NO_HEADERS"
	}
	var out []string
	for _, h := range r.Headers {
		out = append(out, h.Key+":"+f.text(h.Value, f.headerText))
	}
	return strings.Join(out, f.headersSeparator)
}

func (f *formatter) text(b []byte, read func([]byte) string) string {
	if b == nil {
		return f.nullLiteral
	}
	return read(b)
}

// deserializer returns a function that converts bytes to text like one of Kafka's deserializers. For
// an unknown class, it prints an error and returns a function that does not change the bytes.
func deserializer(c *call, class string) func([]byte) string {
	plain := func(b []byte) string { return string(b) }
	number := func(size int, text func(uint64) string) func([]byte) string {
		return func(b []byte) string {
			if len(b) != size {
				return fmt.Sprintf("(%d bytes instead of %d)", len(b), size)
			}
			return text(binary.BigEndian.Uint64(append(make([]byte, 8-size), b...)))
		}
	}
	switch strings.TrimPrefix(class, "org.apache.kafka.common.serialization.") {
	case "", "StringDeserializer":
		return plain
	case "LongDeserializer":
		return number(8, func(v uint64) string { return strconv.FormatInt(int64(v), 10) })
	case "IntegerDeserializer":
		return number(4, func(v uint64) string { return strconv.FormatInt(int64(int32(v)), 10) })
	case "ShortDeserializer":
		return number(2, func(v uint64) string { return strconv.FormatInt(int64(int16(v)), 10) })
	case "DoubleDeserializer":
		return number(8, func(v uint64) string { return command.JavaDouble(math.Float64frombits(v)) })
	}
	fmt.Fprintf(c.err, "Unable to instantiate a deserializer from %s\n", class)
	return plain
}

// lines returns the argument of consume.Output.Print.
func (f *formatter) lines(records []*kgo.Record) func([]byte) ([]byte, error) {
	return func(lines []byte) ([]byte, error) {
		if len(records) == 0 {
			return lines, io.EOF
		}
		out := bytes.NewBuffer(lines)
		f.write(out, records[0])
		records = records[1:]
		return out.Bytes(), nil
	}
}
