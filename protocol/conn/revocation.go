package conn

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
)

const (
	// reviewDelay lets one review serve many changes.
	reviewDelay = 500 * time.Millisecond
	// RevocationGrace is the time for which a revoked connection is still served. Administrators need several requests
	// to change their own passwords, and a file that was read while it was being written is complete by then.
	RevocationGrace = 3 * time.Second
	// revokedDrainTime is the time in which a revoked connection gets the replies to its last requests. A client whose
	// password was only stored again thus connects again without a failed request.
	revokedDrainTime = 2 * time.Second
	// MaxAcknowledgeTime is the longest time for which a revoked connection stays open for the acknowledgements of its
	// running jobs. It equals the wait of a broker that stops.
	MaxAcknowledgeTime = 25 * time.Second
	acknowledgePoll    = 100 * time.Millisecond
)

// errRevokedRequester has no grace, because the new token would outlive the revocation by days.
var errRevokedRequester = refusal.Revoked.Wrap(errors.New("a client with a revoked credential asks for a delegation token"))

// revocable is a connection whose client has credentials.
type revocable interface {
	// checkRevoked returns an error if one of the credentials was taken away.
	checkRevoked() error
	closeRevoked(error)
}

// ReviewCredentials closes, within seconds, the connections whose password, delegation token or certificate was taken
// away. It does not block. The review visits every connection, so call it only after such a change.
func (s *Server) ReviewCredentials() {
	if s.isReviewDue.Swap(true) {
		return
	}
	time.AfterFunc(reviewDelay, func() {
		s.isReviewDue.Store(false)
		review(s.revocables()...)
	})
}

func (s *Server) revocables() []revocable {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]revocable, 0, len(s.conns)+len(s.httpConns))
	for c := range s.conns {
		all = append(all, c)
	}
	for _, c := range s.httpConns {
		all = append(all, c)
	}
	return all
}

// review closes the connections that are revoked now, and still are after RevocationGrace.
func review(all ...revocable) {
	revoked := slices.DeleteFunc(all, func(c revocable) bool { return c.checkRevoked() == nil })
	if len(revoked) == 0 {
		return
	}
	time.AfterFunc(RevocationGrace, func() {
		for _, c := range revoked {
			if err := c.checkRevoked(); err != nil {
				c.closeRevoked(refusal.Revoked.Wrap(err))
			}
		}
	})
}

func (c *Conn) checkRevoked() error {
	security := c.ln.options.Security
	if who := c.identity.Load(); who != nil {
		if err := security.Sasl().CheckRevoked(who); err != nil {
			return err
		}
	}
	if certificate := c.certificate.Load(); certificate != nil {
		return certificate.checkRevoked(security)
	}
	return nil
}

func (c *Conn) closeRevoked(err error) {
	c.mu.Lock()
	hasEnded := c.ended
	c.mu.Unlock()
	if hasEnded || c.isRevoked.Swap(true) {
		return
	}
	c.refuse(err)
	if hasJobs := c.hasJobs.Load(); hasJobs != nil {
		c.awaitAcknowledgements(*hasJobs, time.Now().Add(MaxAcknowledgeTime))
		return
	}
	c.drainRevoked()
}

// awaitAcknowledgements waits before its first check too, because a fetch may be acquiring jobs when isRevoked is set.
func (c *Conn) awaitAcknowledgements(hasJobs func() bool, deadline time.Time) {
	time.AfterFunc(acknowledgePoll, func() {
		if hasJobs() && time.Now().Before(deadline) {
			c.awaitAcknowledgements(hasJobs, deadline)
			return
		}
		c.drainRevoked()
	})
}

func (c *Conn) drainRevoked() {
	c.beginDrain()
	time.AfterFunc(revokedDrainTime, func() { c.end(errClosing) })
}

// WatchJobs delays the close after a revocation while hasJobs returns true, for at most MaxAcknowledgeTime. Clients drop
// the acknowledgements of a closed connection, and a node cannot tell a new salt from a new password.
func (c *Conn) WatchJobs(hasJobs func() bool) { c.hasJobs.Store(&hasJobs) }

// IsRevoked reports whether the connection is open only for acknowledgements. It must get no more records.
func (c *Conn) IsRevoked() bool { return c.isRevoked.Load() }

// isServedWhenRevoked reports whether a request carries acknowledgements, or is one that a worker sends to any broker
// in the background. All other requests close a revoked connection.
func isServedWhenRevoked(key apikey.Key) bool {
	switch key {
	case apikey.ShareFetch, apikey.ShareAcknowledge, apikey.Metadata, apikey.FindCoordinator,
		apikey.GetTelemetrySubscriptions, apikey.PushTelemetry:
		return true
	}
	return false
}

// clientCertificate is the chain that a client has presented.
type clientCertificate struct {
	chain []*x509.Certificate
	// acceptedBy is the last configuration that has accepted the chain, so that a review after a change of passwords
	// verifies no signatures.
	acceptedBy atomic.Pointer[tls.Config]
}

func (c *clientCertificate) checkRevoked(s *Security) error {
	config := s.ServerTLS()
	if s.CheckRevoked == nil || config == c.acceptedBy.Load() {
		return nil
	}
	err := s.CheckRevoked(c.chain)
	if err == nil {
		c.acceptedBy.Store(config)
	}
	return err
}
