package scripts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// quotaTypes maps entity types to their names in quota requests and in the output of the script.
var quotaTypes = map[string]struct{ request, shown string }{"users": {"user", "user-principal"}, "clients": {"client-id", "client-id"}, "ips": {"ip", "ip"}}

// scramMechanisms maps the names of the SCRAM mechanisms to their values in requests.
var scramMechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}

func describeQuotas(ctx context.Context, c *call, cl *kgo.Client, types, names []string) error {
	if len(names) > len(types) {
		return errors.New("More entity names specified than entity types")
	}
	var filter []kadm.DescribeClientQuotaComponent
	for i, t := range types {
		f := kadm.DescribeClientQuotaComponent{Type: quotaTypes[t].request, MatchType: kmsg.QuotasMatchTypeAny}
		if i < len(names) {
			f.MatchType = kmsg.QuotasMatchTypeDefault
			if names[i] != "" {
				f.MatchType, f.MatchName = kmsg.QuotasMatchTypeExact, &names[i]
			}
		}
		filter = append(filter, f)
	}
	adm := kadm.NewClient(cl)
	quotas, err := adm.DescribeClientQuotas(ctx, true, filter)
	if err != nil {
		return err
	}
	for _, q := range quotas {
		var values []string
		for _, v := range q.Values {
			values = append(values, v.Key+"="+command.JavaDouble(v.Value))
		}
		c.printf("Quota configs for %s are %s\n", quotaEntity(q.Entity), strings.Join(values, ", "))
	}
	if slices.Contains(types, "clients") || slices.Contains(names, "") || types[0] != "users" {
		return nil
	}
	users, err := adm.DescribeUserSCRAMs(ctx, names...)
	if err != nil {
		return err
	}
	for _, u := range users.Sorted() {
		if u.Err != nil {
			c.failed = c.failed || !errors.Is(u.Err, kerr.ResourceNotFound) // a user with quotas needs no password
			_, class, _ := strings.Cut(exception(u.Err, u.ErrMessage), "org.apache.kafka.common.errors.")
			c.printf("Error retrieving SCRAM credential configs for user-principal '%s': %s\n", u.User, "ExecutionException: org.apache.kafka.common.errors."+class)
			continue
		}
		var infos []string
		for _, i := range u.CredInfos {
			infos = append(infos, fmt.Sprintf("%s=iterations=%d", i.Mechanism, i.Iterations))
		}
		c.printf("SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(infos, ", "))
	}
	return nil
}

func quotaEntity(e kadm.ClientQuotaEntity) string {
	var out []string
	for _, t := range []string{"users", "clients", "ips"} {
		for _, part := range e {
			if part.Type != quotaTypes[t].request {
				continue
			}
			if part.Name == nil {
				out = append(out, "the default "+quotaTypes[t].shown)
			} else {
				out = append(out, fmt.Sprintf("%s '%s'", quotaTypes[t].shown, *part.Name))
			}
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
		altered, err := kadm.NewClient(cl).AlterUserSCRAMs(ctx, deletes, upserts)
		for _, a := range altered {
			if a.Err != nil {
				return &config.Error{Err: a.Err, Message: explain(a.Err, a.ErrMessage)}
			}
		}
		return err
	}
	entry := kadm.AlterClientQuotaEntry{}
	for i, t := range types {
		part := kadm.ClientQuotaEntityComponent{Type: quotaTypes[t].request}
		if names[i] != "" {
			part.Name = &names[i]
		}
		entry.Entity = append(entry.Entity, part)
	}
	for key, text := range set {
		v, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return fmt.Errorf("Cannot parse quota configuration value for %s: %s", key, text)
		}
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Value: v})
	}
	for _, key := range remove {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
	}
	altered, err := kadm.NewClient(cl).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	for _, a := range altered {
		if a.Err != nil {
			return &config.Error{Err: a.Err, Message: explain(a.Err, a.ErrMessage)}
		}
	}
	return err
}

var scramValue = lazyregexp.New(`^(?:iterations=(-?[0-9]*),)?password=(.*)$`)

func scramChanges(user string, set map[string]string, remove []string) (upserts []kadm.UpsertSCRAM, deletes []kadm.DeleteSCRAM, _ error) {
	for key, value := range set {
		mechanism, ok := scramMechanisms[key]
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
		upserts = append(upserts, kadm.UpsertSCRAM{User: user, Mechanism: mechanism, Iterations: int32(iterations), Password: m[2]})
	}
	for _, key := range remove {
		if mechanism, ok := scramMechanisms[key]; ok {
			deletes = append(deletes, kadm.DeleteSCRAM{User: user, Mechanism: mechanism})
		}
	}
	if user == "" && len(upserts)+len(deletes) > 0 {
		return nil, nil, errors.New("The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using --bootstrap-server.")
	}
	if n := len(upserts) + len(deletes); n > 0 && n < len(set)+len(remove) {
		return nil, nil, errors.New("Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.")
	}
	return upserts, deletes, nil
}
