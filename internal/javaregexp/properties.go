package javaregexp

import (
	"cmp"
	"strings"
	"unicode"
)

// A set is the content of a character class of regexp2, without the brackets. These sets are parts of several others.
const (
	alphabetic = `\p{L}\p{Nl}\p{Other_Alphabetic}`
	lowercase  = `\p{Ll}\p{Other_Lowercase}`
	uppercase  = `\p{Lu}\p{Other_Uppercase}`
	hexDigit   = `\p{Nd}\p{Hex_Digit}`
	graphic    = `\p{L}\p{M}\p{N}\p{P}\p{S}\p{Cf}\p{Co}`
	word       = alphabetic + `\p{M}\p{Nd}\p{Pc}\p{Join_Control}`
	ignorable  = `\x00-\x08\x0e-\x1b\x7f-\x9f\p{Cf}`
	identifier = `\p{L}\p{Nl}\p{Nd}\p{Pc}\p{Mc}\p{Mn}` + ignorable
)

// namedSets has the sets that Java writes as \p{name}, except for Unicode's general categories.
var namedSets = map[string]string{
	"Lower": `a-z`, "Upper": `A-Z`, "ASCII": `\x00-\x7f`, "Alpha": `a-zA-Z`, "Digit": `0-9`, "Alnum": `a-zA-Z0-9`,
	"Punct": `\x21-\x2f\x3a-\x40\x5b-\x60\x7b-\x7e`, "Graph": `\x21-\x7e`, "Print": `\x20-\x7e`, "Blank": `\x20\t`,
	"Cntrl": `\x00-\x1f\x7f`, "XDigit": `0-9a-fA-F`, "Space": `\x20\t-\r`,
	"LD": `\p{L}\p{Nd}`, "L1": `\x00-\xff`, "all": `\s\S`,

	"javaLetter": `\p{L}`, "javaDigit": `\p{Nd}`, "javaLetterOrDigit": `\p{L}\p{Nd}`,
	"javaLowerCase": lowercase, "javaUpperCase": uppercase, "javaTitleCase": `\p{Lt}`,
	"javaAlphabetic": alphabetic, "javaIdeographic": `\p{Ideographic}`, "javaDefined": `\P{Cn}`,
	"javaSpaceChar": `\p{Z}`, "javaISOControl": `\p{Cc}`, "javaIdentifierIgnorable": ignorable,

	"javaWhitespace":             `\t-\r\x1c-\x20\u1680\u2000-\u2006\u2008-\u200a\u2028\u2029\u205f\u3000`,
	"javaJavaIdentifierStart":    `\p{L}\p{Nl}\p{Sc}\p{Pc}`,
	"javaJavaIdentifierPart":     identifier + `\p{Sc}`,
	"javaUnicodeIdentifierStart": `\p{L}\p{Nl}\p{Other_ID_Start}`,
	"javaUnicodeIdentifierPart":  identifier + `\p{Other_ID_Start}\p{Other_ID_Continue}`,
}

// posixSets has the Unicode versions of the POSIX classes. Java uses them for \p{IsName}, and with the flag U for
// \p{Name}. The keys are normalized.
var posixSets = map[string]string{
	"lower": lowercase, "upper": uppercase, "alpha": alphabetic, "digit": `\p{Nd}`, "alnum": alphabetic + `\p{Nd}`,
	"punct": `\p{P}`, "graph": graphic, "print": graphic + `\p{Zs}`, "blank": `\p{Zs}\t`,
	"cntrl": `\p{Cc}`, "xdigit": hexDigit, "space": `\p{White_Space}`,
}

// binaryProperties has the other sets that Java writes as \p{IsName}. The keys are normalized.
var binaryProperties = map[string]string{
	"alphabetic": alphabetic, "letter": `\p{L}`, "ideographic": `\p{Ideographic}`, "word": word,
	"lowercase": lowercase, "uppercase": uppercase, "titlecase": `\p{Lt}`,
	"whitespace": `\p{White_Space}`, "punctuation": `\p{P}`, "hexdigit": hexDigit,
	"control": `\p{Cc}`, "joincontrol": `\p{Join_Control}`,
	"assigned": `\P{Cn}`, "noncharactercodepoint": `\p{Noncharacter_Code_Point}`,
	"emoji": `\p{Emoji}`, "emojipresentation": `\p{Emoji_Presentation}`, "emojicomponent": `\p{Emoji_Component}`,
	"emojimodifier": `\p{Emoji_Modifier}`, "emojimodifierbase": `\p{Emoji_Modifier_Base}`,
	"extendedpictographic": `\p{Extended_Pictographic}`,
}

