package authz

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sortedmap"
)

// groupOperations maps each operation on a group's dead-letter topic to the operation on the group that allows it. WRITE
// is missing, because a redrive would turn forged letters into jobs.
var groupOperations = map[kmsg.ACLOperation]kmsg.ACLOperation{
	kmsg.ACLOperationRead:            kmsg.ACLOperationRead,
	kmsg.ACLOperationDescribe:        kmsg.ACLOperationDescribe,
	kmsg.ACLOperationDescribeConfigs: kmsg.ACLOperationDescribeConfigs,
	kmsg.ACLOperationCreate:          kmsg.ACLOperationAlterConfigs,
	kmsg.ACLOperationAlter:           kmsg.ACLOperationAlterConfigs,
	kmsg.ACLOperationAlterConfigs:    kmsg.ACLOperationAlterConfigs,
	kmsg.ACLOperationDelete:          kmsg.ACLOperationAlterConfigs,
}

// decideByGroup decides an operation on a group's dead-letter topic to which none of the topic's own entries applies.
// hasEntries is set if a pattern matches the topic.
//
// Many clusters grant each application all groups. So an entry for the group * allows nothing that can delete letters.
func (r *Rules) decideByGroup(c *Client, op kmsg.ACLOperation, group string, hasEntries bool) (allowed bool, by *image.ACL) {
	v := verdict{client: c, groups: r.groupsOf(c)}
	needed, isInherited := groupOperations[op]
	if isInherited {
		v.bit = 1 << needed
	}
	lists := &r.lists[kmsg.ACLResourceTypeGroup]
	if all := lists.literal.find("*"); all != nil && v.add(all) {
		return false, v.by
	}
	if needed == kmsg.ACLOperationAlterConfigs && op != kmsg.ACLOperationCreate {
		v.by = nil
	}
	if p := lists.literal.find(group); p != nil && group != "*" && v.add(p) || lists.prefixed.eachPrefixOf(group, &v) {
		return false, v.by
	}
	return v.by != nil || !v.found && !hasEntries && r.allowOthers, v.by
}

// ReadsAllTopics reports whether the client may read each topic that belongs to no group, whatever its name is.
func (r *Rules) ReadsAllTopics(c *Client) bool {
	const unnamed = "\x00" // no topic and no literal pattern ends with it
	reads := func(name string) bool { return r.Allows(c, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, name) }
	if r.IsSuperUser(c) {
		return true
	}
	all := reads(unnamed)
	lists := &r.lists[kmsg.ACLResourceTypeTopic]
	sortedmap.Read(lists.literal.byName).Scan(func(name string, _ *pattern) bool {
		all = all && reads(name)
		return all
	})
	sortedmap.Read(lists.prefixed.byName).Scan(func(prefix string, _ *pattern) bool {
		all = all && reads(prefix+unnamed)
		return all
	})
	return all
}
