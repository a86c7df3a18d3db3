package telemetry

import (
	"bytes"
	"reflect"
	"testing"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"
)

func TestParseReadsSums(t *testing.T) {
	point := &metricspb.NumberDataPoint{Value: &metricspb.NumberDataPoint_AsInt{AsInt: -3},
		Attributes: []*commonpb.KeyValue{{Key: "node", Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: 7}}}, {Key: "empty"}}}
	metric := &metricspb.Metric{Name: "m", Data: &metricspb.Metric_Sum{Sum: &metricspb.Sum{IsMonotonic: true, DataPoints: []*metricspb.NumberDataPoint{point}}}}
	data, _ := proto.Marshal(&metricspb.MetricsData{ResourceMetrics: []*metricspb.ResourceMetrics{{ScopeMetrics: []*metricspb.ScopeMetrics{{Metrics: []*metricspb.Metric{metric}}}}}})
	want := []Series{{"m", [][2]string{{"node", "7"}, {"empty", ""}}, -3}}
	if got, err := parse(data, 3); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestEmptyMessagesAreNotAllDecoded(t *testing.T) {
	many := func(field int) []byte { return bytes.Repeat(appendBytes(nil, field, nil), 10_000) }
	gauge := append(appendBytes(nil, 1, many(7)), many(1)...) // a point with many attributes, and many points
	data := appendBytes(many(1), 1, appendBytes(many(2), 2, appendBytes(many(2), 2, appendBytes(nil, 5, gauge))))
	allocations := testing.AllocsPerRun(1, func() {
		if series, err := parse(data, 3); len(series) != 3 || err != nil {
			t.Errorf("%d series, %v", len(series), err)
		}
	})
	if allocations > 100 {
		t.Errorf("%v allocations", allocations)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte{10, 8, 18, 6, 18, 4, 10, 2, 'o', 'k'})
	f.Fuzz(func(t *testing.T, data []byte) {
		if series, _ := parse(data, 3); len(series) > 3 {
			t.Errorf("%d series", len(series))
		}
	})
}
