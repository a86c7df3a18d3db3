package jobformat

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"
	"time"
)

// DeliverAtHeader has the time before which a job is not delivered. The last such header of a record counts.
const DeliverAtHeader = "gregor-deliver-at"

// LastDueMs is the end of the year 9999.
const LastDueMs = 253_402_300_799_999

// ParseCanonicalDue reads milliseconds since 1970 and RFC 3339. Its results must never change: see window.Time.
func ParseCanonicalDue(text string) (ms int64, ok bool) {
	if n, err := strconv.ParseUint(text, 10, 63); err == nil && n <= LastDueMs {
		return int64(n), true
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return 0, false
	}
	return roundUp(t), true
}

func roundUp(t time.Time) (ms int64) { return t.Add(time.Millisecond - 1).UnixMilli() }

// The size of a number says its unit. Each of these limits is September 2001 in its unit, except firstMs, which is 1973.
// A smaller number is probably a delay, and is due at once.
const (
	firstSeconds = 1e9
	FirstMs      = 1e11
	firstMicros  = 1e15
	firstNanos   = 1e18
)

// ParseDue reads every form that names one instant. Its results must never change either.
func ParseDue(text string) (ms int64, ok bool) {
	if len(text) == 8 && text[:2] == "\x00\x00" { // from Java's LongSerializer
		return wholeNumberToMs(binary.BigEndian.Uint64([]byte(text)))
	}
	text = strings.Trim(text, " \t\r\n\"")
	if isCompactDate(text) {
		return 0, false
	}
	if n, err := strconv.ParseUint(text, 10, 63); err == nil {
		return wholeNumberToMs(n)
	}
	if ms, ok := ParseCanonicalDue(text); ok {
		return ms, true
	}
	if strings.Trim(text, "0123456789.eE+") == "" {
		return parseFraction(text)
	}
	return parseDate(text)
}

// isCompactDate reports whether digits are a date of this century without an offset from UTC, such as 202701051030. As
// milliseconds they would be in the 1970s, or after the year 2600.
func isCompactDate(text string) bool {
	const layout = "20060102150405"
	if n := len(text); n != 8 && n != 12 && n != 14 || !strings.HasPrefix(text, "20") {
		return false
	}
	_, err := time.Parse(layout[:len(text)], text)
	return err == nil
}

func wholeNumberToMs(n uint64) (ms int64, ok bool) {
	switch {
	case n >= firstNanos:
		n = (n + 999_999) / 1_000_000
	case n >= firstMicros:
		n = (n + 999) / 1000
	case n >= firstSeconds && n < FirstMs:
		n *= 1000
	}
	return int64(n), n <= LastDueMs
}

// parseFraction reads numbers such as Python's 1893488400000.0 and Java's 1.8934884E9.
func parseFraction(text string) (ms int64, ok bool) {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n >= math.MaxInt64 {
		return 0, false
	}
	if n >= firstSeconds && n < FirstMs {
		n *= 1000
	}
	return wholeNumberToMs(uint64(math.Ceil(n)))
}

// The parts of the layouts of ISO 8601. A fraction after the seconds needs no layout.
var (
	dateLayouts = []string{"2006-01-02T15:04:05", "2006-01-02T15:04", "20060102T150405", "20060102T1504"}
	zoneLayouts = []string{"Z07:00", "Z0700", "Z07", "Z07:00:00"}
)

// maxDateBytes is more than the longest date with the name of a region.
const maxDateBytes = 100

// parseDate reads the dates that Java, Python, Go, databases and HTTP print. One without an offset from UTC names no instant.
func parseDate(text string) (ms int64, ok bool) {
	if len(text) > maxDateBytes {
		return 0, false
	}
	for _, layout := range []string{"Mon, 2 Jan 2006 15:04:05 GMT", "Mon, 2 Jan 2006 15:04:05 -0700", "Mon Jan 2 15:04:05 UTC 2006"} {
		if t, err := time.Parse(layout, text); err == nil {
			return roundUp(t), true
		}
	}
	text = asISO(text)
	for _, date := range dateLayouts {
		for _, zone := range zoneLayouts {
			if t, err := time.Parse(date+zone, text); err == nil {
				return roundUp(t), true
			}
		}
	}
	return 0, false
}

// asISO removes the spaces of a date, and the name of a zone after its offset.
func asISO(text string) string {
	text, _, _ = strings.Cut(strings.ToUpper(text), "[") // Java adds the region in brackets
	words := strings.Fields(text)
	if len(words) > 1 && !strings.Contains(words[0], "T") {
		words = append([]string{words[0] + "T" + words[1]}, words[2:]...)
	}
	switch {
	case len(words) < 2:
		return strings.Join(words, "")
	case len(words) == 2 && (words[1] == "UTC" || words[1] == "GMT"):
		return words[0] + "Z"
	}
	return words[0] + words[1]
}
