package config

import (
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

// pathMistakes are habits from the shell. A properties file takes them literally, as Kafka does.
var pathMistakes = []struct {
	pattern *lazyregexp.Regexp
	text    string
}{
	{lazyregexp.New(`\s#`), "the comment is part of the path; write it on a line of its own"},
	{lazyregexp.New(`(^|,)\s*["'“‘]|["'”’]$`), "the quotes are part of the path; remove them"},
	{lazyregexp.New(`(^|,)\s*~`), "~ is the name of a folder here, not the home directory; write the whole path"},
}

// PathWarnings returns a warning for each path with quotes, a leading ~ or a trailing comment.
func PathWarnings(props map[string]string) (out []string) {
	for _, key := range sortedKeys(props) {
		if !properties.IsPathKey(key) {
			continue
		}
		var texts []string
		for _, m := range pathMistakes {
			if m.pattern.MatchString(props[key]) {
				texts = append(texts, m.text)
			}
		}
		if len(texts) > 0 {
			out = append(out, fmt.Sprintf("%s=%s: %s", key, props[key], strings.Join(texts, "; ")))
		}
	}
	return out
}
