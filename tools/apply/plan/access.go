package plan

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/transfer"
)

const (
	userPrefix = principal.User + ":"
	everybody  = userPrefix + "*"
	// These are the super users of gregor init and of the chart.
	nodePrincipal  = userPrefix + "node"
	adminPrincipal = userPrefix + "admin"
)

func allows(a acl.Binding) bool { return a.Permission == int8(kmsg.ACLPermissionTypeAllow) }

func isOnCluster(a acl.Binding) bool { return a.Resource == int8(kmsg.ACLResourceTypeCluster) }

// protectedPrincipals returns the principals that keep their access. A certificate or a token hides the caller's name.
// Then all principals with ALTER on the cluster are protected, because pruning ACLs needs that right.
func protectedPrincipals(present []acl.Binding, caller string) map[string]bool {
	protected := transfer.VitalPrincipals(present)
	protected[nodePrincipal] = true
	protected[adminPrincipal] = true
	protected[userPrefix+caller] = caller != ""
	for _, a := range present {
		administers := allows(a) && isOnCluster(a) && a.Operation == int8(kmsg.ACLOperationAlter)
		if administers && caller == "" {
			protected[a.Principal] = true
		}
	}
	return protected
}

func (p *planner) planUsers() {
	declared := map[string]bool{}
	for _, u := range p.file.Users {
		declared[u.Name] = true
		p.planUser(u)
	}
	for _, name := range slices.Sorted(maps.Keys(p.state.Users)) {
		// Brokers do not reveal their super users, which need no ACL.
		mayBeNode := len(p.state.NodeMechanisms) > 0 && !p.hasACL[userPrefix+name]
		switch {
		case declared[name] || !p.prunes(Users, name):
		case p.protected[userPrefix+name] || mayBeNode:
			p.warnOfKept("user "+name, "gregor user delete")
		default:
			p.RemovedUsers = append(p.RemovedUsers, name)
			p.show(Change{Action: Remove, Kind: "user", Name: name})
		}
	}
}

func (p *planner) warnOfKept(what, command string) {
	p.warn("the " + what + " is not pruned, because the nodes, the administrator or this command may need it: declare it, or use '" + command + "'")
}

func (p *planner) planUser(u spec.User) {
	present := p.state.Users[u.Name].Iterations
	iterations := p.planPassword(u)
	lacks := func(mechanism string) bool { return present[mechanism] == 0 && iterations[mechanism] == 0 }
	isOffered := func(mechanism string) bool { return slices.Contains(p.state.OfferedMechanisms, mechanism) }
	if offered := p.state.OfferedMechanisms; len(present) == 0 && len(u.Mechanisms) == 1 && len(offered) > 0 && !isOffered(u.Mechanisms[0]) {
		p.problems.Add(u.At, "the user %s could not log in, because no listener offers %s: declare %s", u.Name, u.Mechanisms[0], offered[0])
	}
	for _, mechanism := range slices.Sorted(maps.Keys(present)) {
		switch {
		case u.Mechanisms == nil || slices.Contains(u.Mechanisms, mechanism):
		case slices.ContainsFunc(u.Mechanisms, lacks):
			p.warn(u.At.Sprintf("%s keeps %s until it has a password for the declared mechanism", u.Name, mechanism))
		case !slices.ContainsFunc(u.Mechanisms, isOffered):
			p.warn(u.At.Sprintf("%s keeps %s, because no listener offers the declared mechanism: declare both", u.Name, mechanism))
		case p.needsCredential(u, mechanism):
			p.warn(u.At.Sprintf("%s keeps %s, because the nodes, the administrator or this command may authenticate with it: declare it", u.Name, mechanism))
		default:
			delete(iterations, mechanism) // the caller's password is set after the removal
			p.RemovedCredentials = append(p.RemovedCredentials, Credential{u.At, u.Name, mechanism})
			p.show(Change{Action: Remove, Kind: "user", Name: u.Name, Key: "mechanism", Old: mechanism})
		}
	}
}

