package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAuditVerifyReportsIgnoredBytes(t *testing.T) {
	t.Parallel()
	const entry = `{"seq":1,"previous":""}` + "\n"
	file := filepath.Join(t.TempDir(), "audit.log")
	for text, want := range map[string]string{
		entry:                                "",
		entry + "forged":                     "the last 6 bytes, which have no line end\n",
		strings.Repeat("\x00", 5000) + entry: "the first 5000 bytes, which are zeros\n",
		"no log":                             "the last 6 bytes, which have no line end\n",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		cmd, out := newRootCommand(), &strings.Builder{}
		cmd.SetArgs([]string{"audit", "verify", file})
		cmd.SetOut(out)
		err := cmd.Execute()
		if _, got, _ := strings.Cut(out.String(), "Not verified: "+file+": "); got != want || (err == nil) != strings.Contains(text, entry) {
			t.Errorf("%.40q: %v\n%s", text, err, out)
		}
	}
}
