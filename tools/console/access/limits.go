package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// limitKind describes a key of quotas.
type limitKind struct{ key, title, example, help string }

var limitKinds = []limitKind{
	{quota.ProducerRate, "Produce", "10MiB", "Bytes per second that are written."},
	{quota.ConsumerRate, "Consume", "50MiB", "Bytes per second that are read."},
	{quota.RequestTime, "Request time", "50%", "In percent of one thread."},
	{quota.MutationRate, "Partition changes", "20", "Partitions created or deleted per second."},
	{quota.ConnectionRate, "Connections", "20", "New connections per second."},
}

// kindsOf returns the limits that an entity can have.
func kindsOf(e quota.Entity) []limitKind {
	return slices.DeleteFunc(slices.Clone(limitKinds), func(k limitKind) bool { return !slices.Contains(e.Keys(), k.key) })
}

var entityNouns = map[string]string{"user": "user", "client-id": "client id", "ip": "address"}

// limits are the quotas of one entity.
type limits struct {
	entity quota.Entity
	quotas []quota.Quota
}

// limitsOf groups quotas in the order of quota.Describe.
func limitsOf(quotas []quota.Quota) (out []limits) {
	sameName := func(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }
	for _, q := range quotas {
		if len(out) == 0 || !maps.EqualFunc(out[len(out)-1].entity, q.Entity, sameName) {
			out = append(out, limits{entity: q.Entity})
		}
		out[len(out)-1].quotas = append(out[len(out)-1].quotas, q)
	}
	return out
}

// get returns a quota with the value 0 if the key is not set.
func (l limits) get(key string) quota.Quota {
	if i := slices.IndexFunc(l.quotas, func(q quota.Quota) bool { return q.Key == key }); i >= 0 {
		return l.quotas[i]
	}
	return quota.Quota{}
}

// text returns a limit with its unit, or "" if it is not set.
func (l limits) text(key string) string { return quota.LimitIn(l.quotas, key) }

// entityText returns a text such as "user alice, each client id".
func entityText(e quota.Entity) string {
	var parts []string
	for _, kind := range quota.EntityTypes {
		if name, ok := e[kind]; ok && name == nil {
			parts = append(parts, "each "+entityNouns[kind])
		} else if ok {
			parts = append(parts, entityNouns[kind]+" "+*name)
		}
	}
	return strings.Join(parts, ", ")
}

// isNameable reports whether gregor quota can select an entity. Without the flag of an empty name it would select another.
func isNameable(e quota.Entity) bool {
	for kind, name := range e {
		if entityNouns[kind] == "" || name != nil && *name == "" {
			return false
		}
	}
	return true
}

// entityURL returns an address with the parameters that entityOf reads.
func entityURL(path string, e quota.Entity) string {
	var pairs []string
	for kind, name := range e {
		if name == nil {
			pairs = append(pairs, "default-"+kind, "on")
		} else {
			pairs = append(pairs, kind, *name)
		}
	}
	return web.URL(path, pairs...)
}

// entityOf reads an entity from the fields or parameters that are named like the flags of gregor quota.
func entityOf(value func(name string) string) (quota.Entity, error) {
	e := quota.Entity{}
	for _, kind := range quota.EntityTypes {
		switch name, isDefault := value(kind), value("default-"+kind) != ""; {
		case name != "" && isDefault:
			return nil, web.Invalid("Either name the %s, or choose the default.", entityNouns[kind])
		case name != "":
			e[kind] = &name
		case isDefault:
			e[kind] = nil
		}
	}
	if len(e) == 0 {
		return nil, web.Invalid("Enter the name that the quota applies to, or choose a default.")
	}
	if _, ok := e["ip"]; ok && len(e) > 1 {
		return nil, web.Invalid("A quota for an address cannot name a user or a client id.")
	}
	return e, nil
}

func quotaCommand(verb string, e quota.Entity, operands []string) web.Command {
	c := web.Gregor("quota "+verb, operands...)
	for _, kind := range quota.EntityTypes {
		if name, ok := e[kind]; ok && name == nil {
			c = c.Switch("default-"+kind, true)
		} else if ok {
			c = c.Flag(kind, *name)
		}
	}
	return c
}
