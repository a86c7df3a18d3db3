package arch

import (
	"go/ast"
	"testing"
)

// TestSecretsAreComparedInConstantTime checks that the SASL mechanisms compare bytes only with crypto/subtle and
// crypto/hmac.
//
// This test covers the class of Kafka's CVE-2021-38153: the time of a comparison tells how much of a password is right.
func TestSecretsAreComparedInConstantTime(t *testing.T) {
	variable := map[string]bool{"bytes.Equal": true, "bytes.Compare": true, "slices.Equal": true, "reflect.DeepEqual": true}
	constant := 0
	for _, s := range load(t) {
		if s.test || s.pkg != "protocol/security/sasl" {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			call, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			pkg, ok := call.X.(*ast.Ident)
			if !ok {
				return true
			}
			name := pkg.Name + "." + call.Sel.Name
			if name == "subtle.ConstantTimeCompare" || name == "hmac.Equal" {
				constant++
			}
			if variable[name] {
				t.Errorf("%s: %s takes longer the more is equal: use crypto/subtle", fset.Position(call.Pos()), name)
			}
			return true
		})
	}
	if constant < 4 {
		t.Errorf("found only %d comparisons", constant)
	}
}
