package web

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// planTimeout limits the time for a preview. A plan of moves reads the whole cluster.
const planTimeout = time.Minute

var errBusy = Invalid("The console is busy with other large actions. Try again later, or use gregor's commands.")

var errReadOnly = Forbidden("This console is read-only. Use gregor's commands to change the cluster.")

// Action is a change of the cluster in three steps: a form, a preview, and a job.
type Action struct {
	// Form returns the heading and the fields. The body is nil if the address says all; the preview is then shown at once.
	// After a wrong input Form is called again, and the fields show that input.
	Form func(*Request) (View, error)
	// Plan checks the input, and changes nothing. Its error appears above the form.
	Plan func(*Request) (Plan, error)
	// Needs hides the buttons for the action from other users. It is nil if brokers do not report the permission.
	Needs Permission
	// HasRecord allows an input of Settings.RecordBytes.
	HasRecord bool
}

// Plan is what an action will do. The console keeps it until the user confirms, so exactly the previewed commands run.
type Plan struct {
	Preview  templ.Component
	Commands []Command // run in order, until one fails; without any, the preview has no button
	Button   string    // such as "Create topic"
	// Destroys is a name that the user must type, if the action cannot be undone.
	Destroys string
	// IsUndoable asks for that name although the action can be undone for a time.
	IsUndoable bool
	// Check runs before the commands, and fails if the preview is outdated. It may be nil.
	Check func(context.Context, *kgo.Client) error
	// Next is the page that shows the result.
	Next string
}

// Action adds an action. Link to its path with [Button].
func (s *Site) Action(path string, a Action) {
	handle := func(w http.ResponseWriter, r *Request) {
		limited, cancel := r.WithTimeout(planTimeout)
		defer cancel()
		if view, err := a.step(w, limited); err != nil {
			r.Fail(w, err)
		} else {
			r.Show(w, view)
		}
	}
	s.needs["GET "+path] = a.Needs
	s.Stream("GET "+path, handle)
	s.Stream("POST "+path, handle)
}

// step returns the form or the preview.
func (a Action) step(w http.ResponseWriter, r *Request) (View, error) {
	if r.Site.ReadOnly {
		return View{}, errReadOnly
	}
	limit := int64(smallFormBytes)
	if a.HasRecord {
		limit = r.Site.RecordBytes()
		select {
		case r.Site.recordPreview <- struct{}{}:
			defer func() { <-r.Site.recordPreview }()
		case <-r.Context().Done():
			return View{}, errBusy
		}
	}
	if err := r.readForm(w, limit); err != nil {
		return View{}, err
	}
	if j := r.User.job(r.Param(editParam)); j != nil && r.Method != http.MethodPost {
		r.Form, r.PostForm = j.input, j.input
	}
	view, err := a.Form(r)
	if err != nil {
		return View{}, err
	}
	fields := view.Body
	if fields != nil && r.Method != http.MethodPost {
		view.Body = form(r, view, fields, nil)
		return view, nil
	}
	plan, err := a.Plan(r)
	switch {
	case err != nil && fields == nil:
		return View{}, err
	case err != nil:
		if view.Status, _ = statusOf(err); view.Status == http.StatusNotFound { // the form exists
			view.Status = http.StatusBadRequest
		}
		view.Body = form(r, view, fields, err)
	default:
		j := r.User.addJob(r, view, plan)
		if !r.Site.largeJobs.add(r.User, j, 8*r.Site.RecordBytes()) { // JSON needs up to six bytes for one
			return View{}, errBusy
		}
		view.Body = preview(r, j)
	}
	return view, nil
}

// Field returns the input of a field without surrounding blanks.
func (r *Request) Field(name string) string { return strings.TrimSpace(r.FormValue(name)) }

var groupedNumber = lazyregexp.New(`^-?[1-9]\d{0,2}(,\d{3})+$`)

// NumberField is like Field, but removes the commas of a number as [Number] shows it.
func (r *Request) NumberField(name string) string {
	if text := r.Field(name); groupedNumber.MatchString(text) {
		return strings.ReplaceAll(text, ",", "")
	}
	return r.Field(name)
}

// shown returns what a field shows: the user's input, else a parameter of the address, else the default.
func (r *Request) shown(f Field) string {
	if len(r.PostForm) > 0 || r.URL.Query().Has(f.Name) {
		return r.FormValue(f.Name)
	}
	return f.Default
}

// Field describes a field of a form.
type Field struct {
	Name, Label string
	Help        string // one sentence below the field
	Default     string // for a checkbox, "on" or ""
	Placeholder string
	Required    bool
}

// Option is a choice of a [Select].
type Option struct{ Value, Text string }

// backFrom returns the page above a view.
func backFrom(v View) string {
	if len(v.Parents) == 0 {
		return Overview.URL
	}
	return v.Parents[len(v.Parents)-1].URL
}
