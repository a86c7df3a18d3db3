package web

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/a-h/templ"

	"github.com/gregorbroker/gregor/tools/admin/moves"
)

const (
	maxJobs        = 32       // per user; the oldest previews and results are dropped
	maxRunningJobs = 8        // per user
	maxOutputBytes = 64 << 10 // per job; the end is kept
	// previewLifetime is the time after which a preview can no longer be confirmed.
	previewLifetime = 15 * time.Minute
	// quickJob is the time for which a confirmation waits for the result, before it shows the progress instead.
	quickJob = 2 * time.Second
	// doneParam names the job whose result a page shows at its top.
	doneParam = "done"
	// editParam names the job whose input a form shows again.
	editParam = "edit"
	// shownJobParam names the job that the top of a page leaves out, because the page shows it.
	shownJobParam = "job"
)

type jobState int

const (
	planned jobState = iota
	running
	succeeded
	failed
	cancelled
)

// job is a plan from its preview to its result.
type job struct {
	id      string
	view    View // of the action, without a body
	plan    Plan
	input   url.Values // of the action's form
	editURL string     // "" if the action has no form
	created time.Time
	done    chan struct{}

	mu     sync.Mutex
	state  jobState
	cancel context.CancelFunc // set when it starts
	output []byte
	err    error
}

// Write appends to the job's output.
func (j *job) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.output = append(j.output, p...)
	if extra := len(j.output) - maxOutputBytes; extra > 0 {
		j.output = j.output[extra+bytes.IndexByte(j.output[extra:], '\n')+1:]
	}
	return len(p), nil
}

// jobStatus is a job at one moment.
type jobStatus struct {
	state  jobState
	output string
	err    error
}

func (j *job) status() jobStatus {
	j.mu.Lock()
	defer j.mu.Unlock()
	lines := strings.Split(strings.TrimSpace(string(j.output)), "\n")
	for i := range lines {
		lines[i] = Text(lines[i])
	}
	return jobStatus{j.state, strings.Join(lines, "\n"), j.err}
}

func (j *job) isRunning() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state == running
}

func (j *job) url() string { return "/jobs/" + j.id }

// shownJob returns the id of the job whose page is requested, or "".
func (r *Request) shownJob() string {
	if id, isJob := strings.CutPrefix(r.URL.Path, "/jobs/"); isJob {
		return id
	}
	return ""
}

func (u *User) addJob(r *Request, view View, plan Plan) *job {
	j := &job{id: rand.Text(), view: view, plan: plan, input: r.Form, created: time.Now(), done: make(chan struct{})}
	if view.Body != nil {
		j.view.Body, j.editURL = nil, r.With(editParam, j.id)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.jobs) == maxJobs {
		i := slices.IndexFunc(u.jobs, func(j *job) bool { return !j.isRunning() })
		u.jobs = slices.Delete(u.jobs, i, i+1)
	}
	u.jobs = append(u.jobs, j)
	return j
}

// job returns nil if the user has no job with this id.
func (u *User) job(id string) *job {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.IndexFunc(u.jobs, func(j *job) bool { return j.id == id }); i >= 0 {
		return u.jobs[i]
	}
	return nil
}

// dropJob returns false if the job is kept, because it runs.
func (u *User) dropJob(id string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.jobs = slices.DeleteFunc(u.jobs, func(j *job) bool { return j.id == id && !j.isRunning() })
	return !slices.ContainsFunc(u.jobs, func(j *job) bool { return j.id == id })
}

func (u *User) runningJobs() []*job {
	u.mu.Lock()
	defer u.mu.Unlock()
	return stillRunning(u.jobs)
}

func stillRunning(jobs []*job) []*job {
	return slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return !j.isRunning() })
}

var errNoJob = NotFound("This preview or result has expired. Start the action again.")

var errUnknownJob = NotFound("This preview or result has expired, or belongs to another login. " +
	"An action stops with its console, so check its result. The page Moves shows a drain that has not finished.")

