package web

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"weak"
)

const (
	// fullMemory is the memory from which a console has its full limits.
	fullMemory = 1e9
	// smallFormBytes limits each form without a record.
	smallFormBytes = 64_000
	// maxQueryBytes limits a filter or search.
	maxQueryBytes = 1000
	// largeJobBytes is the size from which the input of a job counts for the limit of the console, and is not shown.
	largeJobBytes = 8 << 10
)

// Fit lowers a limit in proportion to the memory of the process, but not below `least`.
func (s Settings) Fit(full, least int64) int64 {
	if s.Memory <= 0 || s.Memory >= fullMemory {
		return full
	}
	return max(full*s.Memory/fullMemory, least)
}

// RecordBytes limits the form of a record, and a record that is sent again. The full limit has room for 1 MiB in percent encoding.
func (s Settings) RecordBytes() int64 { return s.Fit(4e6, 250e3) }

// readForm stops reading at the limit.
func (r *Request) readForm(w http.ResponseWriter, limit int64) error {
	if strings.HasPrefix(strings.ToLower(r.Header.Get("Content-Type")), "multipart/") { // FormValue would return empty fields after an error
		return Invalid("The form is malformed: send it as application/x-www-form-urlencoded.")
	}
	r.Body = http.MaxBytesReader(w, r.Body, limit)
	err := r.ParseForm()
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return Invalid("The form has more than %s. Shorten it, or use gregor's commands.", Bytes(limit))
	} else if err != nil {
		return Invalid("The form is malformed: %v", err)
	}
	return nil
}

// largeJobs limits the memory that the previews and results of all users keep.
type largeJobs struct {
	mu    sync.Mutex
	list  []largeJob // oldest first
	bytes int64
}

type largeJob struct {
	user  weak.Pointer[User] // a login that has ended must not stay in memory
	id    string
	bytes int64
}

// add drops the oldest jobs that do not run, until the sum is within the limit. It returns false if that has dropped j.
func (l *largeJobs) add(u *User, j *job, limit int64) bool {
	var size int64
	for name, values := range j.input {
		for _, value := range values {
			size += int64(len(name) + len(value) + 16)
		}
	}
	for _, c := range j.plan.Commands {
		size += int64(len(c.input))
	}
	if size < largeJobBytes {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes += size
	l.list = slices.DeleteFunc(append(l.list, largeJob{weak.Make(u), j.id, size}), func(old largeJob) bool {
		if owner := old.user.Value(); l.bytes <= limit || owner != nil && !owner.dropJob(old.id) {
			return false
		}
		l.bytes -= old.bytes
		return true
	})
	return u.job(j.id) != nil
}
