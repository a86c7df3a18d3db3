// Package mutant builds a test binary with known bugs in it, so that a simulation can prove that it
// finds these bugs. A mutant is an edit of the source text. Only this build uses the edited text (go
// build -overlay); the released code is not changed. One binary holds all mutants of a list, and an
// environment variable selects the active mutant.
package mutant

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Mutant is one bug.
type Mutant struct {
	Name  string
	Edits []Edit
}

// Edit replaces the text Old by the text New. Old must occur exactly once in File. In New, the word
// MUTANT stands for a condition that is true while this mutant is active.
type Edit struct {
	File     string // relative to the module's root
	Old, New string
}

// variable is the environment variable that contains the name of the active mutant.
const variable = "GREGOR_MUTANT"

// SkipUnlessAsked checks that the edits fit the source, and then skips the test unless GREGOR_TEST_MUTANTS is set.
func SkipUnlessAsked(t testing.TB, root string, all []Mutant) {
	t.Helper()
	if _, err := Sources(root, all); err != nil {
		t.Fatal(err)
	}
	if os.Getenv("GREGOR_TEST_MUTANTS") == "" {
		t.Skip("it compiles the server again: use make faults-cores")
	}
}

// Build compiles the tests of a package with all mutants. It writes the binary to the folder dir and
// returns its path. The parameter pkg and the files of the edits are relative to root, the folder of
// go.mod.
func Build(dir, root, pkg string, all []Mutant, tags ...string) (string, error) {
	root, err := filepath.Abs(root) // the overlay needs absolute paths
	if err != nil {
		return "", err
	}
	sources, err := Sources(root, all)
	if err != nil {
		return "", err
	}
	overlay, err := writeOverlay(dir, root, sources)
	if err != nil {
		return "", err
	}
	binary := filepath.Join(dir, "mutants.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-tags", strings.Join(tags, ","), "-overlay", overlay, "-o", binary, "./"+pkg)
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the mutants: %w\n%s", err, out)
	}
	return binary, nil
}

// Sources returns the edited text of each file that a mutant changes. It fails if an edit does not fit the source.
func Sources(root string, all []Mutant) (map[string]string, error) {
	sources := map[string]string{}
	for _, m := range all {
		for _, e := range m.Edits {
			if err := apply(sources, root, m.Name, e); err != nil {
				return nil, fmt.Errorf("mutant %q: %w", m.Name, err)
			}
		}
	}
	return sources, nil
}

// apply applies one edit to a file in the map `sources`. If the map does not contain the file yet,
// apply first reads the file from disk.
func apply(sources map[string]string, root, name string, e Edit) error {
	text, ok := sources[e.File]
	if !ok {
		b, err := os.ReadFile(filepath.Join(root, e.File))
		if err != nil {
			return err
		}
		text = string(b)
	}
	if n := strings.Count(text, e.Old); n != 1 {
		return fmt.Errorf("%s has the text to replace %d times, not once: %s", e.File, n, e.Old)
	}
	active := fmt.Sprintf("mutantActive(%q)", name)
	sources[e.File] = strings.Replace(text, e.Old, strings.ReplaceAll(e.New, "MUTANT", active), 1)
	return nil
}

var packageClause = regexp.MustCompile(`(?m)^package (\w+)$`)

// writeOverlay writes the edited files. For each of their packages, it adds a file with the function
// mutantActive. It returns the path of the JSON file for the option -overlay.
func writeOverlay(dir, root string, sources map[string]string) (string, error) {
	replace := map[string]string{}
	add := func(file, text string) error {
		edited := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		replace[filepath.Join(root, file)] = edited
		return os.WriteFile(edited, []byte(text), 0o600)
	}
	for file, text := range sources {
		helper := fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar activeMutant = os.Getenv(%q)\n\nfunc mutantActive(name string) bool { return activeMutant == name }\n",
			packageClause.FindStringSubmatch(text)[1], variable)
		if err := add(file, text); err != nil {
			return "", err
		}
		if err := add(filepath.Dir(file)+"/mutant_active.go", helper); err != nil {
			return "", err
		}
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, b, 0o600)
}

// Run runs the binary with one mutant active. It returns the binary's output, and whether a test failed.
func Run(binary, name string, args ...string) (out string, failed bool, err error) {
	cmd := exec.Command(binary, args...)
	cmd.Env = append(os.Environ(), variable+"="+name)
	b, err := cmd.CombinedOutput()
	if exit, ok := err.(*exec.ExitError); ok && exit.ExitCode() == 1 {
		return string(b), true, nil
	}
	return string(b), false, err
}
