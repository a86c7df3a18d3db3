package configs

import (
	"fmt"
	"net/url"
	"strings"
	"unicode"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

var headerName = lazyregexp.New("^[-!#$%&'*+.^_`|~0-9A-Za-z]+$")

// ParseHeaders reads HTTP headers in the form of OTEL_EXPORTER_OTLP_HEADERS: name=value pairs with commas
// between them, whose values may have escapes such as %2C. Its error does not contain the text.
func ParseHeaders(text Secret) (pairs [][2]string, err error) {
	for i, item := range splitMap(string(text)) {
		name, escaped, found := strings.Cut(item, "=")
		value, err := url.PathUnescape(trim(escaped))
		if name = trim(name); !found || err != nil || !headerName.MatchString(name) || strings.ContainsFunc(value, unicode.IsControl) {
			return nil, fmt.Errorf("header %d is invalid: write name=value, with %%2C for a comma and %%25 for a percent sign", i+1)
		}
		pairs = append(pairs, [2]string{name, value})
	}
	return pairs, nil
}

// headerList accepts a Secret that ParseHeaders can read.
type headerList struct{}

func (headerList) check(name string, value any) error {
	if _, err := ParseHeaders(value.(Secret)); err != nil {
		return plainly(name, name+": "+err.Error())
	}
	return nil
}
