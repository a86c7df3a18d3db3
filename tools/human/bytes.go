package human

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// Bytes returns a size with three digits and a decimal unit, such as "1.25 GB".
func Bytes(n int64) string {
	size, units := float64(n), []string{"B", "KB", "MB", "GB", "TB", "PB", "EB"}
	for size >= 999.5 {
		size, units = size/1000, units[1:]
	}
	return fmt.Sprintf("%.3g %s", size, units[0])
}

var bytesText = lazyregexp.New(`^(\d+(?:\.\d+)?) ?(?:([KMGTPE])(I?))?B?$`)

// ParseBytes parses a size such as 800, 50MB or 1.5GiB. K is 1000, and Ki is 1024. It refuses Mb, which means bits.
func ParseBytes(text string) (int64, error) {
	if strings.Contains(text, "b") && text != strings.ToLower(text) {
		return 0, errors.New("the unit is bytes, not bits: write for example 50MB")
	}
	parts := bytesText.FindStringSubmatch(strings.ToUpper(text))
	if parts == nil {
		return 0, errors.New("write bytes, such as 50MB or 1GiB")
	}
	n, _ := strconv.ParseFloat(parts[1], 64) // a number that is too large becomes infinite
	base := 1000.0
	if parts[3] != "" {
		base = 1024
	}
	if n *= math.Pow(base, float64(strings.Index(" KMGTPE", parts[2]))); n >= math.MaxInt64 {
		return 0, errors.New("the number is too large")
	}
	return int64(math.Round(n)), nil
}
