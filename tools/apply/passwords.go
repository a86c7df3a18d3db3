package apply

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/apply/plan"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// saltPrefix precedes the random part of each salt that this package stores. Other tools choose a new salt with a new
// password, so the credential itself shows whether it was set manually. Clusters store the prefix, so it must not change.
const saltPrefix = "apply1"

// usersPerRequest is far below the records that a controller writes for one request.
const usersPerRequest = 1000

func mechanismOf(c user.StoredCredential) string { return kadm.ScramMechanism(c.Mechanism).String() }

func (r *reader) readUsers(ctx context.Context, declared []spec.User) error {
	stored, err := transfer.Users(ctx, r.Client)
	if err != nil {
		return during("read the users", err)
	}
	passwords := map[string]string{}
	for _, u := range declared {
		passwords[u.Name] = string(u.Password)
	}
	r.state.Users = map[string]plan.User{}
	for name, credentials := range stored {
		if strings.HasSuffix(name, sasl.SecondPasswordSuffix) {
			continue
		}
		second := stored[name+sasl.SecondPasswordSuffix]
		u := plan.User{Iterations: map[string]int32{}, IsRotating: len(second) > 0}
		for _, c := range credentials {
			u.Iterations[mechanismOf(c)] = c.Iterations
			result, salt, err := r.compare(ctx, c, second, passwords[name])
			if err != nil {
				return during("compare the password of "+name, err)
			}
			u.Password = max(u.Password, result)
			if result != plan.Unknown && !bytes.HasPrefix(salt, []byte(saltPrefix)) {
				u.IsManual = true
			}
		}
		r.state.Users[name] = u
	}
	return nil
}

// compare reports whether a password authenticates with one mechanism. A valid second password counts, as in a login.
func (r *reader) compare(
	ctx context.Context, c user.StoredCredential, second []user.StoredCredential, password string,
) (_ plan.Comparison, salt []byte, _ error) {
	if password == "" {
		return plan.Unknown, nil, nil
	}
	if c.Keys == nil {
		return r.tryLogin(ctx, c, password)
	}
	hash := sasl.Hashes[mechanismOf(c)]
	_, _, salt, _ = extensions.ScramKeys(c.Keys).Split(hash.Size())
	for _, candidate := range append([]user.StoredCredential{c}, second...) {
		stored, server, _, _ := extensions.ScramKeys(candidate.Keys).Split(hash.Size())
		if hash.Matches(sasl.Credential{Salt: salt, StoredKey: stored, ServerKey: server, Iterations: int(c.Iterations)}, password) {
			return plan.Same, salt, nil
		}
	}
	return plan.Different, salt, nil
}

// tryLogin authenticates as the user, on the caller's listener. SCRAM does not send the password.
func (r *reader) tryLogin(
	ctx context.Context, c user.StoredCredential, password string,
) (_ plan.Comparison, salt []byte, _ error) {
	dialer := *r.Dialer
	if dialer.Security == nil || dialer.Security.Login == nil {
		return plan.Unknown, nil, nil
	}
	mechanism := mechanismOf(c)
	recordSalt := func(sent []byte, iterations int) ([]byte, error) {
		salt = sent
		return sasl.Hashes[mechanism].SaltPassword(password, sent, iterations)
	}
	login := &conn.ClientLogin{Mechanism: mechanism, Start: func(context.Context, string) (sasl.Client, error) {
		return sasl.NewSaltedScramClient(mechanism, c.User, recordSalt, false, rand.Reader), nil
	}}
	dialer.Security = &conn.Security{ClientTLS: dialer.Security.ClientTLS, Login: login.LogIn}
	cluster, failure := admin.Brokers(ctx, r.Client)
	for _, b := range cluster.Brokers {
		nc, err := dialer.Dial(ctx, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
		switch {
		case err == nil:
			nc.Close()
			return plan.Same, salt, nil
		case errors.Is(err, kerr.SaslAuthenticationFailed):
			return plan.Different, salt, nil
		case errors.Is(err, kerr.UnsupportedSaslMechanism):
			return plan.Unknown, nil, nil
		}
		failure = err
	}
	return plan.Unknown, nil, cmp.Or(failure, admin.ErrNoAnswer)
}

func (s *sender) setOtherPasswords(ctx context.Context) error {
	isCaller := func(p plan.Password) bool { return p.Name == s.Caller }
	return s.setPasswords(ctx, slices.DeleteFunc(slices.Clone(s.plan.Passwords), isCaller))
}

func (s *sender) setOwnPassword(ctx context.Context) error {
	isOther := func(p plan.Password) bool { return p.Name != s.Caller }
	return s.setPasswords(ctx, slices.DeleteFunc(slices.Clone(s.plan.Passwords), isOther))
}

// setPasswords sends the mechanisms in turn, because a request can change only one credential of a user.
func (s *sender) setPasswords(ctx context.Context, all []plan.Password) error {
	for _, mechanism := range spec.Mechanisms {
		lacksMechanism := func(p plan.Password) bool { return p.Iterations[mechanism] == 0 }
		for some := range slices.Chunk(slices.DeleteFunc(slices.Clone(all), lacksMechanism), usersPerRequest) {
			if err := s.setCredentials(ctx, mechanism, some); err != nil {
				return during("set passwords", err)
			}
		}
	}
	return nil
}

func (s *sender) setCredentials(ctx context.Context, mechanism string, list []plan.Password) error {
	var passwords []user.Password
	for _, p := range list {
		passwords = append(passwords, user.Password{User: p.Name, Text: string(p.Password),
			Iterations: p.Iterations[mechanism], SaltPrefix: saltPrefix})
	}
	results, err := user.SetPasswords(ctx, s.Client, mechanism, passwords)
	if err != nil {
		return err
	}
	for _, p := range list {
		s.record(p.At, during("user "+p.Name, admin.ResultOf(results, p.Name)))
	}
	return nil
}

// removeCredentials names each user once, because a user keeps one of the two mechanisms.
func (s *sender) removeCredentials(ctx context.Context) error {
	for some := range slices.Chunk(s.plan.RemovedCredentials, usersPerRequest) {
		var deletions []kadm.DeleteSCRAM
		for _, c := range some {
			deletions = append(deletions, kadm.DeleteSCRAM{User: c.User, Mechanism: user.Mechanisms[c.Mechanism]})
		}
		results, err := user.Alter(ctx, s.Client, deletions, nil)
		if err != nil {
			return during("remove credentials", err)
		}
		for _, c := range some {
			s.record(c.At, during("user "+c.User, admin.ResultOf(results, c.User)))
		}
	}
	return nil
}
