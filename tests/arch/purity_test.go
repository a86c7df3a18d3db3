package arch

import (
	"go/ast"
	"strconv"
	"testing"
)

// pure contains the packages that do no I/O and use no clock. They take the time and random numbers as
// arguments and return what the caller must do. So a simulation can run them. If a path ends in .go,
// only this file is meant.
var pure = []string{
	"broker/lastuse", "storage/remote/catalog", "schemas/subjects", "tools/chaos/judge", "tools/transfer/continuity", "tools/transfer/mirror/verdict.go",
	"controller/raft", "controller/image", "controller/decide", "controller/health", "controller/authz", "controller/clustertime/agreement.go",
	"groupcoord/classic", "groupcoord/consumer", "groupcoord/modern", "groupcoord/sharemembers", "groupcoord/streams", "groupcoord/offsets", "groupcoord/assignor", "groupcoord/txn/txnstate", "groupcoord/deliverystate", "groupcoord/claims", "groupcoord/starts",
	"groupcoord/streams/topology", "groupcoord/streams/sticky",
	"tools/apply/spec", "tools/apply/plan", "tools/admin/chart/release.go",
	"sharegroup/window", "protocol/jobformat", "protocol/failures", "broker/backlog/spans.go",
	"broker/tier/missing_records.go", "broker/tier/policy.go",
	"protocol/security/sasl", "internal/backoff", "controller/balance", "controller/rackloss", "internal/tokens",
	"storage/epochs", "storage/hold", "storage/logdir/retired", "storage/partlog/defects", "storage/producers",
	"broker/replica/core.go", "broker/replica/high_watermark.go", "broker/replica/isr.go", "broker/replica/integrity", "broker/replica/authority",
	"broker/replica/follower_waits.go", "broker/replica/dropped_followers.go", "broker/replica/delay/window.go",
	"broker/telemetry/subscriptions.go", "broker/telemetry/clients.go", "broker/telemetry/otlp.go",
	"broker/quota/bucket.go", "broker/quota/clients.go", "broker/quota/connections.go",
}

// forbidden contains the imports that a pure package must not have, and says what to do instead.
var forbidden = map[string]string{
	"os":              "return an effect that the caller carries out",
	"net":             "return an effect that the caller carries out",
	"sync":            "one goroutine at a time calls a pure core; the caller has the lock",
	"sync/atomic":     "one goroutine at a time calls a pure core",
	"math/rand":       "take the random source as an argument (math/rand/v2's *rand.Rand)",
	"context":         "a pure core never waits",
	"go.uber.org/zap": "return what is to be logged",
}

var clockCalls = map[string]bool{"Now": true, "Since": true, "Until": true, "After": true, "AfterFunc": true, "Sleep": true, "Tick": true, "NewTimer": true, "NewTicker": true}

func isPure(s source) bool {
	for _, p := range pure {
		if s.path == p || under(s.pkg, p) {
			return !s.test
		}
	}
	return false
}

func TestPurePackagesHaveNoClockNoGoroutineNoIO(t *testing.T) {
	seen := 0
	for _, s := range load(t) {
		if !isPure(s) {
			continue
		}
		seen++
		for _, imp := range s.file.Imports {
			path, _ := strconv.Unquote(imp.Path.Value)
			if fix, bad := forbidden[path]; bad {
				t.Errorf("%s is pure but imports %q: %s", s.path, path, fix)
			}
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			pos := func() string { return fset.Position(n.Pos()).String() }
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s: a pure package starts no goroutine; return an effect", pos())
			case *ast.SelectStmt, *ast.ChanType, *ast.SendStmt:
				t.Errorf("%s: a pure package has no channels; return an effect", pos())
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && x.Obj == nil && clockCalls[n.Sel.Name] {
					t.Errorf("%s: time.%s in a pure package; take now as an argument", pos(), n.Sel.Name)
				}
				if x, ok := n.X.(*ast.Ident); ok && x.Name == "rand" && x.Obj == nil && randGlobals[n.Sel.Name] {
					t.Errorf("%s: global rand.%s in a pure package; take a *rand.Rand", pos(), n.Sel.Name)
				}
			}
			return true
		})
	}
	if seen == 0 {
		t.Fatal("no pure package found: the list is out of date")
	}
}

var randGlobals = map[string]bool{"Int": true, "IntN": true, "Int32": true, "Int32N": true, "Int64": true, "Int64N": true, "N": true, "Float64": true, "Perm": true, "Shuffle": true, "Uint64": true, "Uint32": true}
