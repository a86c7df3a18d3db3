package admin

import (
	"testing"
	"time"
)

func TestSpellingsOfATime(t *testing.T) {
	now := time.Date(2026, 2, 3, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"2026-01-31":                  "2026-01-31 00:00:00",
		"2026-01-31 12:30":            "2026-01-31 12:30:00",
		"2026-01-31T12:30:05":         "2026-01-31 12:30:05",
		"2026-01-31T12:30:05.1+01:00": "2026-01-31 11:30:05",
		"90m":                         "2026-02-03 10:30:00",
		"2d1h":                        "2026-02-01 11:00:00",
		"01/02/2026":                  "",
		"today":                       "",
		"-5m":                         "",
	} {
		got := ""
		if parsed, ok := parseTime(text, now); ok {
			got = parsed.UTC().Format(time.DateTime)
		}
		if got != want {
			t.Errorf("%s is %q, want %q", text, got, want)
		}
	}
	if early, ok := ParseTime("1900-01-01"); !ok || early.UnixMilli() != 0 {
		t.Errorf("1900 is %v, want 1970", early)
	}
}
