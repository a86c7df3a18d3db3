package transfer

import (
	"strconv"

	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/user"
)

// A mirror owns the passwords and ALLOW entries that it has created in the destination, and no others. When the source no
// longer has one of them, the mirror removes it. Ownership is a stored fact, which precedes the creation. So a mirror may
// be killed at any time, and the destination's nodes and operator never depend on something that a mirror removes.
//
// A promotion passes what the moved clients use to the destination's operator (moved.go).
// A DENY is never owned. Without it, an ALLOW of the destination could grant more than either cluster did.

// The statements of facts. They are stored, so they must not change. Earlier releases have also stored "had the ACL" and
// "had the password", which nothing asks for.
const (
	gaveACL      = "gave the destination the ACL"
	tookACL      = "took from the destination the ACL"
	gavePassword = "gave the destination the password"
	lostUser     = "has deleted the user that had the password"
	isFollowed   = "has its access copied"
)

// ownership has the facts about the mirrors of one source.
type ownership struct {
	history *AccessHistory
	source  string // its cluster id
}

// aclFact returns a statement about the present life of an entry. A life ends when a mirror removes the entry, so an equal
// one that the operator creates later is not owned.
func (o ownership) aclFact(statement string, a acl.Binding) fact {
	entry := []any{a.Name, a.Principal, a.Host, []byte{byte(a.Resource), byte(a.Pattern), byte(a.Operation)}}
	details := entry // the first life has no number
	for life := 2; o.history.has(factOf(o.source, tookACL, details...)); life++ {
		details = append(entry[:len(entry):len(entry)], strconv.Itoa(life))
	}
	return factOf(o.source, statement, details...)
}

// passwordFact needs no lives, because each password that the operator sets has its own salt.
func (o ownership) passwordFact(statement string, c user.StoredCredential) fact {
	return factOf(o.source, statement, c.User, strconv.Itoa(int(c.Mechanism)), c.Keys)
}

func (o ownership) ownsACL(a acl.Binding) bool {
	return a.Permission == allow && o.history.has(o.aclFact(gaveACL, a))
}

func (o ownership) ownsPassword(c user.StoredCredential) bool {
	return o.history.has(o.passwordFact(gavePassword, c))
}

// followsSource reports whether the password of a moved user is owned, and the user has existed on the source ever since.
// A later user with the same name may be another person.
func (o ownership) followsSource(c user.StoredCredential) bool {
	return o.ownsPassword(c) && !o.history.has(o.passwordFact(lostUser, c))
}

// Follows reports whether the facts that were last read show that a mirror copies the access of a source.
func (h *AccessHistory) Follows(source string) bool { return h.stored[factOf(source, isFollowed)] }
