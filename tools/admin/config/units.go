package config

import (
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/human"
)

// NoLimit stands for the value of a setting that turns its limit off.
const NoLimit = "no limit"

var (
	retentionKey = lazyregexp.New(`^(log\.)?(local\.)?retention\.(ms|minutes|hours|bytes)$`)
	// limitsRecords reports whether a key is an age or a size at which the brokers delete records, or give them up.
	limitsRecords  = lazyregexp.New(`retention\.(ms|minutes|hours|bytes)$|min\.compaction\.lag\.ms$|undelete\.ms$|share\.max\.age\.ms$`).MatchString
	numberWithUnit = lazyregexp.New(`^\d.*\pL$`)
	onlyMinutes    = lazyregexp.New(`^[\d.]+ ?m$`)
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

// PlainValue converts a time or a size, such as 7d, 1.5 GiB or NoLimit, to the number that brokers expect for a key. It returns
// other values unchanged.
func PlainValue(key, value string) (_ string, err error) {
	text, n := strings.TrimSpace(value), int64(0)
	switch suffix := path.Ext(key); {
	case key == prop.GregorTopicRulesSettings.Name():
		return plainRules(value)
	case text == NoLimit && retentionKey.MatchString(key):
		n = -1
	case text == NoLimit && isWholeNumber(key):
		n = math.MaxInt64
	case !numberWithUnit.MatchString(text) || !isWholeNumber(key):
		return value, nil
	case timeUnits[suffix] != 0:
		n, err = parseTime(key, text, timeUnits[suffix])
	case strings.HasSuffix(key, ".bytes.per.second"), suffix == ".rate" && strings.Contains(text, "B"):
		n, err = human.ParseBytes(strings.TrimSuffix(text, "/s"))
	case strings.Contains(key, ".bytes"), suffix == ".size" && strings.Contains(text, "B"):
		n, err = human.ParseBytes(text)
	default:
		return value, nil
	}
	if err != nil {
		return "", fmt.Errorf("%s=%s: %w", key, value, err)
	}
	return strconv.FormatInt(n, 10), nil
}

// ruleValue matches a value in a topic rule, or one end of a range. It also matches the two dots, so that ..5d differs from .5d.
var ruleValue = lazyregexp.New(`[^|.]+(\.[^|.]+)*|\.\.|\.[^|.]+`)

// plainRules converts the values in rules such as retention.ms=1h..7d. The cluster checks their syntax.
func plainRules(text string) (_ string, err error) {
	rules := strings.Split(text, ",")
	for i, rule := range rules {
		if key, allowed, ok := strings.Cut(rule, "="); ok {
			rules[i] = key + "=" + ruleValue.ReplaceAllStringFunc(allowed, func(value string) string {
				plain, invalid := PlainValue(strings.TrimSpace(key), value)
				err = errors.Join(err, invalid)
				return plain
			})
		}
	}
	if err != nil {
		return "", err
	}
	return strings.Join(rules, ","), nil
}

func parseTime(key, text string, unit time.Duration) (int64, error) {
	if limitsRecords(key) && onlyMinutes.MatchString(text) {
		return 0, errors.New("m could mean months: write min for minutes, or d for days")
	}
	d, err := human.ParseDuration(text)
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

// InUnits returns a time or size as people read it, or "" if the value is readable already.
func InUnits(key, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	switch {
	case err != nil:
		return ""
	case n == math.MaxInt64, n == -1 && strings.Contains(key, "retention"):
		return NoLimit
	case n < 1000:
		return ""
	case strings.HasSuffix(key, ".ms") && n <= math.MaxInt64/int64(time.Millisecond):
		return human.Duration(time.Duration(n) * time.Millisecond)
	case strings.HasSuffix(key, ".bytes"):
		return human.Bytes(n)
	}
	return ""
}
