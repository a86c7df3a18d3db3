package command

import (
	"math"
	"strconv"
	"strings"
)

// JavaDouble returns a number as Java prints it.
func JavaDouble(v float64) string {
	if size := math.Abs(v); size >= 1e7 || size != 0 && size < 1e-3 {
		mantissa, exponent, _ := strings.Cut(strconv.FormatFloat(v, 'E', -1, 64), "E")
		if !strings.Contains(mantissa, ".") {
			mantissa += ".0"
		}
		n, _ := strconv.Atoi(exponent)
		return mantissa + "E" + strconv.Itoa(n)
	}
	if text := strconv.FormatFloat(v, 'f', -1, 64); strings.Contains(text, ".") {
		return text
	}
	return strconv.FormatFloat(v, 'f', 1, 64)
}
