package jmx

import (
	"maps"
	"slices"
	"strings"
	"unicode"
)

// safeName replaces each run of underscores and illegal characters by one underscore.
func safeName(name string) string {
	out := make([]byte, 0, len(name)+1)
	for i, c := range []byte(name) {
		isDigit := c >= '0' && c <= '9'
		if i == 0 && isDigit {
			out = append(out, '_')
		}
		isLetter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		if isDigit || isLetter || c == ':' {
			out = append(out, c)
		} else if len(out) == 0 || out[len(out)-1] != '_' {
			out = append(out, '_')
		}
	}
	return string(out)
}

// snakeCase turns OneMinuteRate into one_minute_rate.
func snakeCase(name string) string {
	var out strings.Builder
	beginsWord := false // an upper-case letter begins one
	for _, c := range name {
		if unicode.IsUpper(c) && beginsWord {
			out.WriteByte('_')
		}
		out.WriteRune(unicode.ToLower(c))
		beginsWord = !unicode.IsUpper(c) && c != '_'
	}
	return out.String()
}

// withoutReservedEndings removes the endings that Prometheus' library for Java keeps for its own use.
func withoutReservedEndings(name string) string {
	for _, ending := range []string{"_total", "_created", "_bucket", "_info"} {
		if stem, ok := strings.CutSuffix(name, ending); ok && stem != "" {
			return withoutReservedEndings(stem)
		}
	}
	return name
}

var (
	escapeHelp  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	escapeLabel = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)

// labelText formats alternating names and values. It leaves out a label if either is empty.
func labelText(pairs []string, lower bool) string {
	values := map[string]string{}
	for i := 0; i+1 < len(pairs); i += 2 {
		name := safeName(strings.ReplaceAll(pairs[i], ":", "_")) // Prometheus refuses a page with a colon in a label
		if lower {
			name = strings.ToLower(name)
		}
		if name != "" && pairs[i+1] != "" {
			values[name] = pairs[i+1]
		}
	}
	var labels []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		labels = append(labels, name+`="`+escapeLabel.Replace(strings.ToValidUTF8(values[name], "?"))+`"`)
	}
	return strings.Join(labels, ",")
}
