package sasl

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// Server has the mechanisms that the clients of a listener may use. It must not be changed.
type Server struct {
	Mechanisms []Enabled
}

// Enabled is a mechanism of a listener.
type Enabled struct {
	Name  string
	Start Mechanism
	// MaxSession is the time after which a client must authenticate again
	// (connections.max.reauth.ms); 0 for no limit.
	MaxSession time.Duration
	// IsCurrent reports whether the credential of an earlier login is still valid; nil = it always is.
	IsCurrent func(*Identity) bool
}

// Names returns the names of the mechanisms.
func (s *Server) Names() (names []string) {
	for i := range s.Mechanisms {
		names = append(names, s.Mechanisms[i].Name)
	}
	return names
}

// minReauthInterval is the least time between two re-authentications, as in Kafka.
const minReauthInterval = time.Second

// ErrUnknownMechanism is the error of a handshake with a mechanism that is not enabled.
var ErrUnknownMechanism = errors.New("the SASL mechanism is not enabled")

// Login is the login state of a connection. A handshake selects a mechanism, and an exchange of
// messages follows (KIP-43, KIP-152). If the session has a time limit, the client must repeat both
// steps on the open connection before the session ends (KIP-368).
type Login struct {
	exchange  Exchange // nil: none is in progress
	mechanism *Enabled // of the current exchange, or of the last one if none is in progress

	who     *Identity // of the last login; nil before the first
	expires time.Time // the end of the session; zero for none
	again   time.Time // when the last re-authentication began
}

// InProgress reports whether the next request must be a message of an exchange.
func (l *Login) InProgress() bool { return l.exchange != nil }

// LoggedIn reports whether the client has authenticated. It stays true during a re-authentication.
func (l *Login) LoggedIn() bool { return l.who != nil }

// Expired reports whether the session has ended and the client has not authenticated again in time.
func (l *Login) Expired(now time.Time) bool { return !l.expires.IsZero() && now.After(l.expires) }

// MayBegin reports whether the client may begin an exchange now. Before the first login this is always
// allowed. Later it is allowed only if the session has a time limit, and if the last re-authentication
// began at least minReauthInterval ago. Unlike in Kafka, half of a shorter session is enough: a client
// gets one if it authenticates again just before it renews its token.
func (l *Login) MayBegin(now time.Time) bool {
	if l.who == nil {
		return true
	}
	return !l.expires.IsZero() && now.Sub(l.again) >= min(minReauthInterval, l.expires.Sub(l.again)/2)
}

// Begin starts an exchange with a mechanism.
func (l *Login) Begin(s *Server, mechanism string, random io.Reader, now time.Time) error {
	i := slices.IndexFunc(s.Mechanisms, func(e Enabled) bool { return e.Name == mechanism })
	if i < 0 {
		return fmt.Errorf("%w: %.40q", ErrUnknownMechanism, mechanism)
	}
	if l.who != nil {
		l.again = now
	}
	l.mechanism = &s.Mechanisms[i]
	l.exchange = l.mechanism.Start(random)
	return nil
}

// Step handles a message of the exchange and returns the answer. When the client has authenticated,
// `done` is true, and `session` is the time after which the client must authenticate again; 0 means
// never. After an error the connection must be closed; Explain returns the text for the client.
func (l *Login) Step(message []byte, now time.Time) (answer []byte, done bool, session time.Duration, err error) {
	if l.who != nil && l.who.mechanism != l.mechanism.Name {
		return nil, false, 0, refusef("SASL mechanism '%s' requested by client is not supported for re-authentication of mechanism '%s'", l.mechanism.Name, l.who.mechanism)
	}
	answer, id, err := l.exchange.Step(now.UnixMilli(), message)
	if err != nil || id == nil {
		return answer, false, 0, err
	}
	if l.who != nil && (l.who.Principal.Type != id.Principal.Type || l.who.Principal.Name != id.Principal.Name) {
		return nil, false, 0, refusef("Cannot change principals during re-authentication from %s.%s: %s.%s",
			l.who.Principal.Type, l.who.Principal.Name, id.Principal.Type, id.Principal.Name)
	}
	id.mechanism = l.mechanism.Name
	l.who, l.exchange = id, nil
	session, limited := l.session(id, now)
	l.expires = time.Time{}
	if limited {
		l.expires = now.Add(session)
	}
	return answer, true, session, nil
}

// session returns how long the client may use the connection before it must authenticate again.
func (l *Login) session(id *Identity, now time.Time) (session time.Duration, limited bool) {
	session, limited = l.mechanism.MaxSession, l.mechanism.MaxSession > 0
	if id.Expires == 0 {
		return session, limited
	}
	left := max(0, time.UnixMilli(id.Expires).Sub(now))
	if !limited {
		return left, true
	}
	return min(left, session), true
}

// Mechanism returns the name of the mechanism of the last exchange; "" if none has begun.
func (l *Login) Mechanism() string {
	if l.mechanism == nil {
		return ""
	}
	return l.mechanism.Name
}

// Repeated reports whether the last exchange was a re-authentication.
func (l *Login) Repeated() bool { return !l.again.IsZero() }

// Identity returns the client of the last login, which must not be changed.
func (l *Login) Identity() *Identity { return l.who }

// End returns the time at which the session ends; zero for never.
func (l *Login) End() time.Time { return l.expires }

// Explain returns the text for the client about an error of Step. Only a Refusal is passed on: any
// other text could say whether a user exists.
func (l *Login) Explain(err error) string {
	var refusal Refusal
	if errors.As(err, &refusal) {
		return string(refusal)
	}
	phase := "authentication"
	if l.who != nil {
		phase = "re-authentication"
	}
	return fmt.Sprintf("Authentication failed during %s due to invalid credentials with SASL mechanism %s", phase, l.mechanism.Name)
}
