package web

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
)

// idleTimeout is the time after the last request at which a user's connections are closed.
const idleTimeout = time.Minute

// A request is repeated only a few times and soon, so that a broker that is down leaves time for the rest of a page.
const (
	maxRetries = 5
	retryDelay = 30 * time.Millisecond // times the number of the retry
)

var errLoggedOut = errors.New("the login has ended; log in again")

// User has the connections, jobs and cached results of one login. Users share nothing, because their permissions differ.
type User struct {
	Name       string // "" if the console has no logins
	Connection client.Connection

	ctx     context.Context // of the jobs; Close ends it
	cancel  context.CancelFunc
	running sync.WaitGroup // jobs

	mu        sync.Mutex
	client    *kgo.Client // nil while nobody looks
	borrowers int
	idle      *time.Timer
	kept      map[any]any
	jobs      []*job // oldest first
}

// NewUser returns a user, who connects at the first request. The caller must call Close.
func NewUser(name string, c client.Connection) *User {
	u := &User{Name: name, Connection: c.AvoidingHungBrokers(), kept: map[any]any{}}
	u.ctx, u.cancel = context.WithCancel(context.Background())
	return u
}

// Close cancels the user's jobs, waits until they have cleaned up, and closes the connections.
func (u *User) Close() {
	u.mu.Lock()
	u.cancel()
	cl := u.client
	u.client = nil
	if u.idle != nil {
		u.idle.Stop()
	}
	u.mu.Unlock()
	u.running.Wait()
	if cl != nil {
		cl.Close()
	}
}

// borrow returns the user's client. It stays open at least until release is called.
func (u *User) borrow() (_ *kgo.Client, release func(), err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.ctx.Err() != nil {
		return nil, nil, errLoggedOut
	}
	if u.client == nil {
		// kgo caches metadata for MetadataMinAge, and a page must find a topic that an action has just created.
		if u.client, err = u.Connection.Open(kgo.RequestRetries(maxRetries),
			kgo.RetryBackoffFn(func(try int) time.Duration { return time.Duration(try) * retryDelay }), kgo.MetadataMinAge(10*time.Millisecond)); err != nil {
			return nil, nil, err
		}
	}
	u.borrowers++
	return u.client, u.release, nil
}

func (u *User) release() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.borrowers--; u.borrowers > 0 || u.client == nil {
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
	cl := u.client
	if u.borrowers > 0 || cl == nil {
		u.mu.Unlock()
		return
	}
	u.client = nil
	u.mu.Unlock()
	cl.Close()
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
