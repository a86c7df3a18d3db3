package audit

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
)

func addChanges(t *testing.T, a *Log, n int) {
	t.Helper()
	for range n {
		if err := a.Change(&authz.Client{}, &frame.Header{Key: apikey.CreateTopics}, nil, nil); err != nil {
			t.Fatal(err)
		}
	}
}

// wantChain verifies the files whose names match a pattern, and returns their number.
func wantChain(t *testing.T, pattern string, first, last int64) int {
	t.Helper()
	names, _ := filepath.Glob(pattern)
	if s, err := VerifyFiles(names, func(string, string) {}); err != nil || s.Before.Sequence+1 != first || s.End.Sequence != last {
		t.Errorf("%q: %+v, %v; want the entries %d to %d", names, s, err, first, last)
	}
	return len(names)
}

func copyFile(from, to string) error {
	text, err := os.ReadFile(from)
	return errors.Join(err, os.WriteFile(to, text, 0o600))
}

// Each mode of logrotate is followed by an entry, by SIGHUP, or by a start after kill -9.
//
// Before each line, the node checks that the file still has its name and size.
func TestAuditLogIsRotatedByAnotherProgram(t *testing.T) {
	for mode, rotate := range map[string]func(string) error{
		"create":       func(p string) error { return errors.Join(os.Rename(p, p+".1"), os.WriteFile(p, nil, 0o600)) },
		"nocreate":     func(p string) error { return os.Rename(p, p+".1") },
		"copytruncate": func(p string) error { return errors.Join(copyFile(p, p+".1"), os.Truncate(p, 0)) },
		"echo":         func(p string) error { return errors.Join(copyFile(p, p+".1"), os.WriteFile(p, []byte("\n"), 0o600)) },
		"renamecopy":   func(p string) error { return errors.Join(copyFile(p, p+".1"), os.Remove(p)) },
	} {
		for _, then := range []string{"entry", "SIGHUP", "start"} {
			t.Run(mode+" "+then, func(t *testing.T) {
				t.Parallel()
				path := filepath.Join(t.TempDir(), "audit.log")
				a := auditLogAt(t, path, "refuse")
				addChanges(t, a, 3)
				if err := rotate(path); err != nil {
					t.Fatal(err)
				}
				if then == "start" {
					a = auditLogAt(t, path, "refuse")
				}
				addChanges(t, a, 1)
				if then == "SIGHUP" {
					a.Rotate()
				}
				addChanges(t, a, 1)
				wantChain(t, path, 4, 5)
				wantChain(t, path+"*", 1, 5)
			})
		}
	}
}

// logrotate's mode "copy" leaves the file as it is, so each copy has the entries of the one before it.
func TestVerifyOverlappingCopies(t *testing.T) {
	t.Parallel()
	a := auditLogAt(t, filepath.Join(t.TempDir(), "audit.log"), "refuse")
	for _, suffix := range []string{".3", ".1", ".2"} {
		addChanges(t, a, 2)
		if err := copyFile(a.path, a.path+suffix); err != nil {
			t.Fatal(err)
		}
	}
	a.Rotate()
	addChanges(t, a, 1)
	wantChain(t, a.path+"*", 1, 7)

	other := auditLogAt(t, filepath.Join(t.TempDir(), "audit.log"), "refuse")
	other.Login(conn.LoginResult{})
	addChanges(t, other, 2)
	for _, own := range []string{a.path + ".3", a.path + ".1"} {
		for _, names := range [][]string{{own, other.path}, {other.path, own}} {
			if _, err := VerifyFiles(names, func(string, string) {}); !errors.Is(err, ErrBroken) {
				t.Errorf("%q have different entries: %v", names, err)
			}
		}
	}
}

