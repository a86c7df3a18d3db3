package command

import (
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tools/human"
)

func TestParseDuration(t *testing.T) {
	const day, bad = 24 * time.Hour, -1
	for text, want := range map[string]time.Duration{"0": 0, "-5s": -5 * time.Second, "7d": 7 * day, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour,
		"3 h 20 min": 200 * time.Minute, "2.5 s": 2500 * time.Millisecond, "3 days": 3 * day, "1,200 d": 1200 * day,
		"": bad, "7": bad, "d": bad, "1d2": bad, "1M": bad, "1,5 d": bad, "1d-2h": bad, "200000d": bad, "100000d 100000d": bad} {
		if got, err := human.ParseDuration(text); (err != nil) != (want == bad) || err == nil && got != want {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestShownSizesCanBeTyped(t *testing.T) {
	for n := int64(125); n < 2e18 && n > 0; n *= 10 {
		if got, err := human.ParseBytes(human.Bytes(n)); got != n {
			t.Errorf("%s: %d, %v; want %d", human.Bytes(n), got, err, n)
		}
	}
}
