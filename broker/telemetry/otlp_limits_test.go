package telemetry

import (
	"bytes"
	"testing"
)

func TestPushDecodesALimitedNumberOfBytes(t *testing.T) {
	point := bytes.Repeat(appendBytes(nil, 7, nil), maxPointBytes/2) // empty attributes
	gauge := appendBytes(nil, 5, bytes.Repeat(appendBytes(nil, 1, point), 100))
	series, err := parse(appendBytes(nil, 1, appendBytes(nil, 2, appendBytes(nil, 2, gauge))), maxSeriesPerClient)
	if want := maxDecodedBytes / maxPointBytes; len(series) != want || err != nil {
		t.Errorf("got %d series and %v, want %d", len(series), err, want)
	}
}
