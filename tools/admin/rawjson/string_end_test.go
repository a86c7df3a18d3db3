package rawjson

import (
	"encoding/json"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestAStringEndsAtItsLastQuote(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		quoted, _ := json.Marshal(strings.Join(rapid.SliceOf(rapid.SampledFrom([]string{`"`, `\`, "a", "abcde"})).Draw(t, "pieces"), ""))
		if token, _ := NextToken(append(quoted, `,"b"`...)); string(token) != string(quoted) {
			t.Fatalf("%s gives %s", quoted, token)
		}
	})
}
