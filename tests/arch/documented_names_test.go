package arch

import (
	"go/ast"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	codeSpan = regexp.MustCompile("(?s)```.*?```|`[^`\n]+`")
	// A path is recognized by its first element, which must be a folder of the repository's root.
	pathInCode = regexp.MustCompile("[ `\n](?:\\./)?(\\.?[a-z]+/[\\w./*-]*|\\w+\\.go\\b)")
	testInCode = regexp.MustCompile(`(-run '?\^?)?\b((?:Test|Fuzz|Benchmark)[A-Z]\w*)`)
)

// manualPages returns the text of each page of docs/internals, docs/reference and tests/bench, by its path from the root.
func manualPages(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, pattern := range []string{"CONTRIBUTING.md", "tests/bench/*.md", "docs/reference/*.md", "docs/internals/*.md", "docs/internals/*/*.md"} {
		names, err := filepath.Glob("../../" + pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no page matches %s: %v", pattern, err)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			pages[strings.TrimPrefix(filepath.ToSlash(name), "../../")] = string(text)
		}
	}
	return pages
}

// knownNames has the base names of all Go files, their top-level folders, and the functions of test files.
type knownNames struct {
	files, roots map[string]bool
	tests        []string
}

func namesOf(sources []source) knownNames {
	k := knownNames{files: map[string]bool{}, roots: map[string]bool{"docs": true, "deploy": true, ".ci": true}}
	for _, s := range sources {
		root, _, _ := strings.Cut(s.path, "/")
		k.files[path.Base(s.path)], k.roots[root] = true, true
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && s.test {
				k.tests = append(k.tests, f.Name.Name)
			}
		}
	}
	return k
}

// missing returns the files, folders and tests that the text names in backticks, and that do not exist.
func (k knownNames) missing(text string) (out []string) {
	for _, code := range codeSpan.FindAllString(text, -1) {
		for _, m := range pathInCode.FindAllStringSubmatch(code, -1) {
			name := strings.TrimRight(m[1], "./")
			root, _, isPath := strings.Cut(m[1], "/")
			found, _ := filepath.Glob("../../" + name)
			if isPath && k.roots[root] && len(found) == 0 || !isPath && !k.files[name] {
				out = append(out, name)
			}
		}
		for _, m := range testInCode.FindAllStringSubmatch(code, -1) {
			isPattern, name := m[1] != "", m[2]
			if !slices.ContainsFunc(k.tests, func(test string) bool { return test == name || isPattern && strings.HasPrefix(test, name) }) {
				out = append(out, name)
			}
		}
	}
	return out
}

func TestDocumentedNamesExist(t *testing.T) {
	known := namesOf(load(t))
	sample := "`tests/arch`, `tests/absent`, `tree_test.go`, `no_such_file.go`, `TestDocumented`, `other/x`\n```sh\ngo test ./tests/gone/... -run TestDocumented\n```"
	if got, want := known.missing(sample), []string{"tests/absent", "no_such_file.go", "TestDocumented", "tests/gone"}; !slices.Equal(got, want) {
		t.Fatalf("the check finds %q in its sample, want %q", got, want)
	}
	for page, text := range manualPages(t) {
		for _, name := range known.missing(text) {
			t.Errorf("%s names %s, which does not exist", page, name)
		}
	}
}
