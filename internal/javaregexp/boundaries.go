package javaregexp

import "strings"

// flags has the letters of the flags that are set, such as "is".
type flags string

func (f flags) has(letter string) bool { return strings.Contains(string(f), letter) }

// lineTerminators returns the set of the characters that end a line.
func (f flags) lineTerminators() string {
	if f.has("d") {
		return `\n`
	}
	return `\n\r\x85\u2028\u2029`
}

// outsideTerminator returns an assertion that fails between \r and \n, if these two form one line terminator.
func (f flags) outsideTerminator() string {
	if f.has("d") {
		return ""
	}
	return `(?!(?<=\r)\n)`
}

// dot returns the translation of a dot.
func (f flags) dot() string {
	if f.has("s") {
		return `[\s\S]`
	}
	return "[^" + f.lineTerminators() + "]"
}

// caret returns the translation of ^.
func (f flags) caret() string {
	if !f.has("m") {
		return `\A`
	}
	return `(?:(?<![^` + f.lineTerminators() + `])(?!\z)` + f.outsideTerminator() + `)`
}

// dollar returns the translation of $.
func (f flags) dollar() string {
	if !f.has("m") {
		return f.endOfLastLine()
	}
	return `(?:(?![^` + f.lineTerminators() + `])` + f.outsideTerminator() + `)`
}

// endOfLastLine returns the translation of \Z, which also matches before a line terminator at the end of the text.
func (f flags) endOfLastLine() string {
	if f.has("d") {
		return `(?=\n?\z)`
	}
	return `(?:(?=(?:\r\n|[` + f.lineTerminators() + `])?\z)` + f.outsideTerminator() + `)`
}

// wordBoundary is \b with the flag U.
const wordBoundary = `(?:(?<=[` + word + `])(?![` + word + `])|(?<![` + word + `])(?=[` + word + `]))`

// grapheme is \X: an extended grapheme cluster, as defined by table 1b of Unicode Standard Annex 29. With the option
// RE2, regexp2 lacks \X.
const (
	grapheme = `(?>\r\n|[` + graphemeControl + `]|\p{GCB=Prepend}*(?:` + graphemeCore + `)[\p{GCB=Extend}\p{GCB=ZWJ}\p{GCB=SpacingMark}]*)`

	graphemeControl = `\r\n\p{GCB=Control}`
	graphemeCore    = hangulSyllable + `|\p{GCB=RI}{2}|` + emojiSequence + `|` + indicConjunct + `|[^` + graphemeControl + `]`
	hangulSyllable  = `\p{GCB=L}*(?:\p{GCB=V}+|\p{GCB=LV}\p{GCB=V}*|\p{GCB=LVT})\p{GCB=T}*|\p{GCB=L}+|\p{GCB=T}+`
	emojiSequence   = `\p{ExtPict}(?:\p{GCB=Extend}*\p{GCB=ZWJ}\p{ExtPict})*`
	indicConjunct   = `\p{InCB=Consonant}(?:\p{InCB=Extend}*\p{InCB=Linker}[\p{InCB=Extend}\p{InCB=Linker}]*\p{InCB=Consonant})+`
)
