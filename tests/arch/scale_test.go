package arch

import (
	"go/ast"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// `make scale-tests` links one package at a time, so it names only those that have such tests.
func TestMakeRunsAllScaleTests(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	lists := regexp.MustCompile(`(?m)^(SCALED|BUBBLED) .*`).FindAllString(string(makefile), -1)
	packages := strings.Fields(strings.Join(lists, " "))
	for _, s := range load(t) {
		for _, d := range s.file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if ok && strings.HasPrefix(f.Name.Name, "TestScale") && !slices.Contains(packages, "./"+s.pkg) {
				t.Errorf("%s never runs: add ./%s to SCALED in the Makefile", f.Name.Name, s.pkg)
			}
		}
	}
}
