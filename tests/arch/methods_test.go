package arch

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

const (
	maxMethods = 80
	// maxSpareMethods is how far the limit of a large type may be above its number of methods.
	maxSpareMethods = 10
	// nearLimit is the number of methods from which a type's functions and wrappers count too. A smaller type has no
	// reason to avoid methods, and may be the argument of many handlers.
	nearLimit = 60
)

// largeTypes has the limits of the types with more than maxMethods. Add no type, and raise no limit.
var largeTypes = map[string]int{
	"storage/partlog.Log":      200,
	"broker/replica.Partition": 120,
	"controller/raft.Core":     127,
	"broker/replica.Manager":   117,
	"controller/decide.Env":    105,
}

// The limit for files does not stop a type from growing, because its methods can be in many files.
func TestTypesStaySmall(t *testing.T) {
	methods := countMethods(load(t), nearLimit)
	for name, n := range methods {
		if limit := cmp.Or(largeTypes[name], maxMethods); n > limit {
			t.Errorf("%s has %d methods, more than %d: give one of its jobs its own type and state", name, n, limit)
		}
	}
	for name, limit := range largeTypes {
		if n := methods[name]; n <= maxMethods || n < limit-maxSpareMethods {
			t.Errorf("%s has only %d methods: lower or remove its entry in largeTypes", name, n)
		}
	}
}

// countMethods returns the number of methods of each type. If it has at least `near`, two other things count too, which
// would only avoid the limit: the unexported functions of its package that take the type, and the methods of its wrappers.
func countMethods(sources []source, near int) map[string]int {
	own, taking, wrapped := map[string]int{}, map[string]int{}, map[string]string{}
	for _, s := range sources {
		if s.generated || s.test || under(s.pkg, "tests") {
			continue
		}
		name := func(e ast.Expr) string {
			text, _, _ := strings.Cut(types.ExprString(e), "[")
			return s.pkg + "." + strings.TrimPrefix(text, "*")
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.TypeSpec:
				if inner := wrappedType(n); inner != nil {
					wrapped[name(n.Name)] = name(inner)
				}
			case *ast.FuncDecl:
				if n.Recv != nil {
					own[name(n.Recv.List[0].Type)]++
				} else if !n.Name.IsExported() && n.Type.TypeParams == nil { // a method cannot be generic
					for _, param := range n.Type.Params.List {
						taking[name(param.Type)]++
					}
				}
				return false
			}
			return true
		})
	}
	counts := map[string]int{}
	for name, n := range own {
		counts[name] += n
		if n >= near {
			counts[name] += taking[name]
		}
		if inner := wrapped[name]; own[inner] >= near {
			counts[inner] += n
		}
	}
	return counts
}

// wrappedType returns the type that a declaration renames, or that is the only field of a struct. Otherwise it returns nil.
func wrappedType(spec *ast.TypeSpec) ast.Expr {
	switch t := spec.Type.(type) {
	case *ast.Ident:
		return t
	case *ast.StructType:
		if t.Fields.NumFields() == 1 {
			return t.Fields.List[0].Type
		}
	}
	return nil
}

func TestFunctionsAndWrappersCountAsMethods(t *testing.T) {
	const text = `package p
		type T struct{ n int }
		func (*T) a() {}
		func b(n int, t *T) {}
		func Exported(t *T) {}
		type wrapper struct{ t *T }
		func (wrapper) c() {}
		type renamed T
		func (*renamed) d() {}
		type part struct{ t *T; state int }
		func (part) e() {}`
	file, err := parser.ParseFile(token.NewFileSet(), "p.go", text, 0)
	if err != nil {
		t.Fatal(err)
	}
	if n := countMethods([]source{{pkg: "p", file: file}}, 1)["p.T"]; n != 4 {
		t.Errorf("T has %d methods, want a, b, c and d", n)
	}
}
