// Package user implements gregor user, which shows and changes the users that log in with SCRAM (KIP-554).
package user

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// User is a user with credentials. Its JSON names must not change, because scripts use them.
type User struct {
	Name        string       `json:"user"`
	Credentials []Credential `json:"credentials"`
	Result      string       `json:"result,omitempty"` // of a change: created, changed or deleted
}

// Credential describes the stored password of one mechanism.
type Credential struct {
	Mechanism  string `json:"mechanism"`
	Iterations int32  `json:"iterations"`
}

var mechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}

// ErrNoUser means that a name has no credentials.
var ErrNoUser = errors.New("there is no such user; 'gregor user list' shows them")

func failed(name string, err error) error { return fmt.Errorf("user %s: %w", command.Text(name), err) }

// Describe returns the named users, or all, sorted. The errors of users are returned together with the others.
func Describe(ctx context.Context, cl *kgo.Client, names ...string) (out []User, _ error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = config.NewError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err == nil && len(resp.Results) < len(req.Users) {
		err = errors.New("the broker did not answer for all users")
	}
	if err != nil {
		return nil, err
	}
	var all []error
	for _, r := range resp.Results {
		switch err := config.NewError(r.ErrorCode, r.ErrorMessage); {
		case errors.Is(err, kerr.ResourceNotFound):
			all = append(all, failed(r.User, ErrNoUser))
		case err != nil:
			all = append(all, failed(r.User, err))
		default:
			u := User{Name: r.User}
			for _, c := range r.CredentialInfos {
				u.Credentials = append(u.Credentials, Credential{kadm.ScramMechanism(c.Mechanism).String(), c.Iterations})
			}
			slices.SortFunc(u.Credentials, func(a, b Credential) int { return cmp.Compare(a.Mechanism, b.Mechanism) })
			out = append(out, u)
		}
	}
	slices.SortFunc(out, func(a, b User) int { return cmp.Compare(a.Name, b.Name) })
	return out, errors.Join(all...)
}

// store sets the password for each credential of a user. A request can change only one credential of a user.
func store(ctx context.Context, cl *kgo.Client, u User, password string) error {
	for i, c := range u.Credentials {
		results, err := kadm.NewClient(cl).AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: u.Name, Mechanism: mechanisms[c.Mechanism], Iterations: c.Iterations, Password: password}})
		if err = cmp.Or(err, resultOf(results, u.Name)); err != nil && i > 0 {
			return failed(u.Name, fmt.Errorf("only %s has the new password; run 'gregor user set-password': %s: %w", u.Credentials[0].Mechanism, c.Mechanism, err))
		} else if err != nil {
			return failed(u.Name, err)
		}
	}
	return nil
}

// remove deletes users, with one request for each mechanism.
func remove(ctx context.Context, cl *kgo.Client, names []string, dryRun bool) (out []User, _ error) {
	users, err := Describe(ctx, cl, names...)
	all, byMechanism, failures := []error{err}, map[string][]kadm.DeleteSCRAM{}, map[string]error{}
	for _, u := range users {
		for _, c := range u.Credentials {
			byMechanism[c.Mechanism] = append(byMechanism[c.Mechanism], kadm.DeleteSCRAM{User: u.Name, Mechanism: mechanisms[c.Mechanism]})
		}
	}
	if dryRun {
		clear(byMechanism)
	}
	for mechanism, deletions := range byMechanism {
		results, err := kadm.NewClient(cl).AlterUserSCRAMs(ctx, deletions, nil)
		for _, d := range deletions {
			if err := cmp.Or(err, resultOf(results, d.User)); err != nil {
				failures[d.User] = fmt.Errorf("%s: %w", mechanism, err)
			}
		}
	}
	for _, u := range users {
		if u.Result = command.Result(dryRun, "deleted"); failures[u.Name] != nil {
			all = append(all, failed(u.Name, failures[u.Name]))
		} else {
			out = append(out, u)
		}
	}
	return out, errors.Join(all...)
}

func resultOf(results kadm.AlteredUserSCRAMs, name string) error {
	switch r, ok := results[name]; {
	case !ok:
		return offsets.ErrNoAnswer
	case r.Err != nil:
		return &config.Error{Err: r.Err, Message: r.ErrMessage}
	}
	return nil
}
