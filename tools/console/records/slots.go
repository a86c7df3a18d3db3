package records

import (
	"fmt"
	"net/http"
	"sync"

	"github.com/gregorbroker/gregor/tools/console/web"
)

// The console may run inside a broker, so the number of readers is limited like the memory of each.
const (
	readersPerUser    = 4
	readersPerConsole = 12
)

// slots limits the readers of one kind that run at once.
type slots struct {
	what  string
	limit int // for the console

	mu     sync.Mutex
	total  int
	byUser map[*web.User]int // without zeros
}

// guard returns a handler that answers 429 at once if no slot is free.
func (s *slots) guard(handle handler) func(http.ResponseWriter, *web.Request) {
	return func(w http.ResponseWriter, r *web.Request) {
		if err := s.take(r.User); err != nil {
			w.Header().Set("Retry-After", "1")
			r.Show(w, web.View{Title: "Too many readers", Status: http.StatusTooManyRequests, Body: web.Problem(r, err)})
			return
		}
		defer s.release(r.User)
		if err := handle(w, r); err != nil {
			r.Fail(w, err)
		}
	}
}

func (s *slots) take(u *web.User) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.byUser[u] == readersPerUser:
		return fmt.Errorf("you are reading %d %s already; stop one of them, or try again later", readersPerUser, s.what)
	case s.total == s.limit:
		return fmt.Errorf("this console is reading %d %s already; try again later", s.limit, s.what)
	case s.byUser == nil:
		s.byUser = map[*web.User]int{}
	}
	s.total++
	s.byUser[u]++
	return nil
}

func (s *slots) release(u *web.User) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	if s.byUser[u]--; s.byUser[u] == 0 {
		delete(s.byUser, u)
	}
}
