package human

import (
	"fmt"
	"strconv"
	"time"
)

// Grouped returns a count with commas. It must not be negative.
func Grouped(n int64) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Duration returns a time in at most two units, such as "3 h 20 min". It must not be negative.
func Duration(d time.Duration) string {
	const day = 24 * time.Hour
	pair := func(large time.Duration, largeName string, small time.Duration, smallName string) string {
		text := Grouped(int64(d/large)) + " " + largeName
		if rest := d % large / small; rest > 0 {
			text += fmt.Sprintf(" %d %s", rest, smallName)
		}
		return text
	}
	switch {
	case d == 0:
		return "0 s"
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.3g s", d.Truncate(100*time.Millisecond).Seconds())
	case d < time.Hour:
		return pair(time.Minute, "min", time.Second, "s")
	case d < day:
		return pair(time.Hour, "h", time.Minute, "min")
	}
	return pair(day, "d", time.Hour, "h")
}

// Rounded returns a figure with three digits, such as "12.5" or "1.2 M".
func Rounded(v float64) string {
	units := []string{"", " k", " M", " G", " T", " P", " E"}
	for v >= 999.5 && len(units) > 1 {
		v, units = v/1000, units[1:]
	}
	if v > 0 && v < 1 {
		return strconv.FormatFloat(max(v, 0.0001), 'g', 2, 64) + units[0]
	}
	return strconv.FormatFloat(v, 'g', 3, 64) + units[0]
}
