package human

import (
	"errors"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
)

// Bytes returns a size with three digits and a decimal unit, such as "1.25 GB".
func Bytes(n int64) string {
	size, units := float64(n), []string{"B", "KB", "MB", "GB", "TB", "PB", "EB"}
	for size >= 999.5 {
		size, units = size/1000, units[1:]
	}
	return fmt.Sprintf("%.3g %s", size, units[0])
}

// ParseBytes parses a size such as 800, 50MB or 1.5GiB. K is 1000, and Ki is 1024. It refuses Mb, which means bits.
func ParseBytes(text string) (int64, error) {
	if strings.Contains(text, "b") && text != strings.ToLower(text) {
		return 0, errors.New("the unit is bytes, not bits: write for example 50MB")
	}
	n, err := humanize.ParseBigBytes(text)         // ParseBytes would round 4.1MB down to 4099999
	if err != nil || strings.Contains(text, ",") { // the library reads 1,5GB as 15GB
		return 0, errors.New("write bytes, such as 50MB or 1GiB")
	}
	if !n.IsInt64() {
		return 0, errors.New("the number is too large")
	}
	return n.Int64(), nil
}
