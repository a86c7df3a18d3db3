package arch

import (
	"fmt"
	"go/ast"
	"go/token"
	"path"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

// TestEveryBrokerKeyHasItsFile checks that broker/api has one numbered file for each request key that
// brokers serve, and no other numbered files.
func TestEveryBrokerKeyHasItsFile(t *testing.T) {
	files := map[int][]string{}
	for _, s := range load(t) {
		name := path.Base(s.path)
		var key int
		if s.pkg == "broker/api" && !s.test {
			if n, _ := fmt.Sscanf(name, "%d_", &key); n == 1 {
				files[key] = append(files[key], name)
			}
		}
	}
	for _, e := range apikey.All() {
		want := fmt.Sprintf("%02d_%s.go", e.Key, snake(e.Name))
		got := files[int(e.Key)]
		switch {
		case e.Served(apikey.Broker) && (len(got) != 1 || got[0] != want):
			t.Errorf("broker/api: %s is served, its file is %s, but there is %v", e.Name, want, got)
		case !e.Served(apikey.Broker) && len(got) > 0:
			t.Errorf("broker/api has %v, but apikey does not serve %s", got, e.Name)
		}
	}
}

func snake(name string) string {
	var b strings.Builder
	for i, r := range name {
		if r >= 'A' && r <= 'Z' && i > 0 {
			b.WriteByte('_')
		}
		b.WriteRune(r)
	}
	return strings.ToLower(b.String())
}

// answered contains the packages whose errors reach clients. The table of error codes has a line for
// each sentinel error of these packages.
var answered = []string{"broker/replica", "broker/fetchsession", "storage/partlog", "storage/producers"}

// unanswered contains the sentinel errors that no request can cause, and the reason for each.
var unanswered = map[string]string{
	"partlog.ErrOutOfOrder":   "an append of a follower, not of a client",
	"partlog.ErrMetadata":     "occurs while a log is opened: the partition is offline then",
	"partlog.ErrChanged":      "occurs in the cleaner only",
	"partlog.ErrPolicyNeeded": "occurs while a clean stop recovers a log: the next start recovers it then",
	"producers.ErrSnapshot":   "occurs while a log is opened: the state is rebuilt from the log then",
}

func TestEverySentinelHasAKafkaCode(t *testing.T) {
	used := map[string]bool{}
	var sentinels []string
	for _, s := range load(t) {
		if s.path == "broker/api/errcode.go" {
			ast.Inspect(s.file, func(n ast.Node) bool {
				if sel, ok := n.(*ast.SelectorExpr); ok {
					if x, ok := sel.X.(*ast.Ident); ok {
						used[x.Name+"."+sel.Sel.Name] = true
					}
				}
				return true
			})
		}
		for _, pkg := range answered {
			if s.pkg == pkg && !s.test {
				sentinels = append(sentinels, sentinelsOf(s)...)
			}
		}
	}
	if len(sentinels) == 0 || len(used) == 0 {
		t.Fatalf("found %d sentinels and %d uses: the check is empty", len(sentinels), len(used))
	}
	for _, name := range sentinels {
		if !used[name] && unanswered[name] == "" {
			t.Errorf("%s has no line in broker/api/errcode.go: clients would get UNKNOWN_SERVER_ERROR", name)
		}
	}
}

func sentinelsOf(s source) []string {
	var out []string
	for _, d := range s.file.Decls {
		g, ok := d.(*ast.GenDecl)
		if !ok || g.Tok != token.VAR {
			continue
		}
		for _, spec := range g.Specs {
			for _, n := range spec.(*ast.ValueSpec).Names {
				if strings.HasPrefix(n.Name, "Err") {
					out = append(out, path.Base(s.pkg)+"."+n.Name)
				}
			}
		}
	}
	return out
}
