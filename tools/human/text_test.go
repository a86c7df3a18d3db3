package human

import "testing"

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		`zoë "a\b" �`:   `zoë "a\b" �`,
		"a\tb\nc":       `a\tb\nc`,
		"a\u202eb":      `a\u202eb`,
		"\x1b[2Jé\x7f":  `\x1b[2Jé\x7f`,
		"\u009b \x9b\r": `\u009b \x9b\r`,
	} {
		if got := Text(text); got != want {
			t.Errorf("Text(%q) = %s, want %s", text, got, want)
		}
	}
}
