package chaoscmd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestExamplesHaveTheSameLinesAsInProduce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "examples")
	for text, first := range map[string]string{"a\rb\r": "a", "a\r\nb": "a", "a\rb\nc\n": "a\rb"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		examples, err := new(flags).readExamples(path)
		if err != nil || len(examples) != 2 || string(examples[0].Value) != first {
			t.Errorf("%q: got %d examples and the error %v, want %q and one more", text, len(examples), err, first)
		}
	}
}
