package main

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

// tab is a browser for the pages of one console. Its addresses begin with a slash, and include the console's token.
type tab struct {
	*c
	origin string
}

// webPage is a response after all redirects, with the regions and search results that the page's script loads.
type webPage struct {
	tab     tab
	address string
	status  int
	text    string   // with one blank between its parts
	links   []string // pairs of a text and an address
	action  string   // the address of the form of an action or a preview
	alerts  []string // the texts of the problems that the page reports
}

// fetch sends a form if fields is not nil. The fields are given as name and value.
func (b tab) fetch(address string, fields []string) (*http.Response, string) {
	ctx, cancel := limited()
	defer cancel()
	method, form := http.MethodGet, url.Values{}
	for pair := range slices.Chunk(fields, 2) {
		form.Add(pair[0], pair[1])
	}
	if fields != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, b.origin+address, strings.NewReader(form.Encode()))
	b.check(err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := http.DefaultClient.Do(req)
	b.check(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	b.check(err)
	return resp, string(body)
}

func (b tab) open(address string, fields ...string) *webPage {
	resp, body := b.fetch(address, fields)
	p := &webPage{tab: b, address: resp.Request.URL.RequestURI(), status: resp.StatusCode}
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		p.add(body)
	} else {
		p.text = body
	}
	return p
}

func (p *webPage) add(source string) {
	root, err := html.Parse(strings.NewReader(source))
	p.tab.check(err)
	p.text += textIn(root) + " "
	for n := range root.Descendants() {
		attributes := map[string]string{}
		for _, a := range n.Attr {
			attributes[a.Key] = a.Val
		}
		switch {
		case n.Data == "a" && strings.HasPrefix(attributes["href"], "/"):
			p.links = append(p.links, textIn(n), attributes["href"])
		case n.Data == "form" && slices.Contains(strings.Fields(attributes["class"]), "action"):
			p.action = attributes["action"]
		case attributes["role"] == "alert" && attributes["id"] != "offline":
			p.alerts = append(p.alerts, textIn(n))
		case attributes["data-load"] != "":
			_, region := p.tab.fetch(attributes["data-load"], nil)
			p.add(region)
		case strings.Contains(attributes["data-events"], "/search"): // a live tail has no end
			p.addLastEvent(attributes["data-events"])
		}
	}
}

func (p *webPage) addLastEvent(address string) {
	_, stream := p.tab.fetch(address, nil)
	events := strings.Split(strings.TrimSpace(stream), "\n\n")
	var last struct{ HTML string }
	p.tab.check(json.Unmarshal([]byte(strings.TrimPrefix(events[len(events)-1], "data: ")), &last))
	p.add(last.HTML)
}

func textIn(n *html.Node) string {
	var words []string
	for d := range n.Descendants() {
		if d.Type == html.TextNode {
			words = append(words, strings.Fields(d.Data)...)
		}
	}
	return strings.Join(words, " ")
}

// shows is like c.wants for the text of the page.
func (p *webPage) shows(patterns ...string) *webPage {
	p.tab.wants(p.text, patterns...)
	return p
}

func (p *webPage) click(text string) *webPage {
	for link := range slices.Chunk(p.links, 2) {
		if link[0] == text {
			return p.tab.open(link[1])
		}
	}
	p.tab.fatalf("%s has no link %q:\n%s", p.address, text, clip(p.text))
	return nil
}

func (p *webPage) submit(fields ...string) *webPage {
	if p.action == "" {
		p.tab.fatalf("%s has no form:\n%s", p.address, clip(p.text))
	}
	return p.tab.open(p.action, fields...)
}

// confirm confirms a preview, and waits for the success of its job.
func (p *webPage) confirm(fields ...string) {
	p.shows("Preview").submit(append(fields, "", "")...) // without any field, the request would be a GET
	var job *webPage
	p.tab.soon(func() { job = p.tab.open(p.action).shows(`\b(Done|Failed)\b`) })
	job.shows(`\bDone\b`)
}

// walk follows all links from a page, and returns the pages. It opens one address for each path and set of parameters.
func (b tab) walk(start string) (pages []*webPage) {
	seen := map[string]bool{}
	for todo := []string{start}; len(todo) > 0; todo = todo[1:] {
		u, err := url.Parse(todo[0])
		b.check(err)
		shape := u.Path + "?" + strings.Join(slices.Sorted(maps.Keys(u.Query())), "&")
		if seen[shape] || strings.Contains(u.Path, "/topics/__") { // internal topics have the same pages as others
			continue
		}
		seen[shape] = true
		p := b.open(todo[0])
		pages = append(pages, p)
		for link := range slices.Chunk(p.links, 2) {
			todo = append(todo, link[1])
		}
	}
	return pages
}
