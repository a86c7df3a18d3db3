package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func realParts(t *testing.T) []part {
	t.Helper()
	all, err := parse(read(t, ".ci/suites"))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestSuitesNameTargetsAndPathsThatExist(t *testing.T) {
	makefile := read(t, "Makefile")
	for _, p := range realParts(t) {
		if !strings.Contains(makefile, "\n"+p.target+":") {
			t.Errorf("%s runs %s, which is no target of the Makefile", p.name, p.target)
		}
		for _, prefix := range slices.Concat(p.covers, p.requiredBy) {
			if files, _ := filepath.Glob("../../" + prefix + "*"); len(files) == 0 {
				t.Errorf("%s names the path %s, which does not exist", p.name, prefix)
			}
		}
	}
}

// The largest change requires the most parts, and so leaves the least time for the others.
func TestEveryPartGetsItsTurnWithinTheBudget(t *testing.T) {
	all := realParts(t)
	runs := map[string]int{}
	for commit := range 500 {
		parts := choose(all, change{commit: fmt.Sprint(commit), everything: true})
		minutes := 0
		for _, p := range parts {
			runs[p.name]++
			minutes += p.minutes
		}
		if parts[0].target != "test" || minutes > budgetMinutes+overrunMinutes {
			t.Fatalf("a run begins with %s and takes %d minutes, want test and about %d", parts[0].target, minutes, budgetMinutes)
		}
	}
	for _, p := range all {
		if runs[p.name] == 0 {
			t.Errorf("%s never fits into a run: divide it", p.name)
		}
	}
}

func TestChangedCoreAlwaysRunsItsSimulation(t *testing.T) {
	for file, want := range map[string]string{
		"controller/raft/core.go": "quorum", "controller/raftio/node.go": "quorum", "broker/replica/append.go": "replication",
		"storage/partlog/log.go": "log", "groupcoord/txn/service.go": "coordinators", "sharegroup/turns.go": "coordinators",
	} {
		all := realParts(t)
		for commit := range 20 {
			parts := choose(all, change{commit: fmt.Sprint(commit), lines: map[string]int{file: 1, "tools/a.go": 5000}})
			if !slices.ContainsFunc(parts, func(p part) bool { return p.name == "simulations/"+want }) {
				t.Fatalf("a change of %s does not run the simulation %s", file, want)
			}
		}
	}
}

func TestPartsAreDrawnByTheChangedShareOfTheirSubject(t *testing.T) {
	all, err := parse("suite a a/\np 1 a\nsuite b b/\np 1 b\nsuite c c/\np 1 c")
	if err != nil {
		t.Fatal(err)
	}
	// Three times the lines in a third of the files are nine times the share.
	c := change{lines: map[string]int{"a/1": 30, "b/1": 10}, allFiles: []string{"a/1", "b/1", "b/2", "b/3", "c/1"}}
	first := map[string]int{}
	for commit := range 1000 {
		c.commit = fmt.Sprint(commit)
		first[choose(all, c)[0].suite]++
	}
	if first["b"] < 70 || first["b"] > 130 || first["c"] > 0 {
		t.Errorf("the suites came first %v times, want about 900, 100 and 0", first)
	}
}

func TestEveryCaseBelongsToOnePart(t *testing.T) {
	all := realParts(t)
	for _, owner := range all {
		for _, prefix := range owner.cases {
			var got []string
			for _, p := range all {
				if p.target == owner.target && selects(p.makeArguments(all), prefix+"new") {
					got = append(got, p.name)
				}
			}
			if !slices.Equal(got, []string{owner.name}) {
				t.Errorf("the case %snew runs in %v, want only %s", prefix, got, owner.name)
			}
		}
	}
}

func selects(makeArguments []string, name string) bool {
	for _, argument := range makeArguments {
		variable, pattern, _ := strings.Cut(argument, "=")
		matches := regexp.MustCompile(pattern).MatchString(name)
		if (variable == "ONLY" && !matches) || (variable == "SKIP" && matches) {
			return false
		}
	}
	return true
}

func TestMistypedLinesAreRefused(t *testing.T) {
	for _, text := range []string{"a 1 test", "suite", "suite s\na test", "suite s\na one test", "suite s\nrequired x/"} {
		if _, err := parse(text); err == nil {
			t.Errorf("%q was accepted, want an error", text)
		}
	}
}

// .ci/run works in a repository of its own, with a make that only prints its target.
func TestTheRunFollowsFromTheCommit(t *testing.T) {
	for _, tool := range []string{"git", "bash", "timeout"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool, "is missing")
		}
	}
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, ".ci"), os.DirFS("../../.ci")); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-o", filepath.Join(dir, "bin/ci"), ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const functions = `commit() { git add -A; git -c user.name=test -c user.email=test@localhost commit --allow-empty -qm change; }
		program() { printf '#!/bin/sh\n%s\n' "$2" >$1; chmod +x $1; }
		`
	// Beside the test, the budget has room for only one part.
	setUp := fmt.Sprintf(`git init -q -b main; mkdir -p server web queue tests/lint; echo bin >.gitignore
		program bin/make 'echo "@$1"; [ "$1" != "$FAILS" ]'; program bin/go 'shift 2; ci "$@"'; program tests/lint/go true
		printf '%%s\n' 'suite always' 'test %d test' 'suite race' 'nodes 1 race' 'required server/' \
			'suite web web/' 'pages 1 browser' 'suite queues queue/' 'jobs 1 jobs' >.ci/suites; commit`, budgetMinutes-1)
	for _, c := range []struct{ script, want string }{
		{setUp, ""},
		{".ci/run", "@test@race"}, // without a history, everything has changed
		{"for i in $(seq 30); do commit; done; touch web/a; commit; commit; .ci/run", "@test@browser"},
		{"git update-ref refs/remotes/origin/main HEAD; SECONDS=5000 bash .ci/run", "@test@browser"},
		{"touch queue/a; BASE=HEAD .ci/run", "@test@jobs"},
		{"touch server/a; commit; .ci/run", "@test@race"},
		// A branch has neither the earlier nor the later changes of main.
		{"git update-ref -d refs/remotes/origin/main; git branch topic; touch server/b; commit", ""},
		{"git checkout -q topic; touch queue/b; commit; .ci/run; BASE=main .ci/run", "@test@jobs@test@jobs"},
		{".ci/run queues web/pages", "@jobs@browser"},
		{"! FAILS=test .ci/run", "@test"},
		{"! FAILS=race .ci/run all", "@test@race@browser@jobs"},
		{"! .ci/run mistyped", ""},
		{"! BASE=mistyped .ci/run", ""},
		// Without a base, a change of a core may be older than the compared commits.
		{"git checkout -q main; sed -i.old 's/suite race/suite simulations/' .ci/suites", ""},
		{"for i in $(seq 31); do commit; done; touch web/b; .ci/run; BASE=HEAD .ci/run", "@test@race@test@browser"},
	} {
		cmd := exec.Command("bash", "-ec", functions+c.script)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + dir + "/bin:" + os.Getenv("PATH"), "HOME=" + dir}
		out, err := cmd.CombinedOutput()
		got := strings.Join(regexp.MustCompile(`(?m)^@.*`).FindAllString(string(out), -1), "")
		if got != c.want || err != nil {
			t.Fatalf("%s: ran %q, want %q: %v\n%s", c.script, got, c.want, err, out)
		}
	}
}
