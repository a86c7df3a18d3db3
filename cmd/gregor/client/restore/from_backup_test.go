package restore

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestACLsThatMayLockOutTheCommandAreLast(t *testing.T) {
	list := slices.Repeat([]kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeTopic, PermissionType: kmsg.ACLPermissionTypeAllow}}, recordsPerRequest+1)
	list[0].ResourceType, list[1].ResourceType = kmsg.ACLResourceTypeCluster, kmsg.ACLResourceTypeCluster
	list[1].PermissionType, list[9].PermissionType = kmsg.ACLPermissionTypeDeny, kmsg.ACLPermissionTypeDeny
	got := aclRequests(list)
	if len(got) != 2 || len(got[1]) != 2 || got[1][0].ResourceType != kmsg.ACLResourceTypeCluster || got[0][0].PermissionType != kmsg.ACLPermissionTypeDeny {
		t.Errorf("%d requests, from %v to %v", len(got), got[0][0], got[len(got)-1][0])
	}
}