// start runs a job in the background. A job runs once, so a second click does nothing.
func (u *User) start(s *Site, j *job) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	busy := len(stillRunning(u.jobs))
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.state != planned:
		return nil
	case u.ctx.Err() != nil:
		return errLoggedOut
	case time.Since(j.created) > previewLifetime || !slices.Contains(u.jobs, j):
		return errNoJob
	case busy >= maxRunningJobs:
		return Invalid("%d actions are running already. Wait for one of them, or cancel it.", busy)
	}
	ctx, cancel := context.WithCancel(u.ctx)
	j.state, j.cancel = running, cancel
	u.running.Go(func() {
		defer close(j.done)
		defer cancel()
		err := u.runPlan(ctx, s, j)
		j.mu.Lock()
		defer j.mu.Unlock()
		switch j.err = err; {
		case err == nil:
			j.state = succeeded
		case ctx.Err() != nil, errors.Is(err, moves.ErrCancelled):
			j.state = cancelled
		default:
			j.state = failed
		}
	})
	return nil
}

func (u *User) runPlan(ctx context.Context, s *Site, j *job) (err error) {
	defer func() {
		if bug := recover(); bug != nil { // the process may be a node
			err = fmt.Errorf("the action has a bug, and may have made a part of its changes; please report it: %v", bug)
		}
	}()
	m, release, err := u.borrow(s)
	if err != nil {
		return err
	}
	defer release()
	if j.plan.Check != nil {
		if err := j.plan.Check(ctx, m.Client); err != nil {
			return errors.Join(errors.New("nothing was changed"), err)
		}
	}
	for _, c := range j.plan.Commands {
		if err := s.run(ctx, u, m.State(), c, j, j); err != nil {
			return err
		}
	}
	return nil
}

func (s *Site) addJobRoutes() {
	s.Page("/jobs/{id}", func(r *Request) (View, error) {
		j := r.User.job(r.PathValue("id"))
		if j == nil {
			return View{}, errUnknownJob
		}
		view, status := j.view, j.status()
		if view.Body = progress(r, j, status); status.state == planned {
			view.Body = preview(r, j)
		}
		return view, nil
	})
	s.Stream("POST /jobs/{id}", confirmJob)
	s.Stream("POST /jobs/{id}/cancel", cancelJob)
}

func confirmJob(w http.ResponseWriter, r *Request) {
	j := r.User.job(r.PathValue("id"))
	err := r.readForm(w, smallFormBytes)
	switch {
	case err != nil:
	case j == nil || j.plan.Commands == nil && j.plan.Check == nil:
		err = errNoJob
	case r.Field("confirm") != j.typedName():
		view := j.view
		mismatch := Invalid("Nothing was changed, because the name that you typed does not match.")
		view.Status, view.Body = http.StatusBadRequest, templ.Join(Problem(r, mismatch), preview(r, j))
		r.Show(w, view)
		return
	default:
		err = r.User.start(r.Site, j)
	}
	if err != nil {
		r.Fail(w, err)
		return
	}
	j.wait(r.Context())
	next := j.url()
	if j.status().state == succeeded {
		next = j.resultURL()
	}
	http.Redirect(w, r.Request, next, http.StatusSeeOther)
}

func cancelJob(w http.ResponseWriter, r *Request) {
	j := r.User.job(r.PathValue("id"))
	if j == nil {
		r.Fail(w, errNoJob)
		return
	}
	if j.isRunning() {
		j.cancel()
		j.wait(r.Context())
	}
	http.Redirect(w, r.Request, j.url(), http.StatusSeeOther)
}

func (j *job) wait(ctx context.Context) {
	select {
	case <-j.done:
	case <-ctx.Done():
	case <-time.After(quickJob):
	}
}

// typedName returns what the user must type to confirm; "" if nothing.
func (j *job) typedName() string {
	const longest = 80
	name := []rune(strings.TrimSpace(Text(j.plan.Destroys)))
	return strings.TrimSpace(string(name[:min(len(name), longest)]))
}

func (j *job) resultURL() string {
	path, query, _ := strings.Cut(j.plan.Next, "?")
	values, _ := url.ParseQuery(query)
	return address(path, values, []string{doneParam, j.id})
}

func (s jobStatus) refreshInterval() time.Duration {
	if s.state == running {
		return time.Second
	}
	return 0
}
