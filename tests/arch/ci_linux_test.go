package arch

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestEveryShareCoversFilesThatExist(t *testing.T) {
	text, err := os.ReadFile("../../.ci/shares")
	if err != nil {
		t.Fatal(err)
	}
	hasPaths := map[string]bool{}
	for _, line := range regexp.MustCompile(`(?m)^\d+ .*`).FindAllString(string(text), -1) {
		words := strings.Fields(line)
		namesPaths := words[1] == "covers" || words[1] == "requires"
		hasPaths[words[0]] = hasPaths[words[0]] || namesPaths
		for _, prefix := range words[2:] {
			if files, _ := filepath.Glob("../../" + prefix + "*"); namesPaths && len(files) == 0 {
				t.Errorf("share %s covers %s, which does not exist", words[0], prefix)
			}
		}
	}
	for share, has := range hasPaths {
		if !has {
			t.Errorf("share %s needs a line with the paths that it covers", share)
		}
	}
}

// The scripts of .ci run in a repository of their own, with a make that only prints its target.
func TestCITakesTheSharesOfTheChangeFirst(t *testing.T) {
	for _, tool := range []string{"git", "bash"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool, "is missing")
		}
	}
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, ".ci"), os.DirFS("../../.ci")); err != nil {
		t.Fatal(err)
	}
	shell := func(script string) (string, error) {
		cmd := exec.Command("bash", "-ec", `commit() { git add -A; git -c user.name=test -c user.email=test@localhost commit -qm change; }; `+script)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + dir + "/bin:" + os.Getenv("PATH"), "HOME=" + dir}
		out, err := cmd.CombinedOutput()
		return strings.Join(regexp.MustCompile(`(?m)^@.*`).FindAllString(string(out), -1), ""), err
	}
	if _, err := shell(`git init -q; mkdir bin server wide narrow; touch server/a wide/a wide/b wide/c narrow/a readme
		printf '#!/bin/sh\n[ $1 = tools ] || echo "@$1"; [ "$1" != "$FAILS" ]' >bin/make; chmod +x bin/make
		printf '%s\n' 'every test' '1 requires server/' '1 race' '2 covers wide/' '2 wide' '3 covers narrow/' '3 narrow' >.ci/shares
		GIT_COMMITTER_DATE=2020-01-01T00:00:00 commit`); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ script, want string }{
		{"echo 1 >readme; commit; .ci/run", "@test@narrow@race@wide"},
		{"echo 2 >readme; commit; .ci/run", "@test@race@wide@narrow"},
		{"echo 1 >wide/a; commit; .ci/run", "@test@wide@narrow@race"},
		{"echo 1 >narrow/a; commit; .ci/run", "@test@narrow@wide@race"},
		{"echo 1 >server/a; commit; .ci/run", "@test@race@narrow@wide"},
		{"SECONDS=1400 bash .ci/run", "@test@race@narrow"},
		{"SHARE='2 3' .ci/run", "@test@wide@narrow"},
		{"! FAILS=race .ci/run", "@test@race"},
		{"! FAILS=race SHARE=all .ci/run", "@test@race@wide@narrow"},
		{"git update-ref refs/remotes/origin/main HEAD; echo 2 >wide/a; commit; .ci/run", "@test@wide@narrow@race"},
	} {
		if got, err := shell(c.script); got != c.want || err != nil {
			t.Errorf("%s: ran %s, want %s: %v", c.script, got, c.want, err)
		}
	}
}
