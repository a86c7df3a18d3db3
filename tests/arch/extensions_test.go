package arch

import (
	"go/ast"
	"os"
	"strconv"
	"strings"
	"testing"
)

// Two packages that chose the same number for a tagged field would read each other's values.
func TestPrivateTagsAreInOneTable(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/extensions.md")
	if err != nil {
		t.Fatal(err)
	}
	seen := map[int64]bool{}
	for _, s := range load(t) {
		ast.Inspect(s.file, func(n ast.Node) bool {
			literal, ok := n.(*ast.BasicLit)
			if !ok || s.test || under(s.pkg, "tests") {
				return true
			}
			switch tag, _ := strconv.ParseInt(literal.Value, 0, 64); {
			case tag <= 1_000_000 || tag >= 1_001_000:
			case s.pkg != "protocol/extensions":
				t.Errorf("%s: move the tag %d to protocol/extensions", s.path, tag)
			case seen[tag] || !strings.Contains(string(page), "| "+strconv.FormatInt(tag, 10)+" |"):
				t.Errorf("the tag %d is used twice, or is missing in docs/internals/extensions.md", tag)
			default:
				seen[tag] = true
			}
			return true
		})
	}
}

func TestOnlyExtensionsTouchesTags(t *testing.T) {
	for _, s := range load(t) {
		if s.test || under(s.pkg, "tests") || s.pkg == "protocol/extensions" {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if method, ok := n.(*ast.SelectorExpr); ok && (method.Sel.Name == "Set" || method.Sel.Name == "Each") {
				if field, ok := method.X.(*ast.SelectorExpr); ok && field.Sel.Name == "UnknownTags" {
					t.Errorf("%s calls UnknownTags.%s: declare an extensions.Tag, and call its Set or Get", s.path, method.Sel.Name)
				}
			}
			return true
		})
	}
}
