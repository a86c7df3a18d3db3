package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func (p *page) hasColumn(column int, want ...string) *page {
	p.b.t.Helper()
	if got := p.recordRows(column); !slices.Equal(got, want) {
		p.b.t.Fatalf("column %d of %s has\n%q instead of\n%q", column, p.url, got, want)
	}
	return p
}

func testColumns(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	b, padding := open(t, c, ""), strings.Repeat("x", 5000) // a row keeps only the beginning of a value
	quoted, _ := json.Marshal(markup)
	writeRecords(t, cl, "columns",
		kgo.StringRecord(`{"pad":"`+padding+`","id":18446744073709551615,"to":{"city":"K\u00f6ln"},"items":[{"n":1},{"n":"b"}],"a,b":null}`),
		kgo.StringRecord(`{"id":`+string(quoted)+`,"to":{"city":"a\nb\u202e"},"items":[],"a,b":""}`),
		kgo.StringRecord(`{"id":1, broken`),
		&kgo.Record{},
		kgo.StringRecord(`{"id":"`+padding+`","to":{"city":{"de":"K\u00f6ln"}}}`))
	const columns = `id, $.to.city,items[*].n, ["a,b"]`
	address := func(pairs ...string) string {
		return web.URL("/topics/columns/records", append(pairs, "columns", columns)...)
	}
	b.records(address("from", "start")).has(`Key id $.to.city items[*].n ["a,b"] Value`).
		hasColumn(5, "18446744073709551615", markup, "–", "–", padding[:120]+"…").
		hasColumn(6, "Köln", `a\nb\u202e`, "–", "–", `{"de":"Köln"}`).
		hasColumn(7, "1, b", "–", "–", "–", "–").
		hasColumn(8, "null", "empty", "–", "–", "–")
	b.searched(address("q", "items[0]", "by", "json")).hasColumn(6, "Köln").has("--filter 'items[0]' --filter-as json")

	tail := b.listen(b.get(address("live", "on")).has("$.to.city").eventsURL())
	tail.next()
	writeRecords(t, cl, "columns", kgo.StringRecord(`{"id":"live"}`))
	_, p := tail.until(func(_ serverEvent, p *page) bool { return p.recordRows(2) != nil })
	p.hasColumn(5, "live")

	var many []*kgo.Record
	for i := range 5000 {
		many = append(many, kgo.StringRecord(fmt.Sprintf(`{"id":%d}`, i)))
	}
	writeRecords(t, cl, "columns", many...)
	b.records(address()).hasColumn(5, counting(4999, 4950)...).follow("Older").hasColumn(5, counting(4949, 4900)...)

	for _, wrong := range []string{"a..b", "a == 1", "a b", markup, strings.Repeat("a,", 9)} {
		b.get(web.URL("/topics/columns/records", "columns", wrong)).is(http.StatusBadRequest).has("Columns:")
	}
}

func testEscapesOfJSON(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	const (
		stored    = `{"K\u00F6ln":"\ud83d\ude00 \u003cb\u003e\n"}`
		invisible = `["\u0000\u001b\u007f\u0085\u00a0\u202e\u2028\ufeff\ud83d \u0022\u005c \\u00f6"]`
		noJSON    = `[info] C:\u00f6`
	)
	b, long := open(t, c, ""), `["K\u00f6ln","`+strings.Repeat("x", 500)+`"]`
	writeRecords(t, cl, "escapes", kgo.KeyStringRecord(`"K\u00f6ln"`, stored), kgo.StringRecord(invisible), kgo.StringRecord(noJSON), kgo.StringRecord(long))
	list := b.records("/topics/escapes/records?from=start").hasColumn(4, `"Köln"`, "null", "null", "null").
		hasValues(`{"Köln":"😀 <b>\n"}`, invisible, noJSON, `["Köln","`+strings.Repeat("x", 226)+"…")
	b.records("/topics/escapes/records/0/0").has(`Key "Köln"`, `"Köln"`, `"😀 <b>\n"`).lacks(`\u`)
	b.records("/topics/escapes/records/0/1").has(invisible[1 : len(invisible)-1])
	b.records("/topics/escapes/records/0/0?as=text").has(stored)
	for _, shown := range list.recordRows(5)[:3] {
		b.searched(web.URL("/topics/escapes/records", "q", shown)).hasValues(shown)
	}
	if _, body := b.download("/topics/escapes/records/0/0/raw"); body != stored {
		t.Errorf("the download is %s", body)
	}
}