// blocks has the common Unicode blocks. Go has no table of blocks. The keys are normalized.
var blocks = map[string]string{
	"basiclatin": `\x00-\x7f`, "latin1supplement": `\x80-\xff`,
	"latinextendeda": `\u0100-\u017f`, "latinextendedb": `\u0180-\u024f`, "latinextendedadditional": `\u1e00-\u1eff`,
	"combiningdiacriticalmarks": `\u0300-\u036f`, "generalpunctuation": `\u2000-\u206f`, "currencysymbols": `\u20a0-\u20cf`,
	"greek": `\u0370-\u03ff`, "greekandcoptic": `\u0370-\u03ff`, "greekextended": `\u1f00-\u1fff`,
	"cyrillic": `\u0400-\u04ff`, "armenian": `\u0530-\u058f`, "georgian": `\u10a0-\u10ff`,
	"hebrew": `\u0590-\u05ff`, "arabic": `\u0600-\u06ff`,
	"devanagari": `\u0900-\u097f`, "bengali": `\u0980-\u09ff`, "tamil": `\u0b80-\u0bff`, "thai": `\u0e00-\u0e7f`,
	"hiragana": `\u3040-\u309f`, "katakana": `\u30a0-\u30ff`, "hangulsyllables": `\uac00-\ud7af`,
	"cjkunifiedideographs": `\u4e00-\u9fff`, "cjksymbolsandpunctuation": `\u3000-\u303f`,
	"halfwidthandfullwidthforms": `\uff00-\uffef`,
}

// propertySet returns the set for \p{name}, or "" if the name is unknown. unicodeClasses is the flag U.
func propertySet(name string, unicodeClasses bool) string {
	if key, value, ok := strings.Cut(name, "="); ok {
		return keyedSet(key, value)
	}
	if block, ok := strings.CutPrefix(name, "In"); ok {
		return blocks[normalize(block)]
	}
	if short, ok := strings.CutPrefix(name, "Is"); ok {
		return cmp.Or(binaryProperties[normalize(short)], posixSets[normalize(short)], categorySet(short), scriptSet(short))
	}
	if unicodeClasses {
		return cmp.Or(posixSets[normalize(name)], categorySet(name))
	}
	return categorySet(name)
}

// keyedSet returns the set for \p{key=value}, or "".
func keyedSet(key, value string) string {
	switch strings.ToLower(key) {
	case "sc", "script":
		return scriptSet(value)
	case "blk", "block":
		return blocks[normalize(value)]
	case "gc", "general_category":
		return categorySet(value)
	}
	return ""
}

// categorySet returns the set of a general category or of a key of namedSets, or "".
func categorySet(name string) string {
	if unicode.Categories[name] != nil {
		return `\p{` + name + `}`
	}
	return namedSets[name]
}

// scriptSet returns the set of the script with the given full name, or "".
func scriptSet(name string) string {
	for script := range unicode.Scripts {
		if strings.EqualFold(script, name) {
			return `\p{` + script + `}`
		}
	}
	return ""
}

// normalize converts a name to lower case and removes its separators. Java accepts several spellings of a name,
// such as Latin-1 Supplement and LATIN_1_SUPPLEMENT.
func normalize(name string) string { return without(strings.ToLower(name), " _-") }

// without returns s without the given characters.
func without(s, characters string) string {
	return strings.Map(func(c rune) rune {
		if strings.ContainsRune(characters, c) {
			return -1
		}
		return c
	}, s)
}

// letterSets has the sets for \d, \s, \w, \h and \v.
var letterSets = map[rune]string{
	'd': `0-9`, 's': `\x20\t-\r`, 'w': `a-zA-Z0-9_`,
	'h': `\x20\t\xa0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000`,
	'v': `\n-\r\x85\u2028\u2029`,
}

// unicodeLetterSets has the sets that replace those of letterSets with the flag U.
var unicodeLetterSets = map[rune]string{'d': `\p{Nd}`, 's': `\p{White_Space}`, 'w': word}

// letterSet returns the set for a backslash and the given letter in lower case, or "".
func letterSet(letter rune, unicodeClasses bool) string {
	if unicodeClasses {
		return cmp.Or(unicodeLetterSets[letter], letterSets[letter])
	}
	return letterSets[letter]
}
