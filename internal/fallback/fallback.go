// Package fallback records what the process does without, because a call of the operating system has failed.
//
// The causes, such as a filter of system calls, apply to a whole process, and most callers have no logger. So there is
// one list for the process. Each of its nodes logs every entry once, and reports the list to doctor.
//
// Callers do not record an expected absence, such as that of an old kernel or of another kind of file system.
package fallback

import (
	"slices"
	"sync"
)

// Fallback is one lost feature. Its JSON is a part of a node's report.
type Fallback struct {
	// Effect says what the node does worse. It is a constant text, so that the list stays short.
	Effect string `json:"effect"`
	Error  string `json:"error"`
	Fix    string `json:"cure"`
}

var (
	mu       sync.Mutex
	recorded []Fallback // only grows
)

// Record adds an entry, unless the list has one with this effect.
func Record(effect string, err error, fix string) {
	mu.Lock()
	defer mu.Unlock()
	if !slices.ContainsFunc(recorded, func(f Fallback) bool { return f.Effect == effect }) {
		recorded = append(recorded, Fallback{Effect: effect, Error: err.Error(), Fix: fix})
	}
}

// RecordCall is Record for a system call that a sandbox has probably refused.
func RecordCall(effect string, err error, call string) {
	Record(effect, err, "Allow "+call+" in the unit's SystemCallFilter or the container's seccomp profile, and restart")
}

// All returns a copy of the list, oldest first.
func All() []Fallback {
	mu.Lock()
	defer mu.Unlock()
	return slices.Clone(recorded)
}
