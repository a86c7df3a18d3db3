package scripts

import (
	"os"
	"path/filepath"
	"testing"
)

// An entry without a partition is an error. It does not mean partition 0.
func TestPartitionsFile(t *testing.T) {
	for text, ok := range map[string]bool{`{"partitions":[{"topic":"t","partition":1}]}`: true, `{"partitions":[]}`: true,
		`{"partitions":[{"topic":"t"}]}`: false, `{}`: false} {
		file := filepath.Join(t.TempDir(), "f.json")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readPartitions(file, false); (err == nil) != ok {
			t.Errorf("%s: %v", text, err)
		}
	}
}
