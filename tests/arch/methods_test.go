package arch

import (
	"cmp"
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

const (
	maxMethods = 80
	// maxSpareMethods is how far the limit of a large type may be above its number of methods.
	maxSpareMethods = 10
)

// largeTypes has the limits of the types with more than maxMethods. Add no type, and raise no limit.
var largeTypes = map[string]int{
	"storage/partlog.Log":      280,
	"broker/replica.Partition": 154,
	"controller/raft.Core":     125,
	"broker/replica.Manager":   100,
	"storage/logdir.Set":       91,
	"controller/decide.Env":    89,
}

// The limit for files does not stop a type from growing, because its methods can be in many files.
func TestTypesStaySmall(t *testing.T) {
	methods := map[string]int{}
	for _, s := range load(t) {
		if s.generated || s.test || under(s.pkg, "tests") {
			continue
		}
		for _, d := range s.file.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv != nil {
				name, _, _ := strings.Cut(types.ExprString(fn.Recv.List[0].Type), "[")
				methods[s.pkg+"."+strings.TrimPrefix(name, "*")]++
			}
		}
	}
	for name, n := range methods {
		if limit := cmp.Or(largeTypes[name], maxMethods); n > limit {
			t.Errorf("%s has %d methods, more than %d: give one of its jobs its own type", name, n, limit)
		}
	}
	for name, limit := range largeTypes {
		if n := methods[name]; n <= maxMethods || n < limit-maxSpareMethods {
			t.Errorf("%s has only %d methods: lower or remove its entry in largeTypes", name, n)
		}
	}
}
