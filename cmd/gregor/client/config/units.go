package config

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/configs"
)

var (
	numberWithUnit = regexp.MustCompile(`^\d.*\pL$`)
	onlyMinutes    = regexp.MustCompile(`^[\d.]+ ?m$`)
	timeUnits      = map[string]time.Duration{".ms": time.Millisecond, ".seconds": time.Second, ".minutes": time.Minute, ".hours": time.Hour}
)

// ParsePair parses KEY=VALUE, and converts the value as PlainValue does.
func ParsePair(pair string) (key, value string, err error) {
	key, value, ok := strings.Cut(pair, "=")
	if !ok {
		return "", "", fmt.Errorf("%s: write key=value", pair)
	}
	value, err = PlainValue(key, value)
	return key, value, err
}

// PlainValue converts a time or a size, such as 7d or 1.5 GiB, to the number that brokers expect for a key. It returns
// other values unchanged.
func PlainValue(key, value string) (_ string, err error) {
	text, n := strings.TrimSpace(value), int64(0)
	switch suffix := path.Ext(key); {
	case !numberWithUnit.MatchString(text) || !isWholeNumber(key):
		return value, nil
	case timeUnits[suffix] != 0:
		n, err = parseTime(key, text, timeUnits[suffix])
	case strings.HasSuffix(key, ".bytes.per.second"), suffix == ".rate" && strings.Contains(text, "B"):
		n, err = command.ParseBytes(strings.TrimSuffix(text, "/s"))
	case strings.Contains(key, ".bytes"), suffix == ".size" && strings.Contains(text, "B"):
		n, err = command.ParseBytes(text)
	default:
		return value, nil
	}
	if err != nil {
		return "", fmt.Errorf("%s=%s: %w", key, value, err)
	}
	return strconv.FormatInt(n, 10), nil
}

func parseTime(key, text string, unit time.Duration) (int64, error) {
	if canDeleteRecords(key) && onlyMinutes.MatchString(text) {
		return 0, errors.New("m could mean months: write min for minutes, or d for days")
	}
	d, err := command.ParseDuration(text)
	if err == nil && d%unit != 0 {
		err = fmt.Errorf("write a multiple of %v", unit)
	}
	return int64(d / unit), err
}

func isWholeNumber(key string) bool {
	return slices.ContainsFunc([]configs.Kind{configs.Topic, configs.Broker, configs.Group, configs.ClientMetrics}, func(kind configs.Kind) bool {
		def, ok := configs.Lookup(kind, key)
		return ok && (def.Type == configs.Int || def.Type == configs.Long)
	})
}
