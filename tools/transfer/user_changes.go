package transfer

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/user"
)

// This file decides which credentials a mirror changes. It sends no request.

// userComparison has the credentials of both clusters by name.
type userComparison struct {
	*accessCopy
	wanted, present map[string][]user.StoredCredential
}

// userChange is a change of the credentials of one name.
type userChange struct {
	name        string
	set, remove []user.StoredCredential
}

// changes returns the changes in the order of the names, and leaves the other differences to the operator.
func (c userComparison) changes() (list []userChange) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(c.wanted)), maps.Keys(c.present))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		change := userChange{name, notAmong(c.wanted[name], c.present[name]), c.outdated(name)}
		if change.isEmpty() || ownerOf(name) == c.Login {
			continue
		}
		if c.mayHaveMoved(new(ownerOf(name))) {
			change = c.limitForMoved(change)
		}
		if change = c.limitToAllowed(change); !change.isEmpty() {
			list = append(list, change)
		}
	}
	return list
}

// outdated returns the destination's credentials of a name that the source does not have.
func (c userComparison) outdated(name string) []user.StoredCredential {
	return notAmong(c.present[name], c.wanted[name])
}

// limitForMoved lets only the password of a moved user follow the source, until the operator sets another one.
func (c userComparison) limitForMoved(change userChange) userChange {
	owner := ownerOf(change.name)
	present := slices.Concat(c.present[owner], c.present[change.name])
	switch {
	case len(c.wanted[owner]) > 0 && slices.ContainsFunc(present, c.owned.followsSource):
		change.set = slices.DeleteFunc(change.set, func(key user.StoredCredential) bool {
			return c.owned.ownsPassword(key) && !hasMechanism(change.remove, key.Mechanism) // the operator has removed it
		})
		return change
	case len(c.wanted[owner]) > 0:
		c.leave("The user %s differs on the source, and is not copied, because it may have moved with its topics.", change.name)
	case slices.ContainsFunc(present, c.owned.ownsPassword) && !c.SourceIsLost:
		for _, key := range present {
			c.History.add(c.owned.passwordFact(lostUser, key))
		}
		c.deleted[principal.User+":"+owner] = true
		c.leave("The source has deleted the user %s, but the destination keeps it, because it may have moved with its topics.", owner)
	}
	return userChange{name: change.name}
}

// limitToAllowed removes only what mayRemove allows. A copied password must not bypass one that the destination keeps, so
// such a user gets none.
func (c userComparison) limitToAllowed(change userChange) userChange {
	if change.isEmpty() {
		return change
	}
	name := change.name
	isKept := func(key user.StoredCredential) bool { return !c.mayRemove(key) }
	switch {
	case slices.ContainsFunc(slices.Concat(c.outdated(name), c.outdated(ownerOf(name))), isKept):
		change.set = nil
		if len(c.wanted[name]) > 0 || c.removesUsers() {
			c.leave("The user %s keeps a password that the source does not have%s.", name, c.whyPasswordIsKept())
		}
	case hidesKeys(c.wanted[name]):
		change.set = nil
		if len(c.present[name]) == 0 {
			c.leave("The source does not reveal the password of %s. Create that user in the destination, with %s.", name, mechanismsOf(c.wanted[name]))
		}
	case hidesKeys(c.present[name]) && len(change.remove) == 0: // its password may be another one
		change.set = nil
	}
	change.remove = slices.DeleteFunc(change.remove, isKept)
	return change
}

func hidesKeys(list []user.StoredCredential) bool { return len(list) > 0 && list[0].Keys == nil }

// mayRemove reports whether the mirror may remove a password that the source does not have.
func (c userComparison) mayRemove(key user.StoredCredential) bool {
	if c.owned.ownsPassword(key) {
		return !c.SourceIsLost
	}
	return c.removesUsers() && !hidesKeys(c.wanted[key.User]) && c.isApplication(key.User)
}

// removesUsers is false for a source without users, which may keep them elsewhere.
func (c userComparison) removesUsers() bool { return c.Remove && len(c.wanted) > 0 }

// isApplication reports whether a user gets its rights from ACLs, and none of them is the CLUSTER_ACTION of a node.
func (c *accessCopy) isApplication(name string) bool {
	who := principal.User + ":" + ownerOf(name)
	return !c.vital[who] && slices.ContainsFunc(c.present, func(a acl.Binding) bool { return a.Principal == who })
}

func (c userComparison) whyPasswordIsKept() string {
	if c.removesUsers() {
		return ", because it may be a super user, the mirror's or the brokers'"
	}
	return ", because the mirror has not set it"
}

func (u userChange) isEmpty() bool { return len(u.set)+len(u.remove) == 0 }

// describe returns the line for the log. `present` has the destination's credentials of the name.
func (u userChange) describe(present []user.StoredCredential) string {
	switch {
	case len(u.remove) == 0:
		return "add the user " + u.name
	case len(u.set) == 0 && len(u.remove) == len(present):
		return "remove the user " + u.name
	}
	return "change the password of the user " + u.name
}
