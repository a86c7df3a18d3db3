package monitor

import (
	"net/http"
	"net/http/pprof"
	"runtime"
	"sync"
)

// contention is a profile of waiting goroutines. Recording it slows every wait, so it is recorded only while somebody asks for
// it. The rate is a setting of the process, which may have several nodes.
type contention struct {
	name   string
	record func(on bool)

	mu       sync.Mutex
	requests int
}

var contentionProfiles = []*contention{{name: "mutex", record: mutexRecorder()}, {name: "block", record: recordBlocking}}

// mutexRecorder returns a function that restores the former rate afterwards, because a program that embeds a node may have set one.
func mutexRecorder() func(on bool) {
	former := 0
	return func(on bool) {
		if on {
			former = runtime.SetMutexProfileFraction(1)
		} else {
			runtime.SetMutexProfileFraction(former)
		}
	}
}

// recordBlocking samples one wait for each 10 µs of waiting. The runtime does not tell the former rate.
func recordBlocking(on bool) {
	if on {
		runtime.SetBlockProfileRate(10_000)
	} else {
		runtime.SetBlockProfileRate(0)
	}
}

func (c *contention) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.FormValue("seconds") != "" {
		c.count(1)
		defer c.count(-1)
	}
	pprof.Handler(c.name).ServeHTTP(w, r)
}

func (c *contention) count(change int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.requests > 0
	if c.requests += change; was != (c.requests > 0) {
		c.record(!was)
	}
}
