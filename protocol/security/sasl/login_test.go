package sasl

import (
	"crypto/rand"
	"testing"
	"time"
)

// This test covers the class of Kafka's CVE-2017-12610: a login with PLAIN or SCRAM acts for another user.
func TestPlain(t *testing.T) {
	m := NewPlain(Passwords{"alice": "secret", "empty": ""}.Check)
	for message, want := range map[string]string{
		"\x00alice\x00secret":      "",
		"alice\x00alice\x00secret": "",
		"\x00alice\x00wrong":       "Authentication failed for user alice: Invalid username or password",
		"\x00bob\x00secret":        "Authentication failed for user bob: Invalid username or password",
		"\x00alice\x00":            "Authentication failed for user alice: password not specified",
		"\x00empty\x00":            "Authentication failed for user empty: password not specified",
		"\x00\x00secret":           "Authentication failed: username not specified",
		"bob\x00alice\x00secret":   "Authentication failed for user alice: Client requested an authorization id that is different from username",
		"alice\x00secret":          "Invalid SASL/PLAIN response: expected 3 tokens, got 2",
		"":                         "Invalid SASL/PLAIN response: expected 3 tokens, got 1",
		"a\x00b\x00c\x00d\x00e":    "Invalid SASL/PLAIN response: expected 3 tokens, got 4",
	} {
		_, who, err := m(nil).Step(0, []byte(message))
		if want == "" && (err != nil || who.Principal.String() != "User:alice") || want != "" && (err == nil || err.Error() != want || who != nil) {
			t.Errorf("%q: %v, %v", message, who, err)
		}
	}
}

// A session ends when the credentials expire, or after connections.max.reauth.ms if this is earlier.
func TestReauthentication(t *testing.T) {
	passwords := NewPlain(Passwords{"alice": "a", "bob": "b"}.Check)
	s := &Server{Mechanisms: []Enabled{{Name: Plain, Start: passwords, MaxSession: time.Minute}, {Name: "OTHER", Start: passwords}}}
	l, now := Login{}, time.Now()
	step := func(mechanism, message string) error {
		t.Helper()
		if !l.MayBegin(now) {
			t.Fatal("may not begin")
		}
		if err := l.Begin(s, mechanism, rand.Reader, now); err != nil {
			t.Fatal(err)
		}
		_, done, session, err := l.Step([]byte(message), now)
		if done != (err == nil) || done && session != time.Minute {
			t.Errorf("done %v, session %v, %v", done, session, err)
		}
		return err
	}
	if err := l.Begin(s, "NONE", rand.Reader, now); err == nil || l.InProgress() {
		t.Error("an unknown mechanism begins")
	}
	if err := step(Plain, "\x00alice\x00a"); err != nil || !l.LoggedIn() {
		t.Fatal(err)
	}
	if now = now.Add(time.Minute); l.Expired(now) || !l.Expired(now.Add(1)) {
		t.Error("the session does not last a minute")
	}
	if err := step(Plain, "\x00alice\x00a"); err != nil || l.Expired(now.Add(time.Minute)) {
		t.Errorf("re-authentication: %v", err)
	}
	if l.MayBegin(now.Add(time.Second - 1)) {
		t.Error("a client may re-authenticate twice a second")
	}
	now = now.Add(time.Second)
	if err := step(Plain, "\x00bob\x00b"); err == nil || err.Error() != "Cannot change principals during re-authentication from User.alice: User.bob" {
		t.Error(err)
	}
	now = now.Add(time.Second)
	if err := step("OTHER", "\x00alice\x00a"); err == nil || err.Error() != "SASL mechanism 'OTHER' requested by client is not supported for re-authentication of mechanism 'PLAIN'" {
		t.Error(err)
	}
}

func TestClientMayRenewAShortSession(t *testing.T) {
	now := time.Now()
	l := Login{who: user("alice"), again: now, expires: now.Add(500 * time.Millisecond)}
	if l.MayBegin(now.Add(100*time.Millisecond)) || !l.MayBegin(now.Add(400*time.Millisecond)) {
		t.Error("want a re-authentication only in the second half of the session")
	}
}

func TestSessionEndsWithTheCredentials(t *testing.T) {
	now := time.UnixMilli(1000)
	for _, tt := range []struct {
		most    time.Duration
		expires int64
		want    time.Duration
		limited bool
	}{{0, 0, 0, false}, {time.Second, 0, time.Second, true}, {0, 1500, 500 * time.Millisecond, true}, {time.Second, 1500, 500 * time.Millisecond, true},
		{time.Second, 9000, time.Second, true}, {time.Second, 500, 0, true}} {
		l := Login{mechanism: &Enabled{MaxSession: tt.most}}
		if got, limited := l.session(&Identity{Expires: tt.expires}, now); got != tt.want || limited != tt.limited {
			t.Errorf("%+v: %v, %v", tt, got, limited)
		}
	}
}
