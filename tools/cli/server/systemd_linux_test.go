package server

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

func TestSandboxHints(t *testing.T) {
	for dir, want := range map[string]string{"/home/k": "hides /home", "/data/k": "ReadWritePaths=/data/k"} {
		err := &fs.PathError{Op: "open", Path: dir + "/.lock", Err: syscall.EROFS}
		if got := withSandboxHint(err, []string{"/var/lib/gregor", dir}); !strings.Contains(got.Error(), want) {
			t.Errorf("%v, want %s", got, want)
		}
	}
	if got := withSandboxHint(syscall.EADDRINUSE, []string{"/home/k"}); got != syscall.EADDRINUSE {
		t.Error(got)
	}
}
