package telemetry

import (
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
)

// ErrInvalid means that metrics are not in the format of OpenTelemetry.
var ErrInvalid = errors.New("invalid metrics")

// Series is one metric of a client with its attributes.
type Series struct {
	Name       string
	Attributes [][2]string
	Value      float64
}

// size returns about the memory of the series, in bytes.
func (s *Series) size() int {
	const seriesBytes, attributeBytes = 80, 32
	n := seriesBytes + len(s.Name) + cap(s.Attributes)*attributeBytes
	for _, a := range s.Attributes {
		n += len(a[0]) + len(a[1])
	}
	return n
}

// maxAttributes is the maximum number of attributes that are kept per metric. maxText is the maximum
// length of a text, in bytes.
const (
	maxAttributes = 10
	maxText       = 256
)

// parse returns the gauges and sums in an OpenTelemetry MetricsData message, but at most `limit`
// metrics. Other kinds of metrics are left out; Kafka's clients do not send them.
func parse(data []byte, limit int) (out []Series, err error) {
	err = eachNested(data, []int{1, 2, 2}, func(metric []byte) error { // ResourceMetrics, ScopeMetrics, Metric
		name := ""
		return each(metric, func(field int, _ uint64, b []byte) error {
			switch field {
			case 1:
				name = cut(b)
			case 5, 7: // Gauge, Sum
				return eachNested(b, []int{1}, func(point []byte) error {
					if len(out) == limit {
						return nil
					}
					s, err := parsePoint(point)
					s.Name = name
					out = append(out, s)
					return err
				})
			}
			return nil
		})
	})
	return out, err
}

// The function eachNested finds the nested messages at a path and calls f() for each of them. The path is
// a list of field numbers.
func eachNested(b []byte, path []int, f func([]byte) error) error {
	return each(b, func(field int, _ uint64, inner []byte) error {
		switch {
		case field != path[0] || inner == nil:
			return nil
		case len(path) == 1:
			return f(inner)
		}
		return eachNested(inner, path[1:], f)
	})
}

// parsePoint decodes a NumberDataPoint.
func parsePoint(b []byte) (s Series, err error) {
	err = each(b, func(field int, n uint64, inner []byte) error {
		switch field {
		case 4:
			s.Value = math.Float64frombits(n)
		case 6:
			s.Value = float64(int64(n))
		case 7:
			if len(s.Attributes) < maxAttributes {
				a, err := parseAttribute(inner)
				s.Attributes = append(s.Attributes, a)
				return err
			}
		}
		return nil
	})
	return s, err
}

// parseAttribute decodes a KeyValue.
func parseAttribute(b []byte) (a [2]string, err error) {
	err = each(b, func(field int, _ uint64, inner []byte) error {
		if field == 1 {
			a[0] = cut(inner)
			return nil
		}
		return each(inner, func(kind int, n uint64, text []byte) error {
			switch kind {
			case 1:
				a[1] = cut(text)
			case 2:
				a[1] = strconv.FormatBool(n != 0)
			case 3:
				a[1] = strconv.FormatInt(int64(n), 10)
			case 4:
				a[1] = strconv.FormatFloat(math.Float64frombits(n), 'g', -1, 64)
			}
			return nil
		})
	})
	return a, err
}

// withAttributes returns a MetricsData message with more attributes: each of its ResourceMetrics messages
// gets the properties of the client that has sent it.
func withAttributes(data []byte, who Client) (out []byte, err error) {
	var attributes []byte // the encoded attributes of a Resource message
	for _, name := range slices.Sorted(maps.Keys(who)) {
		attributes = appendBytes(attributes, 1, appendBytes(appendBytes(nil, 1, []byte(name)), 2, appendBytes(nil, 1, []byte(who[name]))))
	}
	err = eachNested(data, []int{1}, func(metrics []byte) error {
		resource, others := slices.Clone(attributes), []byte(nil)
		err := each(metrics, func(field int, _ uint64, b []byte) error {
			if field == 1 {
				resource = append(resource, b...)
			} else if b != nil {
				others = appendBytes(others, field, b)
			}
			return nil
		})
		out = appendBytes(out, 1, append(appendBytes(nil, 1, resource), others...))
		return err
	})
	return out, err
}

// appendBytes appends a field that has a length to a Protocol Buffers message.
func appendBytes(to []byte, field int, b []byte) []byte {
	to = binary.AppendUvarint(to, uint64(field)<<3|2)
	return append(binary.AppendUvarint(to, uint64(len(b))), b...)
}

func cut(b []byte) string { return string(b[:min(len(b), maxText)]) }

// each iterates over the fields of a Protocol Buffers message and calls f for each field. f gets
// either a number or bytes, depending on the type of the field.
func each(b []byte, f func(field int, number uint64, bytes []byte) error) error {
	for len(b) > 0 {
		tag, n := binary.Uvarint(b)
		if n <= 0 || tag>>3 == 0 || tag>>3 > math.MaxInt32 {
			return ErrInvalid
		}
		b = b[n:]
		var number uint64
		var bytes []byte
		switch size := 0; tag & 7 {
		case 0:
			if number, size = binary.Uvarint(b); size <= 0 {
				return ErrInvalid
			}
			b = b[size:]
		case 1:
			if len(b) < 8 {
				return ErrInvalid
			}
			number, b = binary.LittleEndian.Uint64(b), b[8:]
		case 2:
			length, size := binary.Uvarint(b)
			if size <= 0 || length > uint64(len(b)-size) {
				return ErrInvalid
			}
			bytes, b = b[size:size+int(length)], b[size+int(length):]
		case 5:
			if len(b) < 4 {
				return ErrInvalid
			}
			number, b = uint64(binary.LittleEndian.Uint32(b)), b[4:]
		default:
			return ErrInvalid
		}
		if err := f(int(tag>>3), number, bytes); err != nil {
			return err
		}
	}
	return nil
}
