package arch

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// processWide has the names that belong to the whole process, with the files outside of tools that may use each.
var processWide = map[string][]string{
	"os.Exit": nil, "signal.Notify": nil, "signal.NotifyContext": nil, "signal.Ignore": nil, "debug.SetMemoryLimit": nil,
	"os.Stdout": nil, "os.Stderr": {"gregortest/cluster.go"}, "os.Setenv": nil, "os.Getenv": nil, "os.Environ": nil, "os.Chdir": nil, "http.DefaultClient": nil,
	"os.LookupEnv": {"protocol/configs/environment.go", "node/config/node.go", "protocol/configs/properties/providers.go", "tests/rig/testseed/testseed.go"},
}

// A program may run many nodes, beside its own work. So only the program and its tools decide about the process.
func TestNodesLeaveTheProcessAlone(t *testing.T) {
	for _, s := range load(t) {
		if s.test || s.file.Name.Name == "main" || s.pkg == "." || under(s.pkg, "tools") || under(s.pkg, "tests") {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			use, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			if pkg, ok := use.X.(*ast.Ident); ok {
				name := pkg.Name + "." + use.Sel.Name
				if may, listed := processWide[name]; listed && !slices.Contains(may, s.path) {
					t.Errorf("%s: %s belongs to the process: take it as an option of the node", fset.Position(use.Pos()), name)
				}
			}
			return true
		})
	}
}

// Programs and the race detector reach only the wiring that is outside of cmd and tools.
func TestProgramHasNoPartOfTheServer(t *testing.T) {
	parts := []string{"broker", "broker/api", "broker/replica", "broker/coord", "broker/lifecycle", "broker/forward", "controller", "controller/active", "sharegroup"}
	for _, s := range load(t) {
		for _, imp := range s.file.Imports {
			dep := strings.TrimPrefix(strings.Trim(imp.Path.Value, `"`), module+"/")
			isProgram := under(s.pkg, "cmd") || under(s.pkg, "tools")
			if isProgram && !s.test && slices.Contains(parts, dep) {
				t.Errorf("%s imports %s: node connects the parts of the server", s.path, dep)
			}
		}
	}
}
