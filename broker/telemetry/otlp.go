package telemetry

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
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

// maxPointBytes limits a data point that is decoded. Those of Kafka's clients have a few hundred bytes.
// maxDecodedBytes limits all points of a push, because the library needs 100 ms for a megabyte of tiny attributes.
const (
	maxPointBytes   = 8 << 10
	maxDecodedBytes = 512 << 10
)

// parse returns the gauges and sums in an OpenTelemetry MetricsData message, but at most `limit`
// metrics. Other kinds of metrics are left out; Kafka's clients do not send them.
//
// It decodes one data point at a time. The library has no limit for its memory, and allocates a struct of over
// 100 bytes for an empty message of two bytes.
func parse(data []byte, limit int) (out []Series, err error) {
	bytesLeft := maxDecodedBytes
	err = eachNested(data, []int{1, 2, 2}, func(metric []byte) error { // ResourceMetrics, ScopeMetrics, Metric
		name := ""
		return each(metric, func(field int, b []byte) error {
			switch field {
			case 1:
				name = cut(string(b))
			case 5, 7: // Gauge, Sum
				return eachNested(b, []int{1}, func(encoded []byte) error {
					if len(out) == limit || len(encoded) > min(maxPointBytes, bytesLeft) {
						return nil
					}
					bytesLeft -= len(encoded)
					var point metricspb.NumberDataPoint
					if proto.Unmarshal(encoded, &point) != nil {
						return ErrInvalid
					}
					out = append(out, seriesOf(name, &point))
					return nil
				})
			}
			return nil
		})
	})
	return out, err
}

func seriesOf(name string, point *metricspb.NumberDataPoint) Series {
	s := Series{Name: name, Value: point.GetAsDouble() + float64(point.GetAsInt())} // at most one is set
	for _, a := range point.Attributes[:min(len(point.Attributes), maxAttributes)] {
		s.Attributes = append(s.Attributes, [2]string{cut(a.Key), textOf(a.Value)})
	}
	return s
}

func textOf(value *commonpb.AnyValue) string {
	switch v := value.GetValue().(type) {
	case *commonpb.AnyValue_BoolValue:
		return strconv.FormatBool(v.BoolValue)
	case *commonpb.AnyValue_IntValue:
		return strconv.FormatInt(v.IntValue, 10)
	case *commonpb.AnyValue_DoubleValue:
		return strconv.FormatFloat(v.DoubleValue, 'g', -1, 64)
	}
	return cut(value.GetStringValue())
}

// cut limits a text to maxText bytes. A shortened text is a copy, so that the rest can be freed.
func cut(text string) string {
	if len(text) > maxText {
		return strings.Clone(text[:maxText])
	}
	return text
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
		err := each(metrics, func(field int, b []byte) error {
			if field == 1 {
				resource = append(resource, b...)
			} else {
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
	return protowire.AppendBytes(protowire.AppendTag(to, protowire.Number(field), protowire.BytesType), b)
}

// eachNested calls f for each nested message at a path of field numbers.
func eachNested(b []byte, path []int, f func([]byte) error) error {
	return each(b, func(field int, inner []byte) error {
		switch {
		case field != path[0]:
			return nil
		case len(path) == 1:
			return f(inner)
		}
		return eachNested(inner, path[1:], f)
	})
}

// each calls f for each field of a Protocol Buffers message that is a text or a message.
func each(b []byte, f func(field int, content []byte) error) error {
	for len(b) > 0 {
		field, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			return ErrInvalid
		}
		if kind == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(b)
			content, _ := protowire.ConsumeBytes(b[tagSize:])
			if err := f(int(field), content); err != nil {
				return err
			}
		}
		b = b[size:]
	}
	return nil
}
