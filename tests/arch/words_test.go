package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var (
	avoidedWords = regexp.MustCompile(`(?i)\b(folders?|lacks?|is no (PEM|JSON|URL))\b`)
	snakeCase    = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)
)

// storedTexts are in users' files, where a change would have effects.
var storedTexts = map[string]bool{"storage/objects/folder.go": true, "tools/setup/node_file.go": true}

func TestMessagesUseTheWordsOfTheGuide(t *testing.T) {
	for _, s := range load(t) {
		if s.test || under(s.pkg, "tests") || storedTexts[s.path] {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			text := stringOf(n)
			if word := avoidedWords.FindString(text); word != "" && strings.Contains(text, " ") {
				t.Errorf(`%s: instead of %q, write "directory", "is missing" or "is not a"`, fset.Position(n.Pos()), word)
			}
			if key := logKeyOf(n); key != "" && !snakeCase.MatchString(key) {
				t.Errorf("%s: write the key %q in snake_case", fset.Position(n.Pos()), key)
			}
			return true
		})
	}
}

func stringOf(n ast.Node) string {
	literal, ok := n.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	text, _ := strconv.Unquote(literal.Value) // the parser has checked it
	return text
}

// logKeyOf returns the key of a call such as zap.String("key", value).
func logKeyOf(n ast.Node) string {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) != 2 {
		return ""
	}
	if function, ok := call.Fun.(*ast.SelectorExpr); ok {
		if pkg, ok := function.X.(*ast.Ident); ok && pkg.Name == "zap" {
			return stringOf(call.Args[0])
		}
	}
	return ""
}
