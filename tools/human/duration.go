package human

import (
	"cmp"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

var (
	durationPart  = lazyregexp.New(`^(\d+\.?\d*|\.\d+) ?(\pL+) ?`)
	groupedDays   = lazyregexp.New(`^([1-9]\d{0,2}),(\d{3} d)`) // as the console shows them
	durationWords = map[string]string{"day": "d", "days": "d", "hour": "h", "hours": "h", "min": "m", "minute": "m", "minutes": "m", "second": "s", "seconds": "s"}
	errDuration   = errors.New("write a duration with a unit, such as 500ms, 30s, 15min, 2h or 7d, of at most 292 years")
)

// ParseDuration parses Go's durations, and those that the commands and the console show, such as 7d or "3 h 20 min".
func ParseDuration(text string) (sum time.Duration, _ error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	for rest := groupedDays.ReplaceAllString(strings.TrimSpace(text), "$1$2"); ; {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil {
			return 0, errDuration
		}
		unit, factor := cmp.Or(durationWords[part[2]], part[2]), time.Duration(1)
		if unit == "d" {
			unit, factor = "h", 24
		}
		d, err := time.ParseDuration(part[1] + unit)
		if err != nil || d > (math.MaxInt64-sum)/factor {
			return 0, errDuration
		}
		if sum, rest = sum+d*factor, rest[len(part[0]):]; rest == "" {
			return sum, nil
		}
	}
}
