package console_test

import (
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/net/html"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/console"
)

// markup is a name or value that would change a page, an address, a shell or a spreadsheet if it were not escaped.
const markup = `=1+1"'></a></td></textarea><x-markup onfocus=alert(1)>&amp;/../?#%2F $(id)`

// patience limits every wait for an event.
const patience = 2 * time.Minute

// startCluster starts a cluster in memory. A user's password is the name with "-secret".
func startCluster(t testing.TB, o gregortest.ClusterOptions) *gregortest.Cluster {
	t.Helper()
	o.InMemory = true
	for i := range o.Users {
		o.Users[i].Password = o.Users[i].Name + "-secret"
	}
	c, err := gregortest.StartCluster(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// connection returns the way to a cluster for a user, or without a login for "".
func connection(t testing.TB, c *gregortest.Cluster, user string) dial.Connection {
	t.Helper()
	props := map[string]string{}
	if user != "" {
		props = map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256",
			"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="` + user + `" password="` + user + `-secret";`}
	}
	security, err := login.Command(props)
	if err != nil {
		t.Fatal(err)
	}
	return dial.Connection{Brokers: c.Addrs(), Dialer: &conn.Dialer{Security: security, Timeout: patience}}
}

// kafkaClient returns a client with which a test prepares and checks the cluster.
func kafkaClient(t testing.TB, c *gregortest.Cluster, user string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := connection(t, c, user).Open(append([]kgo.Opt{kgo.MetadataMinAge(10 * time.Millisecond)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// browser asks a console for pages. It fails the test if a page has markup from the cluster, or inline script.
type browser struct {
	t    testing.TB
	base string
	http *http.Client
}

// open starts a console that has the rights of one user.
func open(t testing.TB, c *gregortest.Cluster, user string) *browser {
	return openWith(t, console.Options{Connection: connection(t, c, user)})
}

func openWith(t testing.TB, o console.Options) *browser {
	c := console.New(o)
	server := httptest.NewServer(c)
	t.Cleanup(func() { server.CloseClientConnections(); server.Close(); c.Close() })
	jar, _ := cookiejar.New(nil)
	return &browser{t, server.URL, &http.Client{Jar: jar, Transport: server.Client().Transport}}
}

// page is a response after all redirects.
type page struct {
	b      *browser
	status int
	url    string // path and query
	root   *html.Node
}

func (b *browser) get(path string) *page {
	b.t.Helper()
	return b.read(b.http.Get(b.base + path))
}

// post sends a form, whose fields are given as name and value.
func (b *browser) post(path string, fields ...string) *page {
	b.t.Helper()
	form := url.Values{}
	for pair := range slices.Chunk(fields, 2) {
		form.Add(pair[0], pair[1])
	}
	return b.read(b.http.PostForm(b.base+path, form))
}

// read also loads the regions of a page, as the script does.
func (b *browser) read(resp *http.Response, err error) *page {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	p := &page{b: b, status: resp.StatusCode, url: resp.Request.URL.RequestURI()}
	if p.root, err = html.Parse(strings.NewReader(string(body))); err != nil {
		b.t.Fatal(err)
	}
	for _, n := range slices.Collect(p.root.Descendants()) {
		inline := slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return strings.HasPrefix(a.Key, "on") || a.Key == "style" })
		if n.Type == html.ElementNode && (inline || n.Data == "x-markup" || n.Data == "style" || n.Data == "script" && n.FirstChild != nil) {
			b.t.Fatalf("%s has the element %s %v", p.url, n.Data, n.Attr)
		}
		if address := attribute(n, "data-load"); address != "" {
			content := b.get(address).elements("body")[0]
			content.Parent.RemoveChild(content)
			n.FirstChild, n.LastChild = nil, nil
			n.AppendChild(content)
		}
	}
	return p
}

// await gets a page until it has all texts.
func (b *browser) await(path string, texts ...string) *page {
	b.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		p := b.get(path)
		if p.missing(texts) == nil || time.Now().After(deadline) {
			return p.has(texts...)
		}
	}
}

func attribute(n *html.Node, key string) string {
	for _, a := range n.Attr {
		if a.Key == key {
			return a.Val
		}
	}
	return ""
}

// textOf returns the text of an element, with one blank between its parts.
func textOf(n *html.Node) string {
	var words []string
	for d := range n.Descendants() {
		if d.Type == html.TextNode && attribute(d.Parent, "id") != "offline" {
			words = append(words, strings.Fields(d.Data)...)
		}
	}
	return strings.Join(words, " ")
}

func (p *page) elements(tag string) (found []*html.Node) {
	for n := range p.root.Descendants() {
		if n.Type == html.ElementNode && n.Data == tag {
			found = append(found, n)
		}
	}
	return found
}

// text returns the text of the page without the navigation. The cells of a row are separated by one blank.
func (p *page) text() string {
	if main := p.elements("main"); main != nil {
		return textOf(main[0])
	}
	return textOf(p.root)
}

func (p *page) missing(texts []string) []string {
	all := p.text()
	if missing := slices.DeleteFunc(slices.Clone(texts), func(s string) bool { return strings.Contains(all, s) }); len(missing) > 0 {
		return missing
	}
	return nil
}

func (p *page) has(texts ...string) *page {
	p.b.t.Helper()
	if missing := p.missing(texts); missing != nil {
		p.b.t.Fatalf("%s (%d) lacks %q:\n%s", p.url, p.status, missing, p.text())
	}
	return p
}

func (p *page) lacks(texts ...string) *page {
	p.b.t.Helper()
	for _, s := range texts {
		if strings.Contains(p.text(), s) {
			p.b.t.Fatalf("%s has %q:\n%s", p.url, s, p.text())
		}
	}
	return p
}

func (p *page) is(status int) *page {
	p.b.t.Helper()
	if p.status != status {
		p.b.t.Fatalf("%s has the status %d instead of %d:\n%s", p.url, p.status, status, p.text())
	}
	return p
}

// link returns the address of the first link with a text.
func (p *page) link(text string) string {
	p.b.t.Helper()
	for _, a := range p.elements("a") {
		if textOf(a) == text {
			return attribute(a, "href")
		}
	}
	p.b.t.Fatalf("%s has no link %q:\n%s", p.url, text, p.text())
	return ""
}

func (p *page) click(text string) *page {
	p.b.t.Helper()
	return p.b.get(p.link(text))
}

// submit sends the form of an action or of its preview, with only the given fields.
func (p *page) submit(fields ...string) *page {
	p.b.t.Helper()
	for _, form := range p.elements("form") {
		if slices.Contains(strings.Fields(attribute(form, "class")), "action") {
			return p.b.post(attribute(form, "action"), fields...)
		}
	}
	p.b.t.Fatalf("%s has no form:\n%s", p.url, p.text())
	return nil
}

// finish confirms a preview, waits for the end of the job, and returns the job's page.
func (p *page) finish(fields ...string) *page {
	p.b.t.Helper()
	result := p.has("Preview").submit(fields...).is(http.StatusOK)
	if !strings.HasPrefix(result.url, "/jobs/") {
		return result.click("Show the output")
	}
	for deadline := time.Now().Add(patience); strings.Contains(result.text(), "It continues if you "+
		"leave"); result = p.b.get(result.url) {
		if time.Sleep(20 * time.Millisecond); time.Now().After(deadline) {
			p.b.t.Fatalf("the job does not end:\n%s", result.text())
		}
	}
	return result
}

// confirm is like finish for a job that must succeed. It returns the page that shows the result.
func (p *page) confirm(fields ...string) *page {
	p.b.t.Helper()
	return p.finish(fields...).click("Continue")
}
