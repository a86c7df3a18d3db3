package scripts

import (
	"fmt"
	"regexp"
	"strings"
)

// includeList compiles a filter like Kafka's IncludeList. The text is one regular expression, or
// several regular expressions with commas between them. An expression must match the whole name.
func includeList(text string) (*regexp.Regexp, error) {
	text = strings.ReplaceAll(strings.ReplaceAll(strings.TrimSpace(text), ",", "|"), " ", "")
	text = strings.Trim(text, `"'`)
	re, err := regexp.Compile("^(?:" + text + ")$")
	if err != nil {
		return nil, fmt.Errorf("%s is an invalid regex.", text)
	}
	return re, nil
}
