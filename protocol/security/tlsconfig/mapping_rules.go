package tlsconfig

import (
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/internal/javaregexp"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// mappingRule is one rule of ssl.principal.mapping.rules (KIP-371). The zero value is DEFAULT, which returns the whole
// name.
type mappingRule struct {
	pattern     *javaregexp.Regexp
	replacement string
	change      func(string) string
}

var (
	// nextRule matches the first rule of a text, and the comma after this rule.
	nextRule = lazyregexp.New(`^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?)|)\s*(?:,|$)`)
	// groupReference matches an escaped character in a replacement, or the first digit of a reference to a group.
	groupReference = lazyregexp.New(`\\.|\$[0-9]`)
)

// parseMappingRules parses ssl.principal.mapping.rules.
func parseMappingRules(text string) (out []mappingRule, err error) {
	for rest := strings.TrimSpace(text); rest != ""; {
		m := nextRule.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf("ssl.principal.mapping.rules: invalid rule at %q; write DEFAULT or RULE:pattern/replacement/ with an optional L or U", rest)
		}
		rest = rest[len(m[0]):]
		switch {
		case m[1] != "":
			out = append(out, mappingRule{})
		case strings.HasPrefix(strings.TrimSpace(m[0]), "RULE:"):
			r, err := newMappingRule(m[2], m[3], m[4])
			if err != nil {
				return nil, err
			}
			out = append(out, r)
		}
	}
	return out, nil
}

func newMappingRule(pattern, replacement, change string) (mappingRule, error) {
	compiled, err := javaregexp.Compile(pattern)
	if err != nil {
		return mappingRule{}, fmt.Errorf("ssl.principal.mapping.rules: %w", err)
	}
	r := mappingRule{pattern: compiled, replacement: escapeMissingGroups(replacement, compiled.Groups())}
	switch change {
	case "L":
		r.change = strings.ToLower
	case "U":
		r.change = strings.ToUpper
	}
	return r, nil
}

// escapeMissingGroups turns references to groups that do not exist into text, as Kafka does.
func escapeMissingGroups(replacement string, groups int) string {
	return groupReference.ReplaceAllStringFunc(replacement, func(ref string) string {
		if ref[0] == '$' && int(ref[1]-'0') > groups {
			return `\` + ref
		}
		return ref
	})
}

// mapName returns the user name for a distinguished name, from the first rule that applies.
func mapName(rules []mappingRule, name string) (string, error) {
	for _, r := range rules {
		if r.pattern == nil {
			return name, nil
		}
		applies, err := r.pattern.Matches(name)
		if err != nil { // a later rule could give the client another principal
			return "", fmt.Errorf("ssl.principal.mapping.rules: %w", err)
		}
		if !applies {
			continue
		}
		out, err := r.pattern.ReplaceAll(name, r.replacement)
		if err != nil {
			return "", fmt.Errorf("ssl.principal.mapping.rules: %w", err)
		}
		if r.change != nil {
			out = r.change(out)
		}
		return out, nil
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules applies to %s", name)
}
