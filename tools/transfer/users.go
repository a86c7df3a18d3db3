package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/human"
)

// Credentials returns the credentials of all users. It asks the brokers in turn, because those of Apache Kafka return no keys.
func Credentials(ctx context.Context, cl *kgo.Client) (all []user.StoredCredential, _ error) {
	cluster, err := admin.Brokers(ctx, cl)
	err = cmp.Or(err, admin.ErrNoAnswer)
	for i := 0; i < len(cluster.Brokers) && err != nil; i++ {
		all, err = user.ReadStored(ctx, cl.Broker(int(cluster.Brokers[i].NodeID)), true)
	}
	return all, markUnavailable(ctx, cl, kmsg.DescribeUserSCRAMCredentials, err)
}

func byUser(all []user.StoredCredential) map[string][]user.StoredCredential {
	users := map[string][]user.StoredCredential{}
	for _, c := range all {
		users[c.User] = append(users[c.User], c)
	}
	return users
}

// ownerOf returns the user to whom the credentials of a name belong. A second password is copied only with its user.
func ownerOf(name string) string { return strings.TrimSuffix(name, sasl.SecondPasswordSuffix) }

// notAmong returns the credentials of a user that differ from all the others. One without keys equals each of its mechanism.
func notAmong(list, others []user.StoredCredential) []user.StoredCredential {
	return slices.DeleteFunc(slices.Clone(list), func(a user.StoredCredential) bool {
		return slices.ContainsFunc(others, func(b user.StoredCredential) bool {
			return a.Mechanism == b.Mechanism && (a.Keys == nil || b.Keys == nil || bytes.Equal(a.Keys, b.Keys))
		})
	})
}

// AddUsers adds the credentials that a cluster lacks, and returns their number. It leaves out a user who has another password
// there, which the copied one must not bypass with a second mechanism. A user whom the cluster refuses holds up no other.
func AddUsers(ctx context.Context, cl *kgo.Client, all []user.StoredCredential, execute bool) (missing int, _ error) {
	found, err := Credentials(ctx, cl)
	if err != nil {
		return 0, err
	}
	present, saved := byUser(found), byUser(all)
	hasChanged := func(name string) bool { return len(notAmong(present[name], saved[name])) > 0 }
	var refusals []error
	for _, name := range slices.Sorted(maps.Keys(saved)) {
		if hasChanged(name) || hasChanged(ownerOf(name)) {
			continue
		}
		lacking := notAmong(saved[name], present[name])
		missing += len(lacking)
		if !execute {
			continue
		}
		err := user.AlterStored(ctx, cl, lacking, nil)
		if errors.Is(err, kerr.PolicyViolation) {
			refusals = append(refusals, fmt.Errorf("user %s: %w", human.Text(name), err))
		} else if err != nil {
			return 0, err
		}
	}
	if len(refusals) > 0 {
		return 0, fmt.Errorf("all are restored except %w", errors.Join(refusals...))
	}
	return missing, nil
}

// Users returns the credentials of a cluster, with their keys if this client gets them.
func Users(ctx context.Context, cl *kgo.Client) (map[string][]user.StoredCredential, error) {
	if user.MayReadKeys(ctx, cl) {
		all, err := user.ReadStored(ctx, cl, true)
		if !errors.Is(err, user.ErrNoKeys) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return byUser(all), markUnavailable(ctx, cl, kmsg.DescribeUserSCRAMCredentials, err)
		}
	}
	all, err := user.ReadStored(ctx, cl, false)
	return byUser(all), markUnavailable(ctx, cl, kmsg.DescribeUserSCRAMCredentials, err)
}

func mechanismsOf(credentials []user.StoredCredential) string {
	var names []string
	for _, c := range credentials {
		names = append(names, kadm.ScramMechanism(c.Mechanism).String())
	}
	return strings.Join(names, " and ")
}

func hasMechanism(list []user.StoredCredential, mechanism int8) bool {
	return slices.ContainsFunc(list, func(c user.StoredCredential) bool { return c.Mechanism == mechanism })
}

func (c *accessCopy) copyUsers(ctx context.Context) (failed error) {
	wanted, err := Users(ctx, c.source)
	if err != nil {
		return c.unread("SCRAM users", "DESCRIBE", err)
	}
	if len(wanted) > 0 {
		c.History.add(factOf(c.Source, isFollowed))
	}
	present, err := Users(ctx, c.destination)
	if len(wanted) == 0 && errors.Is(err, kerr.ClusterAuthorizationFailed) { // this login cannot have copied a user
		return nil
	}
	if err != nil {
		return fmt.Errorf("the destination's users: %w", err)
	}
	changes := userComparison{c, wanted, present}.changes()
	var facts []fact
	for _, change := range changes {
		for _, key := range change.set {
			facts = append(facts, c.owned.passwordFact(gavePassword, key))
		}
	}
	if failed = c.storeOwnership(ctx, facts); failed != nil { // removals need no new fact
		changes = slices.DeleteFunc(changes, func(change userChange) bool { return len(change.set) > 0 })
	}
	for _, change := range changes {
		switch err := c.alterUser(ctx, change); {
		case errors.Is(err, kerr.PolicyViolation):
			c.leave("The user %s is not copied: %v", change.name, err)
		case err != nil:
			failed = errors.Join(failed, fmt.Errorf("user %s: %w", human.Text(change.name), err))
		default:
			c.changed("%s", change.describe(present[change.name]))
		}
	}
	return failed
}

func (c *accessCopy) alterUser(ctx context.Context, change userChange) error {
	if !c.Execute {
		return nil
	}
	isReplaced := func(old user.StoredCredential) bool { return hasMechanism(change.set, old.Mechanism) }
	return user.AlterStored(ctx, c.destination, change.set, slices.DeleteFunc(slices.Clone(change.remove), isReplaced))
}
