package arch

import (
	"go/ast"
	"go/types"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// goList returns the lines of `go list` in the root of the module.
func goList(t *testing.T, args ...string) []string {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Dir, cmd.Stderr = "../..", t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

func isCloudSDK(pkg string) bool {
	return slices.ContainsFunc([]string{"github.com/aws", "github.com/Azure", "cloud.google.com", "google.golang.org/api", "google.golang.org/grpc"},
		func(tree string) bool { return under(pkg, tree) })
}

func TestTheLibraryForTestsIsLight(t *testing.T) {
	const maxPackages = 595 // with the standard library
	packages := goList(t, "-deps", "-test", "./gregortest")
	if i := slices.IndexFunc(packages, isCloudSDK); i >= 0 {
		t.Errorf("gregortest imports %s: only storage/objects/cloud may, and gregortest must not reach that", packages[i])
	}
	if len(packages) > maxPackages {
		t.Errorf("gregortest imports %d packages, and each user compiles them: stay below %d", len(packages), maxPackages)
	}
}

// If a package has internal tests, and its external tests import a package above it, go test compiles all packages in
// between once more.
func TestTestsCompileNoOtherPackageAgain(t *testing.T) {
	accepted := []string{
		"groupcoord/assignor/assignortest for groupcoord/assignor",
		"groupcoord/runtime/runtimetest for groupcoord/runtime",
		"tools/cli for tools/admin/doctor", // the scenarios inspect the checks, and run the commands that they recommend
	}
	for _, line := range goList(t, "-test", "-deps", "-f", "{{.ImportPath}}", "./...") {
		pkg, binary, isCopy := strings.Cut(strings.ReplaceAll(line, module+"/", ""), " [")
		tested := strings.TrimSuffix(binary, ".test]")
		if isCopy && strings.TrimSuffix(pkg, "_test") != tested && !slices.Contains(accepted, pkg+" for "+tested) {
			t.Errorf("the tests of %s compile %s again: move the test that imports upwards to the upper package", tested, pkg)
		}
	}
}

// A package compiles all methods of each generic type that it reaches through fields and signatures, also through
// unexported ones. For B-trees and for the parts of a node, that takes seconds per importer.
func TestCostlyTypesStayInTheirPackages(t *testing.T) {
	graphs := map[string]typeGraph{}
	for _, s := range load(t) {
		if s.test {
			continue
		}
		if graphs[s.pkg] == nil {
			graphs[s.pkg] = typeGraph{}
		}
		graphs[s.pkg].add(s.file)
	}
	accepted := []string{"internal/sortedmap.Read", "internal/sortedmap.Write", "node.Node"}
	for pkg, graph := range graphs {
		isCostly := func(name string) bool {
			return strings.HasPrefix(name, "btree.") || name == "node.Node" || pkg == "node" && name == "Node"
		}
		for name := range graph {
			if !ast.IsExported(name) || slices.Contains(accepted, pkg+"."+name) {
				continue
			}
			if path := graph.pathTo(isCostly, name, map[string]bool{}); path != "" {
				t.Errorf("%s exposes %s: hide the type, as internal/sortedmap and node.Running do", pkg, path)
			}
		}
	}
}

// typeGraph maps the types and functions of one package to the types in their fields, methods and signatures.
type typeGraph map[string][]string

func (g typeGraph) add(file *ast.File) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			g[n.Name.Name] = append(g[n.Name.Name], typesIn(n.Type)...)
		case *ast.FuncDecl:
			owner := n.Name.Name
			if n.Recv != nil {
				owner = typesIn(n.Recv)[0]
			}
			g[owner] = append(g[owner], typesIn(n.Type)...)
		default:
			return true
		}
		return false
	})
}

func typesIn(root ast.Node) (names []string) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field:
			names = append(names, typesIn(n.Type)...)
		case *ast.SelectorExpr, *ast.Ident:
			names = append(names, types.ExprString(n.(ast.Expr)))
		default:
			return true
		}
		return false
	})
	return names
}

// pathTo returns the names that lead from one name to a target, or "".
func (g typeGraph) pathTo(isTarget func(string) bool, from string, visited map[string]bool) string {
	if isTarget(from) {
		return from
	}
	if visited[from] {
		return ""
	}
	visited[from] = true
	for _, next := range g[from] {
		if path := g.pathTo(isTarget, next, visited); path != "" {
			return from + " → " + path
		}
	}
	return ""
}