// needsCredential reports whether a protected principal or a node may authenticate with an undeclared mechanism of a user.
// Only the caller is known not to, if it uses a declared mechanism. A login with PLAIN can depend on either credential.
func (p *planner) needsCredential(u spec.User, mechanism string) bool {
	who := userPrefix + u.Name
	isNode := who == nodePrincipal || p.vital[who]
	mayBeNode := !p.hasACL[who] && slices.Contains(p.state.NodeMechanisms, mechanism)
	usesDeclared := u.Name == p.Caller && slices.Contains(u.Mechanisms, p.CallerMechanism)
	return isNode || mayBeNode || p.protected[who] && !usesDeclared
}

// planPassword returns the Iterations of the Password that it adds to the plan, or nil if it adds none.
func (p *planner) planPassword(u spec.User) map[string]int32 {
	present, exists := p.state.Users[u.Name]
	mechanisms := u.Mechanisms
	if mechanisms == nil && u.Password != "" {
		mechanisms = spec.Mechanisms
	}
	iterations := map[string]int32{}
	for _, m := range mechanisms {
		iterations[m] = sasl.MinIterations
	}
	maps.Copy(iterations, present.Iterations) // all of them, or the old password would still work
	lacksCredential := !exists || len(iterations) > len(present.Iterations)
	mayBeManual := present.Password == Unknown || present.Password == Different && present.IsManual
	change := Change{Action: Alter, Kind: "user", Name: u.Name, Key: "password"}
	switch {
	case u.Password == "" && lacksCredential:
		p.problems.Add(u.At, "the user %s needs a password: add passwordFile or passwordEnv", u.Name)
		return nil
	case u.Password == "", present.Password == Same && present.IsRotating:
		return nil
	case !exists:
		p.checkUserName(u.At, u.Name)
		change.Action, change.Key = Add, ""
	case u.KeepManualPassword && mayBeManual:
		p.warn(u.At.Sprintf("%s keeps a password that may have been set manually: set the declared one with 'gregor user set-password'", u.Name))
		return nil
	case present.Password == Unknown:
		p.warn(u.At.Sprintf("the password of %s cannot be compared, so each run sets it and its clients "+
			"reconnect: connect to a listener with SCRAM", u.Name))
	case present.Password == Different:
		change.LocksOutClients = true
		p.warn(u.At.Sprintf("clients with the old password of %s are disconnected within seconds: "+
			"rotate with two passwords, "+
			"by 'gregor init DIR --rotate client-password --client %[1]s'", u.Name))
	case lacksCredential:
		change.Key, change.New = "mechanisms", strings.Join(slices.Sorted(slices.Values(mechanisms)), ",")
	case u.KeepManualPassword && present.IsManual:
		change.Key, change.Old, change.New = "password source", "manual", "file"
	default:
		return nil
	}
	if password := string(u.Password); strings.TrimSpace(password) != password {
		p.warn(u.At.Sprintf("the password of %s begins or ends with a space: remove that, unless the clients send it too", u.Name))
	}
	p.show(change)
	p.Passwords = append(p.Passwords, Password{u, iterations})
	return iterations
}

func (p *planner) checkUserName(at spec.Position, name string) {
	if rest, hasPrefix := strings.CutPrefix(name, userPrefix); hasPrefix {
		p.problems.Add(at, "only ACLs have the prefix %s: write %s", userPrefix, rest)
	}
}

func (p *planner) planACLs() {
	if p.state.LacksAuthorizer && len(p.file.ACLs) > 0 {
		p.problems.Add(p.file.ACLs[0].At, "the cluster has no authorizer: set authorizer.class.name on its nodes, or remove the ACLs")
		return
	}
	exists := map[acl.Binding]bool{}
	for _, a := range p.state.ACLs {
		exists[a] = true
	}
	declared := map[acl.Binding]spec.Position{}
	for _, entry := range p.file.ACLs {
		for _, a := range entry.Bindings() {
			declared[a] = entry.At
			if exists[a] {
				continue
			}
			if !p.checkACL(entry, a) {
				break
			}
			p.NewACLs = append(p.NewACLs, a)
			p.show(Change{Action: Add, Kind: "acl", Name: a.String()})
		}
	}
	p.pruneACLs(declared)
}

