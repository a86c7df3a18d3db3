package main

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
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
		if !regexp.MustCompile(`(?m)^([a-z-]+ )*` + p.target + `( [a-z-]+)*:`).MatchString(makefile) {
			t.Errorf("%s runs %s, which is no target of the Makefile", p.name, p.target)
		}
		for _, prefix := range p.requiredBy {
			if files, _ := filepath.Glob("../../" + prefix + "*"); len(files) == 0 {
				t.Errorf("%s names the path %s, which does not exist", p.name, prefix)
			}
		}
	}
}

// go test passes if its pattern matches no test.
func TestPrefixesOfGoTestsExist(t *testing.T) {
	var tests string
	for _, pattern := range []string{"../../*/*_test.go", "../../*/*/*_test.go", "../../*/*/*/*_test.go"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			if text := read(t, strings.TrimPrefix(file, "../../")); strings.Contains(text, "func TestScale") {
				tests += text
			}
		}
	}
	for _, p := range realParts(t) {
		for _, prefix := range p.cases {
			if p.target == "scale-tests" && !strings.Contains(tests, "func "+prefix) {
				t.Errorf("%s selects %s, which is no prefix of a test", p.name, prefix)
			}
		}
	}
}

func TestEveryDeploymentTestHasAPart(t *testing.T) {
	var want []string
	for _, m := range regexp.MustCompile(`(?m)^test_(\w+)\(\)`).FindAllStringSubmatch(read(t, "tests/deploy/kubernetes/cases.sh"), -1) {
		want = append(want, "CASES="+m[1])
	}
	scripts, _ := filepath.Glob("../deploy/*.sh")
	for _, script := range scripts {
		name := filepath.Base(script)
		if name != "lint.sh" && strings.HasPrefix(read(t, "tests/deploy/"+name), "#!") {
			want = append(want, "ONLY="+strings.TrimSuffix(name, ".sh"))
		}
	}
	all := realParts(t)
	for _, variable := range want {
		if !slices.ContainsFunc(all, func(p part) bool { return p.target == "deploy-test" && slices.Contains(p.variables, variable) }) {
			t.Errorf("no part of .ci/suites runs deploy-test with %s", variable)
		}
	}
}

func TestChangedCoreAlwaysRunsItsSimulation(t *testing.T) {
	for file, want := range map[string]string{
		"controller/raft/core.go": "quorum", "controller/raftio/node.go": "quorum", "broker/replica/append.go": "replication",
		"storage/partlog/log.go": "log", "groupcoord/txn/service.go": "coordinators", "sharegroup/turns.go": "coordinators",
	} {
		parts := choose(realParts(t), change{files: []string{"tools/a.go", file}})
		if !slices.ContainsFunc(parts, func(p part) bool { return p.name == "simulations/"+want }) {
			t.Errorf("a change of %s does not run the simulation %s", file, want)
		}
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
	for _, text := range []string{"a test", "suite", "suite s\na", "suite s\nsuite t x/", "suite s\nrequired x/", "suite s\na x\na y"} {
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
	// Under nohup, the scripts would inherit an ignored SIGHUP, which bash cannot trap.
	_, stop := signal.NotifyContext(t.Context(), syscall.SIGHUP)
	defer stop()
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
	const setUp = `git init -q -b main; mkdir -p server web queue tests/lint; printf 'bin\n.cache\n' >.gitignore
		program bin/make 'echo "@$1$ONLY$MAKEFLAGS"; [ "$1" != "$STOPS" ] || { kill $SIGNAL $RUN; sleep 60; echo @survived; }; [ "$1" != "$FAILS" ]'
		program bin/go 'shift 2; ci "$@"'; program tests/lint/go true
		printf '%s\n' 'suite always' 'test test' 'suite race' 'nodes race' 'required server/' 'suite web' 'pages browser' \
			'required web/' 'required styles/' 'suite queues' 'jobs jobs' 'required queue/' 'slow slow' >.ci/suites; commit`
	for _, c := range []struct{ script, want string }{
		{setUp, ""},
		{".ci/run", "@test@race@browser@jobs"}, // without a history, everything has changed
		{"for i in $(seq 30); do commit; done; touch web/a; commit; commit; .ci/run", "@test@browser"},
		{"git update-ref refs/remotes/origin/main HEAD; bash .ci/run", "@test@browser"},
		{"touch queue/a; BASE=HEAD .ci/run", "@test@jobs"},
		{"touch server/a; commit; .ci/run", "@test@race@jobs"},
		// A branch has neither the earlier nor the later changes of main.
		{"git update-ref -d refs/remotes/origin/main; git branch topic; touch server/b; commit", ""},
		{"git checkout -q topic; touch queue/b; commit; .ci/run; BASE=main .ci/run", "@test@jobs@test@jobs"},
		{".ci/run queues web/pages", "@jobs@slow@browser"},
		{"! FAILS=test .ci/run", "@test"},
		{"! FAILS=race .ci/run all", "@test@race@browser@jobs@slow"},
		{".ci/run pending | sed s/^/@/; .ci/run all", "@race/nodes@race"},
		// After a complete run, the next one starts from the beginning. A signal also ends the running part.
		{"! STOPS=browser bash -c 'RUN=$$ exec .ci/run all'", "@test@race@browser"},
		{".ci/run queues/jobs; .ci/run all", "@jobs@browser@slow"},
		{"! SIGNAL=-HUP STOPS=race bash -c 'RUN=$$ exec .ci/run all'", "@test@race"},
		// A later failure counts, and the caller's flags do not reach a part.
		{"! FAILS=test .ci/run always && ONLY=x MAKEFLAGS=i .ci/run all", "@test@test@race@browser@jobs@slow"},
		{"! .ci/run mistyped", ""},
		{"! BASE=mistyped .ci/run", ""},
		// Without a base, a change of a core may be older than the compared commits.
		{"git checkout -q main; sed -i.old 's/suite race/suite simulations/' .ci/suites", ""},
		{"for i in $(seq 31); do commit; done; touch web/b; .ci/run; BASE=HEAD .ci/run", "@test@race@browser@test@browser"},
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
