package arch

import (
	"go/ast"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"
)

// passOnDeletions has the packages that carry out what their callers have decided, or that no node runs.
var passOnDeletions = []string{"storage/deletion", "storage/vfs", "storage/objects", "node/faultdisk", "protocol/msgspec/gen", "tests"}

// withoutReason counts the uses that look like a deletion and need no deletion.Reason.
var withoutReason = map[string]int{
	// No files.
	"tools/human: d.Truncate": 1, "sharegroup: p.window.Truncate": 1, "storage/remote: c.idle.Remove": 2,
	"node/cluster: time.Now().Add(margin).Truncate": 1,
	// A wrapper of the store.
	"storage/remote: c.Store.Delete": 1,
	// New files, in place of those that a crash has left unfinished.
	"controller/raftio: os.O_TRUNC": 2, "storage/partlog: os.O_TRUNC": 1, "storage/segment: os.O_TRUNC": 1,
	// The unfinished last line of the audit log.
	"controller/audit: os.Truncate": 3,
	// The temporary file of a write that has failed.
	"tools/setup: os.Remove": 1,
	// The temporary folder of gregor run and gregor chaos.
	"tools/cli/child: os.RemoveAll": 1,
	"tools/cli/child: os.WriteFile": 1,
	// The JUnit report that the user has named.
	"tools/cli/chaoscmd: os.WriteFile": 2,
	// The certificates, the lock and the temporary folders of nodes inside another program.
	"node/cluster: os.WriteFile": 1, "node/cluster: os.Remove": 2, "node/cluster: os.RemoveAll": 2, "node/inprocess: os.RemoveAll": 1,
}

// bareDeletion returns the name by which a node of the syntax tree may delete data without a reason, or "".
func bareDeletion(n ast.Node) string {
	if use, ok := n.(*ast.SelectorExpr); ok {
		if pkg, ok := use.X.(*ast.Ident); ok && slices.Contains([]string{"os", "syscall", "unix"}, pkg.Name) &&
			slices.Contains([]string{"Remove", "RemoveAll", "Truncate", "Ftruncate", "Unlink", "Unlinkat", "O_TRUNC", "Create", "WriteFile"}, use.Sel.Name) {
			return types.ExprString(use)
		}
	}
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return ""
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || bareDeletion(method) != "" {
		return ""
	}
	switch name := method.Sel.Name; {
	case len(call.Args) == 1 && (name == "Remove" || name == "RemoveAll" || name == "Truncate"),
		name == "Delete" && (call.Ellipsis.IsValid() || strings.HasSuffix(strings.ToLower(types.ExprString(method.X)), "store")):
		return types.ExprString(method)
	}
	return ""
}

// reasonsOfCauses has the values of retired.Cause that can lead to a deletion.
var reasonsOfCauses = map[string]string{"TopicDeleted": "TopicDeleted", "Moved": "Reassigned", "MovedWhileDown": "Copied", "MovingBack": "Copied"}

// reasonOf returns the reason that a node of the syntax tree names or implies, or "".
func reasonOf(n ast.Node) string {
	use, ok := n.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	if pkg, ok := use.X.(*ast.Ident); ok && pkg.Name == "retired" && pkg.Obj == nil {
		return reasonsOfCauses[use.Sel.Name]
	}
	switch use.Sel.Name {
	case "TruncateTo", "TruncateFullyAndStartAt", "RestartAfter":
		return "Diverged"
	case "AdvanceStartOffset":
		return "Retention"
	case "Reason", "Store", "Remove", "RemoveAll", "Mark", "Truncate", "Objects":
		return ""
	}
	if pkg, ok := use.X.(*ast.Ident); ok && pkg.Name == "deletion" && pkg.Obj == nil {
		return use.Sel.Name
	}
	return ""
}

func TestEveryDeletionHasADocumentedReason(t *testing.T) {
	places, err := os.ReadFile("testdata/deletions.txt")
	if err != nil {
		t.Fatal(err)
	}
	bare := map[string]int{}
	for _, s := range load(t) {
		// groupcoord has no files, and many collections with a method Remove.
		if s.test || under(s.pkg, "groupcoord") || slices.ContainsFunc(passOnDeletions, func(dir string) bool { return under(s.pkg, dir) }) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if name := bareDeletion(n); name != "" {
				key := s.pkg + ": " + name
				if bare[key]++; bare[key] > withoutReason[key] {
					t.Errorf("%s: %s has no reason: call package storage/deletion, or add it to withoutReason if it deletes no data", fset.Position(n.Pos()), name)
				}
			}
			if why := reasonOf(n); why != "" && !strings.Contains(string(places), "\n"+why+" "+s.path) {
				t.Errorf("%s: add the line %q to testdata/deletions.txt", fset.Position(n.Pos()), why+" "+s.path)
			}
			return true
		})
	}
	for key, n := range withoutReason {
		if bare[key] < n {
			t.Errorf("withoutReason allows %q %d times, but the code has it %d times", key, n, bare[key])
		}
	}
}
