package acl

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

const (
	everybody = principal.User + ":*"
	anyGroup  = principal.Group + ":*"
	anyHost   = "*"
)

// Access is what a principal may do with a resource from some addresses. It holds for an address unless the principal has an
// Access for a narrower range. A member of groups may do what is allowed to it or to a group, unless it is denied to one of them.
// Its JSON names must not change, because scripts use them.
type Access struct {
	Resource  string   `json:"resource"` // TOPIC, GROUP, …
	Name      string   `json:"name"`
	Principal string   `json:"principal"` // User:* stands for the users without an Access of their own
	Host      string   `json:"host"`
	Allowed   []string `json:"allowed"`
	Denied    []string `json:"denied"`  // by an entry; the other operations are only not allowed
	Because   []Entry  `json:"because"` // for each of these operations, an entry that decides it
}

// Who returns the access of each principal that an entry for the resource names, sorted. The brokers' own rules decide it.
// It also returns a warning for the entries that match no client, or that a DENY makes useless. Brokers reveal neither
// super.users nor allow.everyone.if.no.acl.found, so the result does not include them.
func Who(ctx context.Context, cl *kgo.Client, r Resource) (out []Access, warnings []string, _ error) {
	f := AnyEntry()
	f.ResourceType, f.ResourceName, f.ResourcePatternType = r.Type, &r.Name, kmsg.ACLResourcePatternTypeMatch
	entries, err := List(ctx, cl, f)
	if err != nil {
		return nil, nil, err
	}
	if group := extensions.GroupOfLetterTopic(r.Name); r.Type == kmsg.ACLResourceTypeTopic && group != "" {
		f.ResourceType, f.ResourceName = kmsg.ACLResourceTypeGroup, &group
		ofGroup, err := List(ctx, cl, f)
		if err != nil {
			return nil, nil, err
		}
		entries = append(entries, ofGroup...)
	}
	settings, byPrincipal := BrokerSettings(ctx, cl), map[string][]Entry{}
	for _, e := range entries {
		if warning := ineffective(settings, e.Principal); warning != "" {
			warnings = append(warnings, warning)
		} else if checkHost(e.Host) != nil {
			warnings = append(warnings, fmt.Sprintf("the host %s in an entry of %s matches nobody: write an IP address or a range", e.Host, e.Principal))
		} else {
			byPrincipal[e.Principal] = append(byPrincipal[e.Principal], e)
		}
	}
	for _, who := range slices.Sorted(maps.Keys(byPrincipal)) {
		applying := slices.Concat(byPrincipal[everybody], byPrincipal[who])
		if principal.IsGroup(who) {
			applying = append(applying, byPrincipal[anyGroup]...)
		}
		for _, host := range hostsOf(applying) {
			a := decide(r, who, host, applying)
			out = append(out, a)
			if a.lacksDescribe() {
				warnings = append(warnings, fmt.Sprintf("%s is denied DESCRIBE on %s, which clients need to consume or produce, "+
					"so its READ or WRITE is of no use", who+fromHost(host), r.Name))
			}
		}
	}
	return out, slices.Compact(slices.Sorted(slices.Values(warnings))), nil
}

// lacksDescribe reports whether READ or WRITE is of no use, because a client first asks for the leader or the coordinator.
func (a Access) lacksDescribe() bool {
	allows := func(op kmsg.ACLOperation) bool { return slices.Contains(a.Allowed, op.String()) }
	return slices.Contains(a.Denied, kmsg.ACLOperationDescribe.String()) && (allows(kmsg.ACLOperationRead) || allows(kmsg.ACLOperationWrite))
}

func fromHost(host string) string {
	if host == anyHost {
		return ""
	}
	return " from " + host
}

func hostsOf(entries []Entry) (hosts []string) {
	for _, e := range entries {
		hosts = append(hosts, e.Host)
	}
	return slices.Compact(slices.Sorted(slices.Values(hosts)))
}

// includes reports whether one host of an entry has all addresses of another.
func includes(outer, inner string) bool {
	if outer == anyHost || inner == anyHost {
		return outer == anyHost
	}
	a, b := authz.ParseHosts(outer), authz.ParseHosts(inner)
	return a.Bits() <= b.Bits() && a.Contains(b.Addr())
}

// decide asks the authorizer's rules. A range is no client, so they get the entries that apply to the whole range, for any host.
func decide(r Resource, who, host string, entries []Entry) Access {
	var added []image.Change[*image.ACL]
	origins := map[*image.ACL]Entry{}
	for _, e := range entries {
		if includes(e.Host, host) {
			stored := forAnyHost(e)
			origins[stored], added = e, append(added, image.Change[*image.ACL]{New: stored})
		}
	}
	rules, _ := authz.New("", false) // only a super user can be invalid
	rules = rules.Apply(added)
	client := clientOf(who)
	a := Access{Resource: r.Type.String(), Name: r.Name, Principal: who, Host: host, Allowed: []string{}, Denied: []string{}, Because: []Entry{}}
	for _, op := range OperationsOn(r.Type) {
		allowed, by := rules.Decide(&client, op, r.Type, r.Name)
		switch {
		case by == nil:
			continue
		case allowed:
			a.Allowed = append(a.Allowed, OperationName(op))
		default:
			a.Denied = append(a.Denied, OperationName(op))
		}
		if !slices.Contains(a.Because, origins[by]) {
			a.Because = append(a.Because, origins[by])
		}
	}
	return a
}

// forAnyHost returns an entry as brokers store it, but without its host.
func forAnyHost(e Entry) *image.ACL {
	b := e.Binding()
	return &image.ACL{ResourceType: b.Resource, ResourceName: b.Name, PatternType: b.Pattern, Principal: b.Principal, Host: anyHost,
		Operation: b.Operation, Permission: b.Permission}
}

// clientOf returns a client that has only this principal. For a group it is a member that no entry names.
func clientOf(who string) authz.Client {
	kind, name, _ := strings.Cut(who, ":")
	if kind != principal.Group {
		return authz.Client{Principal: principal.Principal{Type: kind, Name: name}}
	}
	groups, _ := principal.NewGroups([]string{name}) // no client has a group with an invalid name either
	return authz.Client{Principal: principal.Principal{Type: principal.User, Name: "*", Groups: groups}}
}
