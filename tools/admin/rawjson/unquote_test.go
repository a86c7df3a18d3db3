package rawjson

import (
	"encoding/json"
	"testing"
)

func TestUnquoteAgreesWithUnmarshal(t *testing.T) {
	for _, token := range []string{`""`, `"a"`, `"\"a\\\n\u00f6\/"`, `"\ud83d\ude00"`, `"a\ud800b"`, `"\ud800\u0041"`, `"\ud800"`, "\"\\n\xffb\""} {
		var want string
		if err := json.Unmarshal([]byte(token), &want); err != nil {
			t.Fatal(err)
		}
		if got := Unquote([]byte(token)); string(got) != want {
			t.Errorf("%s became %q, want %q", token, got, want)
		}
	}
}
