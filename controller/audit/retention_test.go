package audit

import (
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"
)

func TestRetentionKeepsUnsentEntries(t *testing.T) {
	a, err := Open(Options{Path: filepath.Join(t.TempDir(), "audit.log"), MaxBytes: 1, Topic: "audit", Now: time.Now, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	for range 4 {
		if err := a.append(Entry{Event: Changed}, false); err != nil {
			t.Fatal(err)
		}
	}
	a.sender.reached.Store(2)
	a.deleteBefore(time.Now().Add(time.Hour).UnixMilli(), a.rotatedFiles())
	if left := a.rotatedFiles(); len(left) != 1 || left[0].last != 3 {
		t.Errorf("%v remain, want the file with entry 3", left)
	}
}
