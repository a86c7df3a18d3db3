// Package web has what the pages of the console share: routes, the frame and components of a page, lists, charts,
// and actions.
//
// A page is a function from a [Request] to a [View]. It reads the cluster with the Kafka client of the user. A page
// changes nothing: an [Action] plans commands of gregor, shows them, and runs them as a job after the user has confirmed.
package web

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/a-h/templ"
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/console/health"
)

// pageTimeout limits the time that a page waits for the cluster. It then shows what it has.
const pageTimeout = 10 * time.Second

// Settings are the same for all users of a console.
type Settings struct {
	ReadOnly    bool // all actions are refused
	HideRecords bool // no page shows keys, values or headers
	// Cluster names the cluster on every page.
	Cluster Cluster
	// ClientFlags are added to the commands that pages show, such as -b broker:9092.
	ClientFlags []string
	// Memory is the number of bytes that Go may use in this process; 0 = no limit.
	Memory int64
	// Known has the brokers that were found so far; nil = none.
	Known *health.Known
	// Commands returns a new tree of the commands that actions may run.
	Commands func() *cobra.Command
}

// Site has the routes of a console.
type Site struct {
	Settings
	mux   *http.ServeMux
	needs map[string]Permission // by the pattern of an action
	// recordPreview has an element while a preview with a record is prepared, which takes many times its size.
	recordPreview chan struct{}
	largeJobs     largeJobs
}

// NewSite returns a site that has only the pages of jobs.
func NewSite(settings Settings) *Site {
	s := &Site{Settings: settings, mux: http.NewServeMux(), needs: map[string]Permission{}, recordPreview: make(chan struct{}, 1)}
	s.Known = cmp.Or(s.Known, new(health.Known))
	s.Fragment("/causes", func(r *Request) templ.Component {
		return templ.Join(causes(r, r.Health()), runningJobs(r, r.Param(shownJobParam)))
	})
	s.addJobRoutes()
	s.Page("/", func(*Request) (View, error) { return View{}, NotFound("There is no page at this address.") })
	return s
}

type userKey struct{}

// Serve answers a request for a user. The caller has checked the user's login, and the request's host and origin.
func (s *Site) Serve(w http.ResponseWriter, r *http.Request, u *User) {
	s.mux.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), userKey{}, u)))
}

// View is a page without its frame.
type View struct {
	Title   string // the heading; it may be a name from the cluster
	Parents []Link // the pages above this one; the first is the section of the navigation
	Body    templ.Component
	Status  int // of HTTP; 0 = 200
}

// Link is a text with an address.
type Link struct{ Text, URL string }

// Stream adds a route whose handler writes the response itself, for as long as the browser listens.
// The pattern is one of http.ServeMux.
func (s *Site) Stream(pattern string, handle func(http.ResponseWriter, *Request)) {
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, hr *http.Request) {
		r := &Request{Request: hr, Site: s, User: hr.Context().Value(userKey{}).(*User), allowed: map[string]operations{}}
		if r.Method != http.MethodPost {
			r.Body = http.NoBody // FormValue would read a multipart body of any size
		}
		m, release, err := r.User.borrow(s)
		if err != nil {
			r.Fail(w, err)
			return
		}
		defer release()
		defer m.Watch()()
		r.Monitor, r.Client = m, m.Client
		if len(r.Param("q")) > maxQueryBytes {
			r.Fail(w, Invalid("The filter or search has more than %s bytes. Shorten it.", Number(maxQueryBytes)))
			return
		}
		handle(w, r)
	})
}

// Page adds a page. An error replaces the whole page. A page with a partial result shows its error with [Problem].
func (s *Site) Page(path string, page func(*Request) (View, error)) {
	s.page("GET "+path, page)
}

func (s *Site) page(pattern string, page func(*Request) (View, error)) {
	s.Stream(pattern, func(w http.ResponseWriter, r *Request) {
		limited, cancel := r.WithTimeout(pageTimeout)
		defer cancel()
		if view, err := page(limited); err != nil {
			r.Fail(w, err)
		} else {
			r.Show(w, view)
		}
	})
}

// Fragment adds the content of a [Region] that is loaded after its page.
func (s *Site) Fragment(path string, content func(*Request) templ.Component) {
	s.Stream("GET "+path, func(w http.ResponseWriter, r *Request) {
		limited, cancel := r.WithTimeout(pageTimeout)
		defer cancel()
		Write(w, http.StatusOK, content(limited))
	})
}

// Show writes a page with its frame.
func (r *Request) Show(w http.ResponseWriter, v View) {
	Write(w, max(v.Status, http.StatusOK), frame(r, v))
}

// Fail writes the page for an error.
func (r *Request) Fail(w http.ResponseWriter, err error) {
	status, title := statusOf(err)
	r.Show(w, View{Title: title, Status: status, Body: failure(r, err)})
}

// Write writes a component as the response. It renders first, so that an error cannot leave half a page.
func Write(w http.ResponseWriter, status int, c templ.Component) {
	html, err := Render(w, c)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, html) // it fails only if the browser has left
}

// Cluster tells the user which cluster a console shows.
type Cluster struct {
	Name      string // "" if it has none
	Addresses string
}

// title returns the title of a page. The name tells the tabs of several consoles apart.
func (c Cluster) title(page string) string {
	if c.Name == "" {
		return Text(page) + " · gregor"
	}
	return Text(page) + " · " + Text(c.Name) + " · gregor"
}
