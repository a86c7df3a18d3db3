package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// quotaTypes maps entity types to their names in quota requests and in the output of the script.
var quotaTypes = map[string]struct{ request, shown string }{"users": {"user", "user-principal"}, "clients": {"client-id", "client-id"}, "ips": {"ip", "ip"}}

func describeQuotas(ctx context.Context, c *call, cl *kgo.Client, types, names []string) error {
	if len(names) > len(types) {
		return errors.New("More entity names specified than entity types")
	}
	var anyOf []string
	for _, t := range types[len(names):] {
		anyOf = append(anyOf, quotaTypes[t].request)
	}
	found, err := quota.Find(ctx, cl, entityOf(types, names), anyOf, true)
	if err != nil {
		return err
	}
	for _, quotas := range found {
		var values []string
		for _, v := range quotas {
			values = append(values, v.Key+"="+command.JavaDouble(v.Value))
		}
		c.printf("Quota configs for %s are %s\n", quotaEntity(quotas[0].Entity), strings.Join(values, ", "))
	}
	if slices.Contains(types, "clients") || slices.Contains(names, "") || types[0] != "users" {
		return nil
	}
	users, err := user.Ask(ctx, cl, names)
	if err != nil {
		return err
	}
	for _, u := range users {
		if err := admin.NewError(u.ErrorCode, u.ErrorMessage); err != nil {
			_, class, _ := strings.Cut(exception(err, ""), "org.apache.kafka.common.errors.")
			c.printf("Error retrieving SCRAM credential configs for user-principal '%s': %s\n", u.User, "ExecutionException: org.apache.kafka.common.errors."+class)
			continue
		}
		var infos []string
		for _, i := range u.CredentialInfos {
			infos = append(infos, fmt.Sprintf("%s=iterations=%d", kadm.ScramMechanism(i.Mechanism), i.Iterations))
		}
		c.printf("SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(infos, ", "))
	}
	return nil
}

// entityOf returns the entity with a name for each of the first types. The name "" means the default.
func entityOf(types, names []string) quota.Entity {
	e := quota.Entity{}
	for i, name := range names {
		kind := quotaTypes[types[i]].request
		e[kind] = nil
		if name != "" {
			e[kind] = &name
		}
	}
	return e
}

func quotaEntity(e quota.Entity) string {
	var out []string
	for _, t := range []string{"users", "clients", "ips"} {
		if name, ok := e[quotaTypes[t].request]; name != nil {
			out = append(out, fmt.Sprintf("%s '%s'", quotaTypes[t].shown, *name))
		} else if ok {
			out = append(out, "the default "+quotaTypes[t].shown)
		}
	}
	return strings.Join(out, ", ")
}

// changeQuotas changes quotas, or the SCRAM passwords of a user.
func changeQuotas(ctx context.Context, cl *kgo.Client, types, names []string, set map[string]string, remove []string) error {
	if upserts, deletes, err := scramChanges(names[0], set, remove); err != nil || len(upserts)+len(deletes) > 0 {
		if err != nil {
			return err
		}
		results, err := user.Alter(ctx, cl, deletes, upserts)
		return cmp.Or(err, results[names[0]])
	}
	var quotas []quota.Quota
	for key, text := range set {
		v, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return fmt.Errorf("Cannot parse quota configuration value for %s: %s", key, text)
		}
		quotas = append(quotas, quota.Quota{Key: key, Value: v})
	}
	return quota.Alter(ctx, cl, entityOf(types, names), quotas, remove, false)
}

var scramValue = lazyregexp.New(`^(?:iterations=(-?[0-9]*),)?password=(.*)$`)

func scramChanges(name string, set map[string]string, remove []string) (upserts []kadm.UpsertSCRAM, deletes []kadm.DeleteSCRAM, _ error) {
	for key, value := range set {
		mechanism, ok := user.Mechanisms[key]
		if !ok {
			continue
		}
		m := scramValue.FindStringSubmatch(value)
		if m == nil {
			return nil, nil, fmt.Errorf("Invalid credential property %s", key)
		}
		iterations := bound(m[1], 4096)
		if iterations == -1 {
			iterations = 4096
		}
		if iterations < 4096 {
			return nil, nil, fmt.Errorf("Iterations %d is less than the minimum 4096 required for %s", iterations, key)
		}
		upserts = append(upserts, kadm.UpsertSCRAM{User: name, Mechanism: mechanism, Iterations: int32(iterations), Password: m[2]})
	}
	for _, key := range remove {
		if mechanism, ok := user.Mechanisms[key]; ok {
			deletes = append(deletes, kadm.DeleteSCRAM{User: name, Mechanism: mechanism})
		}
	}
	if name == "" && len(upserts)+len(deletes) > 0 {
		return nil, nil, errors.New("The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using --bootstrap-server.")
	}
	if n := len(upserts) + len(deletes); n > 0 && n < len(set)+len(remove) {
		return nil, nil, errors.New("Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.")
	}
	return upserts, deletes, nil
}
