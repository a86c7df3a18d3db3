package audit

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/frame"
)

func auditLogAt(t *testing.T, path, failure string) *Log {
	t.Helper()
	a, err := Open(Options{Node: 1, Path: path, Refuse: failure == "refuse", Now: time.Now, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close() })
	return a
}

func TestAuditLogDoesNotKeepTheMemoryOfALongLine(t *testing.T) {
	a := auditLogAt(t, filepath.Join(t.TempDir(), "audit.log"), "refuse")
	for _, size := range []int{1, 2 * maxKeptLine, 1} {
		if err := a.append(Entry{Changes: []Change{{Old: strings.Repeat("x", size)}}}, false); err != nil {
			t.Fatal(err)
		}
		if kept := cap(a.line); kept == 0 || kept > maxKeptLine {
			t.Errorf("after a value of %d bytes, the buffer has %d bytes", size, kept)
		}
	}
}

// TestAuditLogCannotBeWritten: if the log cannot be written, gregor.audit.log.failure decides whether
// a change is still made. The hash chain continues after the failure.
func TestAuditLogCannotBeWritten(t *testing.T) {
	for failure, refused := range map[string]bool{"refuse": true, "count": false} {
		path := filepath.Join(t.TempDir(), "audit.log")
		a := auditLogAt(t, path, failure)
		change := func() error { return a.Change(&authz.Client{}, &frame.Header{Key: apikey.CreateTopics}, nil, nil) }
		if err := change(); err != nil {
			t.Fatal(err)
		}
		whole := a.file
		readOnly, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		a.file = readOnly
		if err := change(); (err != nil) != refused || a.missing.Load() != 1 {
			t.Errorf("%s: %v, %d missing", failure, err, a.missing.Load())
		}
		a.file = whole
		if err := change(); err != nil {
			t.Fatal(err)
		}
		log, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if end, _, err := Verify(bytes.NewReader(log)); end.Sequence != 2 || err != nil {
			t.Errorf("%s: %d entries, %v", failure, end.Sequence, err)
		}
	}
}

// TestLongEntry: a change whose line would be too long for "gregor audit verify" is refused, or recorded
// without its details.
func TestLongEntry(t *testing.T) {
	for failure, refused := range map[string]bool{"refuse": true, "count": false} {
		path := filepath.Join(t.TempDir(), "audit.log")
		a := auditLogAt(t, path, failure)
		long := []Change{{Record: "DeleteRecords", New: strings.Repeat("x", 33<<20)}}
		if err := a.Change(&authz.Client{}, &frame.Header{Key: apikey.DeleteRecords}, long, nil); (err != nil) != refused || a.missing.Load() != 1 {
			t.Errorf("%s: %v, %d missing", failure, err, a.missing.Load())
		}
		if log, err := os.ReadFile(path); err != nil || bytes.Contains(log, []byte("too long")) == refused || len(log) > 1000 {
			t.Errorf("%s: %v, %d bytes", failure, err, len(log))
		}
		old := []Change{{Record: "DeleteGroups", Old: strings.Repeat("x", 33<<20), New: "g"}}
		if err := a.Change(&authz.Client{}, &frame.Header{Key: apikey.DeleteGroups}, old, nil); err != nil {
			t.Errorf("%s: a long old value prevents a change: %v", failure, err)
		}
	}
}

// TestAuditLogAfterACrash: an incomplete last line is removed, and the hash chain continues.
func TestAuditLogAfterACrash(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	for n := range 3 {
		a := auditLogAt(t, path, "refuse")
		if err := a.Change(&authz.Client{}, &frame.Header{Key: apikey.CreateTopics}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := a.file.WriteString(`{"seq":9,"ti`); err != nil {
			t.Fatal(err)
		}
		if log, _ := os.ReadFile(path); bytes.Count(log, []byte("\n")) != n+1 {
			t.Fatalf("start %d: %s", n, log)
		}
	}
}
