package arch

import (
	"go/ast"
	"go/token"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/storage/privatefile"
)

// A name that only its writer knows would be reported by gregor check as a foreign file.
func TestPrivateFilesAreInOneTable(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/formats.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Private files\n")
	section, _, _ = strings.Cut(section, "\n## ")
	names := slices.Concat(privatefile.Names[:]...)
	for _, s := range load(t) {
		if s.test || under(s.pkg, "tests") || s.pkg == "node/monitor" { // a metric is called high-watermark
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			literal, ok := n.(*ast.BasicLit)
			if _, isImport := n.(*ast.ImportSpec); !ok || literal.Kind != token.STRING {
				return !isImport
			}
			switch name, _ := strconv.Unquote(literal.Value); {
			case s.pkg != "storage/privatefile":
				if slices.Contains(names, name) {
					t.Errorf("%s: take the name %s from storage/privatefile", s.path, name)
				}
			case !slices.Contains(names, name) || !strings.Contains(section, "`"+name+"`"):
				t.Errorf("%s is missing in privatefile.Names, or among the private files of docs/internals/formats.md", name)
			}
			return true
		})
	}
}
