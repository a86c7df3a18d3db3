package console

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

const (
	idleLifetime = time.Hour      // after the last request or action
	maxLifetime  = 12 * time.Hour // after the login
	// verifyInterval is the time after which the credentials of a login in use are verified again, because pages keep
	// results that need no request to a broker.
	verifyInterval = 10 * time.Second
	// verifyTimeout limits the time for which requests wait for that.
	verifyTimeout    = 5 * time.Second
	maxLogins        = 256
	maxLoginsPerUser = 16
)

// login is the state that a cookie stands for. Its visitor's context ends when the cookie is no longer valid.
type login struct {
	*visitor
	id string
	// owner is the user's name, or "" for a delegation token, because one user can create any number of those.
	owner   string
	verify  func(context.Context) error
	refused atomic.Bool // a broker has refused the credentials since they were verified

	// logins.mu guards the fields below.
	began, used, verified time.Time
	verifying             chan struct{} // closed at the end of the verification in progress; nil if there is none
	timer                 *time.Timer   // calls review
	inUse                 bool          // the timer waits for the next verification, and not for the expiry
}

func (l *login) expiry() time.Time {
	idle, last := l.used.Add(idleLifetime), l.began.Add(maxLifetime)
	if idle.Before(last) {
		return idle
	}
	return last
}

// logins are the logins of a console.
type logins struct {
	log     *zap.Logger
	closing sync.WaitGroup // users whose jobs clean up

	mu   sync.Mutex
	byID map[string]*login // nil after close
}

func newLogins(log *zap.Logger) *logins { return &logins{log: log, byID: map[string]*login{}} }

// add gives a login its id. It returns false if the console is closed.
func (s *logins) add(l *login) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		return false
	}
	if other := s.displacedBy(l); other != nil {
		s.endLocked(other, "there are too many logins")
	}
	now := time.Now()
	l.id, l.began, l.used, l.verified = rand.Text(), now, now, now
	l.timer = time.AfterFunc(idleLifetime, func() { s.review(l) })
	s.byID[l.id] = l
	return true
}

// displacedBy returns the login that must make room for a new one, or nil. It belongs to the same user, or else to the
// owner with the most logins, so that one user cannot end the logins of all others.
func (s *logins) displacedBy(added *login) (oldest *login) {
	ofUser, ofOwner, most := 0, map[string]int{added.owner: 1}, 1
	for _, l := range s.byID {
		if l.user.Name == added.user.Name {
			ofUser++
		}
		ofOwner[l.owner]++
		most = max(most, ofOwner[l.owner])
	}
	for _, l := range s.byID {
		eligible := len(s.byID) >= maxLogins && ofOwner[l.owner] == most
		if ofUser >= maxLoginsPerUser {
			eligible = l.user.Name == added.user.Name
		}
		if eligible && (oldest == nil || l.used.Before(oldest.used)) {
			oldest = l
		}
	}
	return oldest
}

// use returns the login for a request with a cookie, or nil if it has ended.
func (s *logins) use(id string) *login {
	s.mu.Lock()
	l, now := s.byID[id], time.Now()
	if l == nil || l.ctx.Err() != nil || !now.Before(l.expiry()) {
		s.mu.Unlock()
		return nil
	}
	if l.used = now; !l.inUse {
		l.inUse = true
		l.timer.Reset(verifyInterval)
	}
	s.mu.Unlock()
	if s.verifyIfDue(l); l.ctx.Err() != nil {
		return nil
	}
	return l
}

// verifyIfDue ends a login whose credentials the cluster no longer accepts. A cluster that does not answer ends no
// login, because the console is needed most at that time.
func (s *logins) verifyIfDue(l *login) {
	s.mu.Lock()
	done := l.verifying
	starts := done == nil && (l.refused.Swap(false) || time.Since(l.verified) >= verifyInterval)
	if starts {
		done = make(chan struct{})
		l.verifying = done
	}
	s.mu.Unlock()
	if !starts {
		if done != nil {
			<-done
		}
		return
	}
	defer close(done)
	ctx, cancel := context.WithTimeout(context.Background(), verifyTimeout)
	defer cancel()
	err := l.verify(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.verified, l.verifying = time.Now(), nil; isRefusal(err) {
		s.endLocked(l, "the cluster no longer accepts the password or token")
	}
}

// review ends a login that has expired, and verifies one that has a stream or a job. A job outlives the expiry, so
// that a balance of many hours is finished.
func (s *logins) review(l *login) {
	s.mu.Lock()
	now, busy := time.Now(), l.requests.Load() > 0 || l.user.HasRunningJob()
	if busy {
		l.used = now
	}
	l.inUse = now.Sub(l.used) < verifyInterval // a request that has just passed use is not counted yet
	if !now.Before(l.expiry()) {
		l.cancel()
	}
	verifies := false
	switch {
	case s.byID[l.id] == nil:
	case l.ctx.Err() != nil && !l.user.HasRunningJob():
		s.endLocked(l, "it has expired")
	case l.inUse:
		verifies = busy
		l.timer.Reset(verifyInterval)
	default:
		l.timer.Reset(l.expiry().Sub(now))
	}
	s.mu.Unlock()
	if verifies {
		s.verifyIfDue(l)
	}
}

// end ends a login with its requests and jobs.
func (s *logins) end(l *login, reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(l, reason)
}

func (s *logins) endLocked(l *login, reason string) {
	if s.byID[l.id] == nil {
		return
	}
	delete(s.byID, l.id)
	l.timer.Stop()
	l.cancel()
	s.closing.Go(func() {
		s.log.Info("A console session has ended", zap.String("user", l.user.Name), zap.String("reason", reason))
		l.user.Close()
	})
}

func (s *logins) close() {
	s.mu.Lock()
	for _, l := range s.byID {
		s.endLocked(l, "the console stops")
	}
	s.byID = nil
	s.mu.Unlock()
	s.closing.Wait()
}
