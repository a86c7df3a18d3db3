package transfer

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tools/admin/acl"
)

// Moved describes the part of a cluster that has already switched to the destination. Operators manage its rights, quotas and
// settings there, so the source's outdated values must not overwrite them.
type Moved struct {
	Topics []string // sorted
	Groups []string // that have offsets in these topics, sorted
}

// coversAny reports whether the resource pattern of an ACL matches one of the sorted names.
func coversAny(a acl.Binding, names []string) bool {
	i, isNamed := slices.BinarySearch(names, a.Name)
	if a.Pattern == prefixed {
		return i < len(names) && strings.HasPrefix(names[i], a.Name)
	}
	return isNamed || (a.Name == "*" && len(names) > 0)
}

// principals returns whether a moved topic is among the topics of each principal that has a right on some topic.
func (m Moved) principals(acls []acl.Binding) map[string]bool {
	hasMoved := map[string]bool{}
	for _, a := range acls {
		if a.Resource == onTopic && a.Permission == allow {
			hasMoved[a.Principal] = hasMoved[a.Principal] || coversAny(a, m.Topics)
		}
	}
	return hasMoved
}

// narrow returns an entry for each moved topic that one of the given entries covers.
func (m Moved) narrow(list []acl.Binding) (narrow []acl.Binding) {
	for _, a := range list {
		for _, name := range m.Topics {
			if a.Resource == onTopic && coversAny(a, []string{name}) {
				one := a
				one.Name, one.Pattern = name, literal
				narrow = append(narrow, one)
			}
		}
	}
	return narrow
}

func (c *accessCopy) belongsToMoved(a acl.Binding) bool {
	if a.Resource == onTopic {
		return coversAny(a, c.Moved.Topics)
	}
	isOnMovedGroup := a.Resource == int8(kmsg.ACLResourceTypeGroup) && coversAny(a, c.Moved.Groups)
	return isOnMovedGroup || c.hasMoved[a.Principal]
}

// mayHaveMoved reports whether some topic has moved, and the ACLs do not show that the user has only other topics. The user is
// nil for a quota of a client id or an address, and for a default quota.
func (c *accessCopy) mayHaveMoved(user *string) bool {
	if len(c.Moved.Topics) == 0 {
		return false
	}
	if user == nil {
		return true
	}
	hasMoved, hasTopics := c.hasMoved[principal.User+":"+*user]
	return hasMoved || !hasTopics
}
