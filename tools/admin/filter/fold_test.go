package filter

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

func TestContainsFoldAgreesWithLowering(t *testing.T) {
	characters := rapid.SampledFrom([]byte("aAaAbB@`[{\x01!"))
	rapid.Check(t, func(t *rapid.T) {
		data, text := rapid.SliceOfN(characters, 0, 60).Draw(t, "data"), bytes.ToLower(rapid.SliceOfN(characters, 1, 5).Draw(t, "text"))
		if got := containsFold(data, text); got != bytes.Contains(bytes.ToLower(data), text) {
			t.Fatalf("%q in %q: %v", text, data, got)
		}
	})
}
