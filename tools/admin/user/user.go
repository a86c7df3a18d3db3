// Package user shows and changes the users that log in with SCRAM (KIP-554).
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

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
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

// Mechanisms maps the names of the SCRAM mechanisms to their numbers in requests.
var Mechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}

// ErrNoUser means that a name has no credentials.
var ErrNoUser = errors.New("there is no such user; 'gregor user list' shows them")

func failed(name string, err error) error { return fmt.Errorf("user %s: %w", human.Text(name), err) }

// Ask returns the broker's answer for the named users, or for all, sorted. Each has its own error code.
func Ask(ctx context.Context, cl *kgo.Client, names []string) ([]kmsg.DescribeUserSCRAMCredentialsResponseResult, error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = admin.NewError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err == nil && len(resp.Results) < len(req.Users) {
		err = errors.New("the broker did not answer for all users")
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(resp.Results, func(a, b kmsg.DescribeUserSCRAMCredentialsResponseResult) int { return cmp.Compare(a.User, b.User) })
	return resp.Results, nil
}

// Describe returns the named users, or all, sorted. The errors of users are returned together with the others.
func Describe(ctx context.Context, cl *kgo.Client, names ...string) (out []User, _ error) {
	results, err := Ask(ctx, cl, names)
	if err != nil {
		return nil, err
	}
	var all []error
	for _, r := range results {
		switch err := admin.NewError(r.ErrorCode, r.ErrorMessage); {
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
	return out, errors.Join(all...)
}

// store sets the password for each credential of a user. A request can change only one credential of a user.
func store(ctx context.Context, cl *kgo.Client, u User, password string, isNew bool) error {
	for i, c := range u.Credentials {
		list := []Password{{User: u.Name, Text: password, Iterations: c.Iterations, IsNewUser: isNew}}
		results, err := SetPasswords(ctx, cl, c.Mechanism, list)
		if err = cmp.Or(err, admin.ResultOf(results, u.Name)); err != nil && i > 0 {
			return failed(u.Name, fmt.Errorf("only %s has the new password; run 'gregor user set-password': %s: %w", u.Credentials[0].Mechanism, c.Mechanism, err))
		} else if err != nil {
			return failed(u.Name, err)
		}
	}
	return nil
}

// Password is a new password of a user. It must not be printed.
type Password struct {
	User, Text string
	Iterations int32
	SaltPrefix string // precedes the random part of the salt
	IsNewUser  bool   // no stored password needs to be compared
}

// SetPasswords sets the credentials of one mechanism with one request, and returns the results by user.
// An unchanged password keeps its salt if this client may read the stored keys, so that its connections stay open.
func SetPasswords(ctx context.Context, cl *kgo.Client, mechanism string, list []Password) (map[string]error, error) {
	var upserts []kadm.UpsertSCRAM
	stored := readSalts(ctx, cl, list)
	for _, p := range list {
		up, err := stored.upsert(mechanism, p)
		if err != nil {
			return nil, err
		}
		upserts = append(upserts, up)
	}
	return Alter(ctx, cl, nil, upserts)
}

// Delete deletes users.
func Delete(ctx context.Context, cl *kgo.Client, names []string, dryRun bool) ([]User, error) {
	users, unknown := Describe(ctx, cl, names...)
	deleted, err := deleteCredentials(ctx, cl, users, dryRun)
	if !dryRun && len(deleted) > 0 {
		err = errors.Join(err, deleteSecondPasswords(ctx, cl, deleted...))
	}
	return deleted, errors.Join(unknown, err)
}

// deleteSecondPasswords only tidies the list of users: a second password ends with any change of the first.
func deleteSecondPasswords(ctx context.Context, cl *kgo.Client, users ...User) error {
	var names []string
	for _, u := range users {
		names = append(names, u.Name+sasl.SecondPasswordSuffix)
	}
	found, _ := Describe(ctx, cl, names...) // most users have none
	_, err := deleteCredentials(ctx, cl, found, false)
	return err
}

// deleteCredentials sends one request for each mechanism.
func deleteCredentials(ctx context.Context, cl *kgo.Client, users []User, dryRun bool) (out []User, _ error) {
	var all []error
	byMechanism, failures := map[string][]kadm.DeleteSCRAM{}, map[string]error{}
	for _, u := range users {
		for _, c := range u.Credentials {
			byMechanism[c.Mechanism] = append(byMechanism[c.Mechanism], kadm.DeleteSCRAM{User: u.Name, Mechanism: Mechanisms[c.Mechanism]})
		}
	}
	if dryRun {
		clear(byMechanism)
	}
	for mechanism, deletions := range byMechanism {
		results, err := Alter(ctx, cl, deletions, nil)
		for _, d := range deletions {
			if err := cmp.Or(err, admin.ResultOf(results, d.User)); err != nil {
				failures[d.User] = fmt.Errorf("%s: %w", mechanism, err)
			}
		}
	}
	for _, u := range users {
		if u.Result = human.Result(dryRun, "deleted"); failures[u.Name] != nil {
			all = append(all, failed(u.Name, failures[u.Name]))
		} else {
			out = append(out, u)
		}
	}
	return out, errors.Join(all...)
}

// Alter deletes and sets credentials with one request, and returns the results by user. It salts the passwords.
func Alter(ctx context.Context, cl *kgo.Client, deletions []kadm.DeleteSCRAM, upserts []kadm.UpsertSCRAM) (map[string]error, error) {
	altered, err := kadm.NewClient(cl).AlterUserSCRAMs(ctx, deletions, upserts)
	results := map[string]error{}
	for name, r := range altered {
		results[name] = r.Err
		if r.Err != nil && r.ErrMessage != "" {
			results[name] = &admin.Error{Err: r.Err, Message: r.ErrMessage}
		}
	}
	return results, err
}
