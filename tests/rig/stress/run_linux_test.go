// Package stress tests the script of `make stress`.
package stress

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// sample counts its rounds in a file. TestSometimes fails in round 2, and the process exits in round 3.
// Each round also appends the process ids of the script's other children to the file "busy".
const sample = `//go:build tagged

package sample

import ("flag"; "fmt"; "os"; "strings"; "testing")

func add(name, text string) int {
	old, _ := os.ReadFile(name)
	os.WriteFile(name, append(old, text...), 0o600)
	return len(old) + len(text)
}

func TestSkipped(t *testing.T) { t.Error("-skip is lost") }

func TestSometimes(t *testing.T) {
	if !testing.Short() || flag.Lookup("test.parallel").Value.String() != "7" { t.Error("flags are lost") }
	all, _ := os.ReadDir("/proc")
	for _, p := range all {
		status, _ := os.ReadFile("/proc/" + p.Name() + "/status")
		isSibling := strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", os.Getppid()))
		if isSibling && p.Type().IsDir() && p.Name() != fmt.Sprint(os.Getpid()) { add("busy", p.Name()+" ") }
	}
	add("busy", "\n")
	switch add("rounds", "x") {
	case 2:
		t.Error("the second round")
	case 3:
		os.Exit(9)
	}
}
`

func TestStressCountsFailuresAndKeepsTheirOutput(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is missing")
	}
	script, err := filepath.Abs("run")
	_, missing := os.Stat(script) // Go's cache of results then notices a changed script
	dir := t.TempDir()
	write := func(name, text string) error { return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600) }
	err = errors.Join(err, missing, write("go.mod", "module sample\n"), write("doc.go", "package sample\n"), write("sample_test.go", sample))
	if err != nil {
		t.Fatal(err)
	}
	run := func(rounds, only string, wantStatus int, want string) {
		t.Helper()
		cmd := exec.Command(script, rounds, "sample", "-vet=off", "-run", only, "-short", "-skip", "^TestSkipped$",
			"-p", "2", "-parallel", "7", "-tags", "tagged")
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != wantStatus || !regexp.MustCompile(want).Match(out) {
			t.Fatalf("%s rounds of %s: %v, want status %d and %s:\n%s", rounds, only, err, wantStatus, want, out)
		}
	}
	run("4", "Test", 1, `sample: 2 of 4 rounds failed\n +1 (\(exit-status-9\)\n +1 TestSometimes|TestSometimes\n +1 \(exit-status-9\))\n$`)
	busy, err := os.ReadFile(filepath.Join(dir, "busy"))
	if !regexp.MustCompile(`^(\n\d+ \d+ \n){2}$`).Match(busy) {
		t.Errorf("want two busy processes in every second round, got %q, %v", busy, err)
	}
	run("1", "Test", 0, `^sample: 0 of 1 rounds failed\n$`)
	run("1", "TestMistyped", 2, `no test .* matches`)
	run("0", "Test", 2, `positive number`)

	kept, _ := filepath.Glob(filepath.Join(dir, ".cache/stress/*/*"))
	if len(kept) != 2 {
		t.Fatalf("want only the output of the two failed rounds, got %v", kept)
	}
	if text, err := os.ReadFile(kept[0]); !strings.Contains(string(text), "the second round") {
		t.Errorf("want the message of the failure in %s, got %q, %v", kept[0], text, err)
	}
}
