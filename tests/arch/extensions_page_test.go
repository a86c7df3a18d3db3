package arch

import (
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig/recorded"
)

// declared is a variable or constant of protocol/extensions.
type declared struct {
	name, comment string
	value         ast.Expr
}

func declaredExtensions(t *testing.T) map[string]declared {
	all := map[string]declared{}
	for _, s := range load(t) {
		for _, d := range s.file.Decls {
			group, ok := d.(*ast.GenDecl)
			if !ok || s.test || s.pkg != "protocol/extensions" {
				continue
			}
			for _, spec := range group.Specs {
				if v, ok := spec.(*ast.ValueSpec); ok && len(v.Values) == 1 {
					comment := v.Doc.Text()
					if strings.HasSuffix(v.Names[0].Name, "Tag") { // the comment of the group may name the request
						comment = group.Doc.Text() + comment
					}
					comment = strings.Join(strings.Fields(comment), " ")
					all[v.Names[0].Name] = declared{v.Names[0].Name, recorded.Text(comment), v.Values[0]}
				}
			}
		}
	}
	return all
}

// field returns the source of the value with this key, in any literal of the declaration.
func (d declared) field(key string) (value string) {
	ast.Inspect(d.value, func(n ast.Node) bool {
		if pair, ok := n.(*ast.KeyValueExpr); ok && types.ExprString(pair.Key) == key {
			value = types.ExprString(pair.Value)
		}
		return true
	})
	return strings.Trim(value, `"`)
}

func (d declared) number(all map[string]declared) (number string) {
	ast.Inspect(d.value, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			number = strings.ReplaceAll(n.Value, "_", "")
		case *ast.SelectorExpr:
			if n.Sel.Name == "number" {
				number = all[types.ExprString(n.X)].number(all)
			}
		}
		return true
	})
	return number
}

func callRow(d declared, call *extensions.Declaration) string {
	carrier := call.Carrier.Name() + ", " + strconv.Itoa(int(call.Tag))
	var needs []string
	for _, p := range call.Needs {
		needs = append(needs, fmt.Sprintf("%v on the %s", p.Operation, strings.ToLower(p.Resource.String())))
	}
	if call.IsRelayed {
		needs = append(needs, "or CLUSTER_ACTION on a controller")
	}
	timeout := "the sender's"
	if call.Timeout > 0 {
		timeout = call.Timeout.String()
	}
	return recorded.Row("`"+call.Name+"`", d.comment, carrier, strings.Join(needs, ", "), timeout, call.Without)
}

func TestReferenceOfExtensions(t *testing.T) {
	all := declaredExtensions(t)
	var fields, capabilities []string
	byCall := map[string]declared{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch d := all[name]; {
		case !ast.IsExported(name):
		case d.field("Carrier") != "":
			byCall[d.field("Name")] = d
		case strings.HasSuffix(name, "Tag"):
			fields = append(fields, recorded.Row(d.number(all), d.comment))
		case strings.HasPrefix(types.ExprString(d.value), "Capability["):
			sign := "the feature `" + d.field("feature") + "`"
			if prefix := d.field("prefix"); prefix != "" {
				sign = "an incarnation id that begins with `" + prefix + "`"
			} else if d.field("tag") != "" {
				sign = "tag " + d.number(all) + " of ApiVersions"
			}
			capabilities = append(capabilities, recorded.Row(d.comment, sign))
		}
	}
	var calls []string
	for _, call := range extensions.Calls() {
		calls = append(calls, callRow(byCall[call.Name], call))
	}
	slices.Sort(calls)
	slices.Sort(fields)
	recorded.Page(t, "extensions.md", "protocol/extensions", "# Private calls, fields and capabilities\n"+
		"[Private extensions](../internals/extensions.md) explains them, and says how to add one.\n\n## Calls\n"+
		recorded.Header("name", "purpose", "carrier and tag", "needs", "timeout", "with Apache Kafka")+
		strings.Join(calls, "")+
		"\n## Tagged fields\n"+recorded.Header("tag", "content")+strings.Join(fields, "")+
		"\n## Capabilities\n"+recorded.Header("capability", "announced by")+strings.Join(capabilities, ""))
}
