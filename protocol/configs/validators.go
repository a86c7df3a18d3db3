package configs

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// validator checks a parsed value. Its errors are *InvalidError.
type validator interface {
	check(name string, value any) error
}

func invalid(name string, value any, reason string) error {
	return &InvalidError{Name: name, Value: showValue(value), Reason: reason}
}

func plainly(name, reason string) error {
	return &InvalidError{Name: name, Reason: reason, plain: true}
}

// showValue formats a value as in Java's error messages, with brackets around lists.
func showValue(value any) string {
	if list, ok := value.([]string); ok {
		return "[" + strings.Join(list, ", ") + "]"
	}
	if s, ok := value.(Secret); ok {
		return s.String()
	}
	return Format(value)
}

// numberRange accepts numbers that are not below `min`. If the field `bounded` is true, the numbers
// must also not be above `max`. It compares them as float64, which is exact for every bound in the
// table.
type numberRange struct {
	min, max float64
	bounded  bool // there is an upper limit, max
}

func atLeast(min float64) validator      { return numberRange{min: min} }
func between(min, max float64) validator { return numberRange{min: min, max: max, bounded: true} }

func (r numberRange) check(name string, value any) error {
	f := number(value)
	if f < r.min {
		return invalid(name, value, "Value must be at least "+plainNumber(r.min))
	}
	if r.bounded && f > r.max {
		return invalid(name, value, "Value must be no more than "+plainNumber(r.max))
	}
	return nil
}

func plainNumber(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

func number(value any) float64 {
	switch v := value.(type) {
	case int16:
		return float64(v)
	case int32:
		return float64(v)
	case int64:
		return float64(v)
	}
	return value.(float64)
}

// stringSet accepts one of several words.
type stringSet struct {
	words []string
	fold  bool // upper and lower case are equal
}

func oneOf(words ...string) validator     { return stringSet{words: words} }
func oneOfFold(words ...string) validator { return stringSet{words: words, fold: true} }

func (s stringSet) check(name string, value any) error {
	text := value.(string)
	if s.fold {
		if !slices.ContainsFunc(s.words, func(w string) bool { return strings.EqualFold(w, text) }) {
			return invalid(name, value, "String must be one of (case insensitive): "+strings.Join(s.words, ", "))
		}
		return nil
	}
	if !slices.Contains(s.words, text) {
		return invalid(name, value, "String must be one of: "+strings.Join(s.words, ", "))
	}
	return nil
}

// wordList accepts a list without empty elements. If the field `words` is not empty, each element must
// be one of these words.
type wordList struct {
	emptyAllowed bool
	words        stringSet
}

func listOf(emptyAllowed bool, words ...string) validator {
	return wordList{emptyAllowed, stringSet{words: words}}
}

func (l wordList) check(name string, value any) error {
	list := value.([]string)
	if len(list) == 0 && !l.emptyAllowed {
		valid := "any non-empty value"
		if len(l.words.words) > 0 {
			valid = showValue(l.words.words)
		}
		return plainly(name, "Configuration '"+name+"' must not be empty. Valid values include: "+valid)
	}
	for _, element := range list {
		if element == "" {
			return plainly(name, "Configuration '"+name+"' values must not be empty.")
		}
		if len(l.words.words) > 0 {
			if err := l.words.check(name, element); err != nil {
				return err
			}
		}
	}
	return nil
}

type nonEmpty struct{}

func (nonEmpty) check(name string, value any) error {
	if value.(string) == "" {
		return invalid(name, value, "String must be non-empty")
	}
	return nil
}

// gzipLevel accepts 1 to 9, and -1 for the library's default.
type gzipLevel struct{}

func (gzipLevel) check(name string, value any) error {
	if level := value.(int32); level > 9 || level < 1 && level != -1 {
		return invalid(name, value, "Value must be between 1 and 9 or equal to -1")
	}
	return nil
}

var throttledReplica = lazyregexp.New(`^([0-9]+:[0-9]+)?$`)

// throttledReplicas accepts partition:broker pairs, or a single *.
type throttledReplicas struct{}

func (throttledReplicas) check(name string, value any) error {
	list := value.([]string)
	if strings.Join(list, "") == "*" {
		return nil
	}
	for _, element := range list {
		if !throttledReplica.MatchString(element) {
			return invalid(name, value, name+" must be the literal '*' or a list of replicas in the following format: "+
				"[partitionId]:[brokerId],[partitionId]:[brokerId],...")
		}
	}
	return nil
}

// isoDuration matches the durations that Java's Duration accepts, except negative ones.
var isoDuration = lazyregexp.New(`(?i)^P(?:\d+D)?(?:T(?:\d+H)?(?:\d+M)?(?:\d+(?:[.,]\d{0,9})?S)?)?$`)

// offsetReset accepts earliest, latest and by_duration:<ISO 8601 duration>.
type offsetReset struct{}

func (offsetReset) check(name string, value any) error {
	text := value.(string)
	if text == "earliest" || text == "latest" {
		return nil
	}
	if d, ok := strings.CutPrefix(text, "by_duration:"); ok && isoDuration.MatchString(d) && len(d) > 1 && !strings.HasSuffix(d, "T") {
		return nil
	}
	return invalid(name, value, fmt.Sprintf("Invalid value `%s` for configuration %s. The value must be either 'earliest', 'latest' "+
		"or of the format 'by_duration:<PnDTnHnMn.nS>'.", text, name))
}

// voterList accepts id@host:port elements.
type voterList struct{}

func (voterList) check(name string, value any) error {
	_, err := parseVoters(name, value.([]string))
	return err
}

// hostPortList accepts host:port elements.
type hostPortList struct{}

func (hostPortList) check(name string, value any) error {
	for _, element := range value.([]string) {
		if _, err := parseHostPort(name, element, `"{host}:{port}"`); err != nil {
			return err
		}
	}
	return nil
}

// hostAndPort accepts an address to listen on, or an empty value.
type hostAndPort struct{}

func (hostAndPort) check(name string, value any) error {
	text := value.(string)
	_, port, err := net.SplitHostPort(text)
	if _, number := strconv.ParseUint(port, 10, 16); text != "" && (err != nil || number != nil) {
		return invalid(name, value, "write it as host:port, such as 127.0.0.1:9404")
	}
	return nil
}

// webListener accepts what hostAndPort does, also after http:// or https://.
type webListener struct{}

func (webListener) check(name string, value any) error {
	address, _ := SplitScheme(value.(string))
	if value != "" && (address == "" || strings.Contains(address, "/") || hostAndPort{}.check(name, address) != nil) {
		return invalid(name, value, "write it as host:port or https://host:port, such as localhost:9080")
	}
	return nil
}

// SplitScheme returns the address of an HTTP port as host:port, and whether its scheme is https.
func SplitScheme(listener string) (address string, secure bool) {
	address, secure = strings.CutPrefix(strings.TrimSuffix(listener, "/"), "https://")
	return strings.TrimPrefix(address, "http://"), secure
}

// webAddress accepts an address that begins with http:// or https://, or an empty value.
type webAddress struct{}

func (webAddress) check(name string, value any) error {
	text := value.(string)
	u, err := url.Parse(text)
	if text != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "") {
		return invalid(name, value, "write it as http://host:port/path or https://host:port/path")
	}
	return nil
}
