package monitor

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/node/jmx"
)

// exporterSeries returns the series of a scrape with one rule, which matches one bean.
func exporterSeries(t *testing.T, rule, query string) (series []string) {
	file := filepath.Join(t.TempDir(), "rules.yml")
	if err := os.WriteFile(file, []byte("rules: [{pattern: LeaderCount, "+rule+"}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	e, err := jmx.Load(jmx.Agent{File: file}, func(string) (string, bool) { return "", false })
	if err != nil {
		t.Fatal(err)
	}
	source := func(p *Page) { p.Gauge("kafka.server", "ReplicaManager", "LeaderCount", 7) }
	response, server := httptest.NewRecorder(), NewExporter(e, []Source{source}, zap.NewNop())
	server.http.Handler.ServeHTTP(response, httptest.NewRequest("GET", "/metrics"+query, nil))
	for line := range strings.Lines(response.Body.String()) {
		if line[0] != '#' {
			series = append(series, strings.TrimSpace(line))
		}
	}
	return series
}

func TestExporterWritesOnlyTheRequestedNames(t *testing.T) {
	for query, want := range map[string]string{
		"?name[]=a_total":                   "a_total 7",
		"?name[]=b":                         "",
		"?name[]=a&name[]=jmx_scrape_error": "a_total 7,jmx_scrape_error 0",
	} {
		if got := strings.Join(exporterSeries(t, "name: a, type: COUNTER", query), ","); got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}

func TestRuleCannotRepeatAMetricOfTheExporter(t *testing.T) {
	for _, own := range exporterSeries(t, "name: ''", "") {
		name, _, _ := strings.Cut(own, " ")
		rule := "name: " + name
		if strings.HasSuffix(name, "_total") {
			rule += ", type: COUNTER"
		}
		page := "\n" + strings.Join(exporterSeries(t, rule, ""), "\n")
		if strings.Count(page, "\n"+name+" ") != 1 || !strings.Contains(page, "jmx_scrape_error 1") {
			t.Errorf("%s gives%s", rule, page)
		}
	}
}
