package jmx

import "strings"

// requiredLiterals returns texts that every match of a pattern contains. A search for them rejects most attributes much
// faster than the pattern. It takes only plain characters outside of groups, and returns nothing if it is in doubt.
func requiredLiterals(pattern string) (literals []string) {
	if strings.Contains(strings.ReplaceAll(pattern, "(?:", ""), "(?") { // flags change the meaning of characters
		return nil
	}
	start, depth := 0, 0
	for i := 0; i <= len(pattern); i++ {
		c := byte('.')
		if i < len(pattern) {
			c = pattern[i]
		}
		if c < 0x80 && !strings.ContainsRune(`\.[]{}()*+?^$|`, rune(c)) {
			continue
		}
		end := i
		if c == '*' || c == '?' || c == '{' { // the last character may be missing
			end--
		}
		if depth == 0 && end-start > 1 {
			literals = append(literals, pattern[start:end])
		}
		switch c {
		case '(':
			depth++
		case ')':
			depth--
		}
		if i = endOfElement(pattern, i); i < 0 || depth < 0 || c == '|' && depth == 0 {
			return nil
		}
		start = i + 1
	}
	return literals
}

// endOfElement returns the index of the last character of the escape, class or count that begins at i. It returns i for
// another character, and -1 for an element whose end is not obvious.
func endOfElement(pattern string, i int) int {
	rest := pattern[min(i, len(pattern)):]
	switch {
	case strings.HasPrefix(rest, `\`):
		if len(rest) < 2 || !strings.ContainsRune(`wWdDsSb.-<>()[]{}*+?^$|,:="`, rune(rest[1])) {
			return -1
		}
		return i + 1
	case strings.HasPrefix(rest, "["):
		class, _, closed := strings.Cut(rest[1:], "]")
		bracketIsLiteral := class == "" || class == "^" || strings.HasSuffix(class, `\`)
		mayNestOrQuote := strings.ContainsAny(class, "[Q")
		if !closed || bracketIsLiteral || mayNestOrQuote {
			return -1
		}
		return i + 1 + len(class)
	case strings.HasPrefix(rest, "{"):
		if length := strings.IndexByte(rest, '}'); length > 0 {
			return i + length
		}
		return -1
	}
	return i
}