func (p *planner) pruneACLs(declared map[acl.Binding]spec.Position) {
	var undeclared []acl.Binding
	for _, a := range acl.Without(p.state.ACLs, slices.Collect(maps.Keys(declared))) {
		owner := a.Name // the team of a resource decides who may use it
		if isOnCluster(a) {
			owner = ""
		}
		if p.prunes(ACLs, owner) {
			undeclared = append(undeclared, a)
		}
	}
	// The file does not show what else a protected principal does, so its own grants are always kept.
	isProtected := func(a acl.Binding) bool { return allows(a) && p.protected[a.Principal] }
	needed := p.preventLockout(slices.DeleteFunc(slices.Clone(undeclared), isProtected), declared)
	for _, a := range undeclared {
		if isProtected(a) || needed[a] {
			p.warnOfKept("ACL "+a.String(), "gregor acl remove")
			continue
		}
		p.RemovedACLs = append(p.RemovedACLs, a)
		p.show(Change{Action: Remove, Kind: "acl", Name: a.String()})
	}
}

// checkACL replaces the validation that CreateAcls lacks.
func (p *planner) checkACL(entry spec.ACL, a acl.Binding) (isValid bool) {
	warnings, err := acl.Check(a, p.state.BrokerSettings)
	if err != nil {
		p.problems.Add(entry.At, "%v", err)
	}
	for _, warning := range warnings {
		if line := entry.At.Sprintf("%s", warning); !slices.Contains(p.Warnings, line) {
			p.warn(line)
		}
	}
	return err == nil
}

func (p *planner) planQuotas() {
	undeclared := map[string]quota.Quota{}
	for _, q := range p.state.Quotas {
		undeclared[transfer.QuotaName(q)] = q
	}
	for _, entry := range p.file.Quotas {
		p.planQuota(entry, undeclared)
	}
	for _, name := range slices.Sorted(maps.Keys(undeclared)) {
		q := undeclared[name]
		user := q.Entity["user"]
		owner := cmp.Or(user, q.Entity["client-id"], q.Entity["ip"], new(""))
		switch {
		case !p.prunes(Quotas, *owner):
		case user != nil && p.protected[userPrefix+*user]: // it may be an exemption from a default quota
			p.warnOfKept("quota "+name, "gregor quota unset")
		default:
			p.RemovedQuotas = append(p.RemovedQuotas, q)
			p.show(Change{Action: Remove, Kind: "quota", Name: name, Old: q.Limit()})
		}
	}
}

// planQuota deletes the entry's quotas from `undeclared`.
func (p *planner) planQuota(entry spec.Quota, undeclared map[string]quota.Quota) {
	change := QuotaChange{At: entry.At, Entity: entry.Entity()}
	for _, key := range slices.Sorted(maps.Keys(entry.Config)) {
		name := transfer.QuotaName(quota.Quota{Entity: change.Entity, Key: key})
		old, exists := undeclared[name]
		delete(undeclared, name)
		wanted, err := change.Entity.Parse(key + "=" + entry.Config[key])
		switch {
		case err != nil:
			p.problems.Add(entry.At.Of(key), "%v", err)
		case !exists:
			p.show(Change{Action: Add, Kind: "quota", Name: name, New: wanted.Limit()})
		case old.Value != wanted.Value:
			p.show(Change{Action: Alter, Kind: "quota", Name: name, Old: old.Limit(), New: wanted.Limit()})
		default:
			continue
		}
		change.Set = append(change.Set, wanted)
	}
	if len(change.Set) > 0 {
		p.checkUserName(entry.At, *cmp.Or(entry.User, new("")))
		p.Quotas = append(p.Quotas, change)
	}
}
