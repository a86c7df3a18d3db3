package web

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/console/health"
)

// idleTimeout is the time after the last request at which a user's connections are closed.
const idleTimeout = time.Minute

// A request is repeated only a few times and soon, so that a broker that is down leaves time for the rest of a page.
const (
	maxRetries = 5
	retryDelay = 30 * time.Millisecond // times the number of the retry
)

var errLoggedOut = errors.New("the session has ended; log in again")

// User has the connections, jobs and cached results of one login. Users share nothing, because their permissions differ.
type User struct {
	Name       string // "" if the console has no logins
	Connection dial.Connection

	direct  dial.Connection // does not watch for brokers that hang
	ctx     context.Context // of the jobs; Close ends it
	cancel  context.CancelFunc
	running sync.WaitGroup // jobs

	mu        sync.Mutex
	monitor   *health.Monitor // nil while nobody looks
	borrowers int
	idle      *time.Timer
	kept      map[any]any
	jobs      []*job // oldest first
}

// NewUser returns a user, who connects at the first request. The caller must call Close.
func NewUser(name string, c dial.Connection) *User {
	u := &User{Name: name, Connection: c.AvoidingHungBrokers(), direct: c, kept: map[any]any{}}
	u.ctx, u.cancel = context.WithCancel(context.Background())
	return u
}

// Close cancels the user's jobs, waits until they have cleaned up, and closes the connections.
func (u *User) Close() {
	u.mu.Lock()
	u.cancel()
	m := u.monitor
	u.monitor = nil
	if u.idle != nil {
		u.idle.Stop()
	}
	u.mu.Unlock()
	u.running.Wait()
	if m != nil {
		m.Close()
	}
}

// borrow returns the user's monitor with its client. It stays open at least until release is called.
func (u *User) borrow(s *Site) (_ *health.Monitor, release func(), err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.ctx.Err() != nil {
		return nil, nil, errLoggedOut
	}
	if u.monitor == nil {
		maxBytes := int32(s.Fit(100<<20, 16<<20)) // of a response
		// kgo caches metadata for MetadataMinAge, and a page must find a topic that an action has just created.
		if u.monitor, err = health.Open(u.direct, s.Known, kgo.RequestRetries(maxRetries),
			kgo.BrokerMaxReadBytes(maxBytes), kgo.FetchMaxBytes(maxBytes),
			kgo.RetryBackoffFn(func(try int) time.Duration { return time.Duration(try) * retryDelay }), kgo.MetadataMinAge(10*time.Millisecond)); err != nil {
			return nil, nil, err
		}
	}
	u.borrowers++
	return u.monitor, u.release, nil
}

func (u *User) release() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.borrowers--; u.borrowers > 0 || u.monitor == nil {
		return
	}
	if u.idle == nil {
		u.idle = time.AfterFunc(idleTimeout, u.closeIfIdle)
	} else {
		u.idle.Reset(idleTimeout)
	}
}

func (u *User) closeIfIdle() {
	u.mu.Lock()
	m := u.monitor
	if u.borrowers > 0 || m == nil {
		u.mu.Unlock()
		return
	}
	u.monitor = nil
	u.mu.Unlock()
	m.Close()
}

// Kept returns the user's only value of type T, which begins as the zero value. Requests run concurrently, so T needs
// its own lock. T must bound its memory.
func Kept[T any](u *User) *T {
	u.mu.Lock()
	defer u.mu.Unlock()
	key := (*T)(nil)
	if u.kept[key] == nil {
		u.kept[key] = new(T)
	}
	return u.kept[key].(*T)
}
