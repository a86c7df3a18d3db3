package window

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

func TestEverySpellingOfAnInstant(t *testing.T) {
	const at = 1893488400000 // 2030-01-01 09:00 UTC
	for want, texts := range map[int64][]string{
		at: {
			"1893488400000", "1893488400", "1893488400000000", "1893488400000000000", "1893488400000.0", "1893488400.0", "1.8934884E12", "1.8934884e+09",
			" 1893488400000\n", "\x00\x00\x01\xb8\xdc\xb4\x16\x80", `"2030-01-01T09:00:00Z"`, "2030-01-01T10:00:00+01:00", "2030-01-01t09:00:00z",
			"2030-01-01T10:00+01:00", "2030-01-01T09:00Z", "2030-01-01T10:00+01:00[Europe/Berlin]", "2030-01-01T09:00:00Z[UTC]", "2030-01-01 10:00:00+01:00",
			"2030-01-01T09:00:00.000+0000", "2030-01-01 04:00:00-05", "2030-01-01 10:00:00 +0100 CET", "2030-01-01 09:00:00 +0000 UTC m=+3.5",
			"2030-01-01 09:00:00 UTC", "20300101T090000Z", "Tue, 01 Jan 2030 09:00:00 GMT", "Tue, 1 Jan 2030 10:00:00 +0100", "Tue Jan 01 09:00:00 UTC 2030",
		},
		at + 1:   {"1893488400000.25", "1893488400000001", "1893488400000000001", "2030-01-01 09:00:00.000001+00:00"},
		at + 500: {"1893488400.5", "2030-01-01T09:00:00,5Z"},
		5000:     {"5000"},
		-1: {
			"", "tomorrow", "-5", "NaN", "1e400", "9e17", "2030-01-01", "2030-01-01T10:00:00", "2030-01-01 10:00:00", "2030-01-01 10:00:00 CET",
			"2030-01-01T10:00[Europe/Berlin]", "Tue Jan 01 10:00:00 CET 2030", "2030-01-01 09:00:00 UTC +1", "2030-02-30T10:00Z",
		},
	} {
		for _, text := range texts {
			r := &batch.Record{Headers: []batch.Header{{Key: []byte(jobformat.DeliverAtHeader), Value: []byte(text)}}}
			if got, ok := (Schedule{ByHeader: true}).Due(r); ok != (want >= 0) || ok && got != want {
				t.Errorf("%q is %d, %v; want %d", text, got, ok, want)
			}
			if got := HeaderTime(r); got.Ms != want {
				t.Errorf("%q is parked for %d, want %d", text, got.Ms, want)
			}
		}
	}
}

func TestDigitsOfADateAreNoInstant(t *testing.T) {
	for _, text := range []string{"20270105", "202701051030", "20270105103000"} {
		r := &batch.Record{Headers: []batch.Header{{Key: []byte(jobformat.DeliverAtHeader), Value: []byte(text)}}}
		if ms, ok := (Schedule{ByHeader: true}).Due(r); ok {
			t.Errorf("%s is due at %d", text, ms)
		}
	}
}
