package login

import (
	"slices"
	"testing"
)

func TestClaimPath(t *testing.T) {
	for text, want := range map[string][]string{
		"": nil, "a.b": {"a.b"}, "['a.b']": {"a.b"}, " [a] . ['b.c']": {"a", "b.c"},
	} {
		if got := claimPath(text); !slices.Equal(got, want) {
			t.Errorf("%q: %q", text, got)
		}
	}
}
