package arch

import (
	"cmp"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// starters are the functions that start nodes inside a process, by the folder of their package.
var starters = map[string][]string{
	".": {"Start", "StartCluster"}, "gregortest": {"Start", "StartCluster"},
	"node": {"Start"}, "node/cluster": {"Start"}, "node/inprocess": {"Start"},
}

// mayStartNodes has the folders and files whose tests do not use the rig, besides those of the Go API. The list may only shrink.
var mayStartNodes = []string{
	"tests/rig",
	"tests/process/promises/stored_test.go",   // opens the folders of earlier releases
	"tools/console",                           // its tests use the inside of the package
	"tools/admin/doctor",                      // likewise
	"tests/faults/nodes",                      // a seed draws the network and the disks
	"tests/integration/tiered_sample_test.go", // starts from a complete server.properties
}

// startsOf returns the calls of starters in a file.
func startsOf(file *ast.File) (calls []*ast.SelectorExpr) {
	functions := map[string][]string{} // by the name of the import
	for _, imp := range file.Imports {
		full, _ := strconv.Unquote(imp.Path.Value)
		if folder, ours := strings.CutPrefix(full, module); ours {
			name := path.Base(full)
			if imp.Name != nil {
				name = imp.Name.Name
			}
			functions[name] = starters[cmp.Or(strings.TrimPrefix(folder, "/"), ".")]
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if pkg, ok := sel.X.(*ast.Ident); ok && slices.Contains(functions[pkg.Name], sel.Sel.Name) {
				calls = append(calls, sel)
			}
		}
		return true
	})
	return calls
}

func TestOnlyTheRigStartsNodes(t *testing.T) {
	unused := slices.Clone(mayStartNodes)
	for _, s := range load(t) {
		if slices.Contains([]string{".", "gregortest", "tests/process/library"}, s.pkg) || !s.test && !under(s.pkg, "tests") {
			continue
		}
		covers := func(place string) bool { return under(s.path, place) }
		for _, call := range startsOf(s.file) {
			if unused = slices.DeleteFunc(unused, covers); !slices.ContainsFunc(mayStartNodes, covers) {
				t.Errorf("%s starts nodes by itself: call rig.Start, rig.StartNode or rig.StartBroker", fset.Position(call.Pos()))
			}
		}
	}
	for _, place := range unused {
		t.Errorf("%s starts no node: remove it from mayStartNodes", place)
	}
}

// outsideTheRig are calls with which a test of tests/integration would start or reach a node behind the back of the rig.
var outsideTheRig = regexp.MustCompile(`^(exec\.Command|os\.Executable|(net|tls)\.(Dial|Listen)|http\.Get|node\.(Run|New|Gregor|Build))`)

func TestClustersNeedNoProcessOrSocket(t *testing.T) {
	for _, s := range load(t) {
		if s.pkg != "tests/integration" {
			continue
		}
		for _, call := range callsIn(s.file, outsideTheRig) {
			t.Errorf("%s: use tests/rig and tests/rig/loopback, or move the test to tests/process", fset.Position(call))
		}
	}
}

// A function that takes a condition and sleeps is another copy of rig.Await.
func TestOnlyTheRigWaitsForConditions(t *testing.T) {
	condition, sleep := regexp.MustCompile(`^func\((context.Context)?\) \(?(bool|error)`), regexp.MustCompile(`^time\.(Sleep|After|Tick|NewTicker)$`)
	isCondition := func(f *ast.Field) bool { return condition.MatchString(types.ExprString(f.Type)) }
	for _, s := range load(t) {
		for _, d := range s.file.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if ok && (under(s.pkg, "tests/integration") || under(s.pkg, "tests/process")) && slices.ContainsFunc(fn.Type.Params.List, isCondition) && callsIn(fn, sleep) != nil {
				t.Errorf("%s: call rig.Await, rig.Until or rig.Within", fset.Position(fn.Pos()))
			}
		}
	}
}

func callsIn(root ast.Node, function *regexp.Regexp) (calls []token.Pos) {
	for n := range ast.Preorder(root) {
		if call, ok := n.(*ast.CallExpr); ok && function.MatchString(types.ExprString(call.Fun)) {
			calls = append(calls, call.Pos())
		}
	}
	return calls
}

func TestFewFoldersOfTests(t *testing.T) {
	if folders, err := os.ReadDir(".."); err != nil || len(folders) > 15 {
		t.Errorf("tests has %d folders (%v): keep at most 15, and put a new suite into the one of its kind", len(folders), err)
	}
}
