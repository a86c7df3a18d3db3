package console_test

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/console"
)

func TestTheConsoleWorksBelowAPath(t *testing.T) {
	t.Parallel()
	const prefix, value = "/tools/kafka", `<a href="/x">`
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}, Users: []gregortest.User{{Name: "admin", Super: true}}}, "admin")
	writeRecords(t, cl, "t", kgo.StringRecord(value))
	b := openWith(t, console.Options{Connection: connection(t, c, ""), Logins: true})
	target, _ := url.Parse(b.base)
	forward := http.StripPrefix(prefix, httputil.NewSingleHostReverseProxy(target))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("X-Forwarded-Prefix", cmp.Or(r.URL.Query().Get("prefix"), prefix+"/"))
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(func() { proxy.CloseClientConnections(); proxy.Close() })
	b.base = proxy.URL

	login := b.get(prefix + "/topics")
	b.post(attribute(login.elements("form")[0], "action"), "name", "admin", "secret", "admin-secret").click("Create topic").submit("name", "new").confirm().has("Partitions")
	if b.http.Jar.Cookies(target) != nil {
		t.Error("other paths of the host get the cookie")
	}
	b.searched(prefix + "/topics/t/records?q=href").hasValues(value).click("0").has("Send again")
	addresses := regexp.MustCompile(`(?:href|src|action|data-\w+)="(/[^"]*)`)
	for page, body := range b.walk(false, prefix+"/") {
		for _, found := range addresses.FindAllStringSubmatch(body, -1) {
			if !strings.HasPrefix(found[1], prefix+"/") {
				t.Errorf("%s leads to %s", page, found[1])
			}
		}
	}
	if _, lines := b.download(b.records(prefix + "/topics/t/records").link("JSON lines")); !strings.Contains(lines, `"offset":0`) {
		t.Errorf("the export is %s", lines)
	}
	tail := b.listen(b.records(prefix + "/topics/t/records?live=on").eventsURL())
	tail.until(func(e serverEvent, _ *page) bool { return e.After != "" })
	writeRecords(t, cl, "t", kgo.StringRecord("live"))
	_, rows := tail.until(func(_ serverEvent, p *page) bool { return p.recordRows(5) != nil })
	rows.hasValues("live").click("1").has("Partition 0, offset 1")

	if out := b.post(prefix + "/logout").has("Log in"); out.url != prefix+"/login" || len(b.http.Jar.Cookies(tail.resp.Request.URL)) > 0 {
		t.Errorf("the logout has kept the cookie, or leads to %s", out.url)
	}
	for _, wrong := range []string{"//other.example", "kafka", `/"`, "/a/../b"} {
		b.get(prefix + "/?prefix=" + url.QueryEscape(wrong)).is(http.StatusBadRequest)
	}
}