// The files in which the node notes what its topic has are no part of the log, and logrotate may empty them.
func TestFilesBesideTheAuditLog(t *testing.T) {
	t.Parallel()
	a := auditLogAt(t, filepath.Join(t.TempDir(), "audit.log"), "refuse")
	addChanges(t, a, 2)
	if err := os.WriteFile(a.path+sentSuffix, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if sent, err := a.readSent(a.chain); err != nil || sent.Sequence != 0 {
		t.Errorf("sent: %+v, %v", sent, err)
	}
	if _, err := VerifyFiles([]string{a.path, a.path + sentSuffix, a.path + sentSuffix + ".tmp"}, func(string, string) {}); err != nil {
		t.Error(err)
	}
}

func TestAuditLogWithoutItsDirectory(t *testing.T) {
	dir := t.TempDir()
	a := auditLogAt(t, filepath.Join(dir, "audit.log"), "refuse")
	addChanges(t, a, 1)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if a.Change(&authz.Client{}, &frame.Header{}, nil, nil) == nil {
		t.Error("an entry was written to a deleted file")
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	addChanges(t, a, 1)
	wantChain(t, a.path, 2, 2)
}

func TestAuditLogCutInALine(t *testing.T) {
	a := auditLogAt(t, filepath.Join(t.TempDir(), "audit.log"), "refuse")
	addChanges(t, a, 3)
	if err := os.Truncate(a.path, a.size-10); err != nil {
		t.Fatal(err)
	}
	addChanges(t, a, 1)
	wantChain(t, a.path+".*", 1, 2)
	wantChain(t, a.path, 4, 4)
	names, _ := filepath.Glob(a.path + "*")
	if _, err := VerifyFiles(names, func(string, string) {}); !errors.Is(err, ErrBroken) {
		t.Errorf("the missing entry is not found: %v", err)
	}
}

// A start reads only the last two lines. So it accepts a change before them, and the zeros that
// copytruncate has caused in the files of older versions.
func TestStartVerifiesOnlyTheEnd(t *testing.T) {
	a := auditLogAt(t, filepath.Join(t.TempDir(), "audit.log"), "refuse")
	addChanges(t, a, 4)
	text, err := os.ReadFile(a.path)
	if err != nil {
		t.Fatal(err)
	}
	lines, zeros := strings.SplitAfter(string(text), "\n"), strings.Repeat("\x00", 40_000)
	for name, c := range map[string]struct {
		text  string
		opens bool
	}{
		"a changed line":           {lines[0] + "garbage\n" + lines[2] + lines[3], true},
		"zeros before a line":      {zeros + lines[3], true},
		"zeros before two lines":   {zeros + lines[2] + lines[3], true},
		"zeros after the last":     {lines[3] + "{" + zeros, true},
		"a removed line at an end": {lines[0] + lines[1] + lines[3], false},
		"another kind of file":     {"text\n", false},
	} {
		f := logFile{path: filepath.Join(t.TempDir(), "audit.log"), log: a.log}
		if err := os.WriteFile(f.path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := f.open(); (err == nil) != c.opens || c.opens && (f.chain != a.chain || f.closeFiles() != nil) {
			t.Errorf("%s: %v, %+v", name, err, f.chain)
		}
		if after, _ := os.ReadFile(f.path); c.opens && !bytes.HasSuffix(after, []byte(lines[3])) {
			t.Errorf("%s: the file does not end with its last entry", name)
		}
	}
}

func TestLoginsDoNotWaitForAHangingAuditLog(t *testing.T) {
	t.Parallel()
	a := auditLogAt(t, filepath.Join(t.TempDir(), "audit.log"), "refuse")
	a.mu.Lock() // as a write that does not return
	for range maxWaitingEntries + 5 {
		a.Login(conn.LoginResult{})
	}
	a.mu.Unlock()
	for a.waiting.Load() > 0 {
		time.Sleep(time.Millisecond)
	}
	if wantChain(t, a.path, 1, maxWaitingEntries); a.missing.Load() != 5 {
		t.Errorf("%d entries are missing", a.missing.Load())
	}
}
