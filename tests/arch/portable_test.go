package arch

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// slashNames lists the code that may import path, with the names that have slashes on every system.
var slashNames = map[string]string{
	"node/config/variables":            "paths in the container image",
	"internal/machine/cgroup.go":       "names of an fs.FS",
	"storage/objects":                  "keys of objects",
	"storage/vfs":                      "the file system in memory",
	"tools/admin/config/units.go":      "names of properties",
	"tools/admin/logdir/cordon.go":     "directories of a broker on another machine",
	"tools/cli/offline/init.go":        "the names of tools/setup",
	"tools/console/console.go":         "URLs",
	"tools/cli/offline/init_report.go": "the names of tools/setup",
	"tools/setup":                      "names below a cluster's directory, which Plan.path converts",
	"tools/transfer/archive":           "keys of objects",
}

// On Windows, path.Dir(`C:\data\orders-0`) is ".".
func TestFilesAreNamedWithFilepath(t *testing.T) {
	isPath := func(imp *ast.ImportSpec) bool { return imp.Path.Value == `"path"` }
	for _, s := range load(t) {
		mayImport := s.test || under(s.pkg, "tests") || slashNames[s.pkg] != "" || slashNames[s.path] != ""
		if !mayImport && slices.ContainsFunc(s.file.Imports, isPath) {
			t.Errorf("%s imports path, which does not know backslashes: use path/filepath for files", s.path)
		}
	}
}

func TestSocketErrorsAreRecognizedOnWindows(t *testing.T) {
	ofSockets := regexp.MustCompile(`^syscall\.E(ADDR|CONN|HOST|NET|NOBUFS|NOTCONN|PIPE)`)
	for _, s := range load(t) {
		if s.test || strings.HasSuffix(s.path, "_linux.go") || strings.HasSuffix(s.path, "_unix.go") {
			continue
		}
		for n := range ast.Preorder(s.file) {
			call, ok := n.(*ast.CallExpr)
			if ok && types.ExprString(call.Fun) == "errors.Is" && ofSockets.MatchString(types.ExprString(call.Args[1])) {
				t.Errorf("%s: Windows has another code for this error: use neterr.Is", fset.Position(call.Pos()))
			}
		}
	}
}
