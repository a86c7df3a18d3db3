package user

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/human"
)

var (
	// ErrExists means that the name of a new user has credentials.
	ErrExists = errors.New("it exists; change its password with 'gregor user set-password'")
	// ErrNotOffered means that the listeners offer SCRAM, but none of a user's mechanisms.
	ErrNotOffered = errors.New("it could not log in")
)

// PasswordChange creates a user, or changes all passwords of a user.
type PasswordChange struct {
	Creates    bool
	DryRun     bool
	Mechanisms []string
	Iterations int32 // 0 keeps those of an existing credential
}

// Plan returns the user as it will be after the change, or the reason why Run would fail. It changes nothing.
func (c *PasswordChange) Plan(ctx context.Context, cl *kgo.Client, name string) (User, error) {
	result := "created"
	iterations := map[string]int32{}
	for _, m := range c.Mechanisms {
		iterations[m] = sasl.MinIterations
	}
	switch found, err := Describe(ctx, cl, name); {
	case c.Creates && errors.Is(err, ErrNoUser):
	case err != nil:
		return User{}, err
	case c.Creates:
		return User{}, failed(name, ErrExists)
	default:
		result = "changed"
		for _, old := range found[0].Credentials { // all of them, or the old password would still work
			iterations[old.Mechanism] = old.Iterations
		}
	}
	mechanisms := slices.Sorted(maps.Keys(iterations))
	if err := checkOffered(ctx, cl, mechanisms); err != nil {
		return User{}, failed(name, err)
	}
	u := User{Name: name, Result: human.Result(c.DryRun, result)}
	for _, m := range mechanisms {
		u.Credentials = append(u.Credentials, Credential{m, cmp.Or(c.Iterations, iterations[m])})
	}
	return u, nil
}

// Run makes its own plan, because somebody may have created, changed or deleted the user while a person typed the password.
func (c *PasswordChange) Run(ctx context.Context, cl *kgo.Client, name, password string) (User, error) {
	u, err := c.Plan(ctx, cl, name)
	if err != nil || c.DryRun {
		return u, err
	}
	if err := store(ctx, cl, u, password, c.Creates); err != nil || c.Creates {
		return u, err
	}
	return u, deleteSecondPasswords(ctx, cl, u)
}

// checkOffered accepts any mechanism while no listener offers SCRAM, because the users must exist before one does.
func checkOffered(ctx context.Context, cl *kgo.Client, mechanisms []string) error {
	if len(mechanisms) == len(Mechanisms) {
		return nil
	}
	offered := MechanismsIn(acl.BrokerSettings(ctx, cl), prop.SASLEnabledMechanisms.Name())
	if len(offered) == 0 || slices.ContainsFunc(mechanisms, func(m string) bool { return slices.Contains(offered, m) }) {
		return nil
	}
	return fmt.Errorf("%w, because no listener offers %s: add the mechanism %s", ErrNotOffered, strings.Join(mechanisms, " or "), offered[0])
}

// MechanismsIn returns the SCRAM mechanisms that these keys of a broker's settings name, for any listener. It returns all
// if the broker does not show the keys.
func MechanismsIn(settings map[string]string, keys ...string) []string {
	used := ""
	for key, value := range settings {
		if slices.ContainsFunc(keys, func(name string) bool { return strings.HasSuffix(key, name) }) {
			used += value
		}
	}
	isUnused := func(mechanism string) bool { return used != "" && !strings.Contains(used, mechanism) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(Mechanisms)), isUnused)
}

// CheckUnchanged fails unless a user still has the credentials of u. Brokers do not show whether only a password has changed.
func CheckUnchanged(ctx context.Context, cl *kgo.Client, u User) error {
	found, err := Describe(ctx, cl, u.Name)
	if err == nil && !slices.Equal(found[0].Credentials, u.Credentials) {
		return failed(u.Name, errors.New("its credentials were changed after the preview"))
	}
	return err
}
