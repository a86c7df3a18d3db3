// Command ci prints the parts of .ci/suites that .ci/run runs: one line per part, with the arguments of make.
//
//	go run ./tests/ci                   the parts for this commit
//	go run ./tests/ci race mixed/roll   the named suites and parts
//	go run ./tests/ci all               all parts
//
// A commit gets the suite "always", and the parts that its changed files require. Then it gets the parts of
// the suites that cover a changed file, and last the other parts, as long as their stated minutes fit the budget.
// The commit's id shuffles the parts within each of these ranks. So the parts take turns, and the same commit
// always gets the same parts, on any machine and at any time.
//
// The changed files are those of the last 30 commits and of the working tree. BASE names another commit to
// compare with. If the clone has no such history, all files count as changed.
package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
)

// defaultBase does not depend on branches, so a commit has the same changes before and after it is merged.
const defaultBase = "HEAD~30"

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "ci:", err)
		os.Exit(2)
	}
}

func run(out io.Writer, names []string) error {
	text, err := os.ReadFile(".ci/suites")
	if err != nil {
		return err
	}
	all, err := parse(string(text))
	if err != nil {
		return fmt.Errorf(".ci/suites: %w", err)
	}
	parts, err := selectParts(all, names)
	if err != nil {
		return err
	}
	for _, p := range parts {
		fmt.Fprintln(out, p.name, strings.Join(p.makeArguments(all), " "))
	}
	return nil
}

func selectParts(all []part, names []string) ([]part, error) {
	if len(names) > 0 {
		return named(all, names)
	}
	c, err := readChange(os.Getenv("BASE"))
	if err != nil {
		return nil, err
	}
	return choose(all, c), nil
}

// readChange asks git what has changed since base, which may be empty.
func readChange(base string) (change, error) {
	commit, _ := git("rev-parse", "HEAD") // an unpacked archive has no commit
	if base == "" {
		base = defaultBase
		if _, err := git("rev-parse", "--verify", base); err != nil {
			return change{commit: commit, everything: true}, nil
		}
	}
	changed, err := git("diff", "--name-only", "--no-renames", "-z", base, "--")
	if err != nil {
		return change{}, fmt.Errorf("git cannot compare with %s (%w): set BASE to a commit of this clone", base, err)
	}
	added, err := git("ls-files", "--others", "--exclude-standard", "-z")
	return change{commit: commit, files: strings.Split(changed+added, "\x00")}, err
}

func git(args ...string) (string, error) {
	out, err := exec.Command("git", args...).Output()
	return strings.TrimSpace(string(out)), err
}
