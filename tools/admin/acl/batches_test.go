package acl

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestACLsThatMayLockOutTheCommandAreLast(t *testing.T) {
	const allow, deny = int8(kmsg.ACLPermissionTypeAllow), int8(kmsg.ACLPermissionTypeDeny)
	const onTopic, onCluster = int8(kmsg.ACLResourceTypeTopic), int8(kmsg.ACLResourceTypeCluster)
	list := slices.Repeat([]Binding{{Resource: onTopic, Permission: allow}}, aclsPerRequest+1)
	list[0].Resource, list[1].Resource = onCluster, onCluster
	list[1].Permission, list[9].Permission = deny, deny
	got := AdditionBatches(list)
	if len(got) != 2 || len(got[1]) != 2 || got[1][0].Resource != onCluster || got[0][0].Permission != deny {
		t.Errorf("%d requests, from %v to %v", len(got), got[0][0], got[len(got)-1][0])
	}
}
