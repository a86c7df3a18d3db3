package arch

import (
	"go/ast"
	"strings"
	"testing"
)

// TestFilesAndBatchesAreFuzzed checks that every package that reads files has a fuzz
// target, and that there are at least twelve such targets.
func TestFilesAndBatchesAreFuzzed(t *testing.T) {
	packages := []string{"protocol/batch", "storage/segment", "storage/partlog", "storage/epochs", "storage/producers", "storage/logdir", "storage/compact", "storage/check", "storage/remote", "tools/cli/dump"}
	count := map[string]int{}
	total := 0
	for _, s := range load(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && s.test && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Fuzz") {
				count[s.pkg]++
			}
		}
	}
	for _, pkg := range packages {
		if total += count[pkg]; count[pkg] == 0 {
			t.Errorf("%s has no fuzz target", pkg)
		}
	}
	if total < 12 {
		t.Errorf("%d fuzz targets over files and batches, want 12", total)
	}
}
