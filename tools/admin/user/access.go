package user

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/quota"
)

// Access holds the ACLs and quotas that name a user. They belong to the name, which a certificate or a token can have
// too. So they remain when the user is deleted, and apply to the next user with that name.
type Access struct {
	ACLs   []acl.Entry
	Quotas []quota.Quota
	// Incomplete says why the ACLs or the quotas are not known, or is nil.
	Incomplete error
}

// ReadAccess returns the access of a name, whether or not the user exists.
func ReadAccess(ctx context.Context, cl *kgo.Client, name string) (a Access) {
	filter := acl.AnyEntry()
	filter.Principal = new(principal.User + ":" + name)
	var err error
	a.ACLs, err = acl.List(ctx, cl, filter)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		a.Incomplete = fmt.Errorf("its ACLs are not known: %w", err)
	}
	// A denied request would be a line in the audit log.
	if allowed, err := admin.ClusterOperations(ctx, cl); err == nil && allowed >= 0 && allowed&(1<<kmsg.ACLOperationDescribeConfigs) == 0 {
		a.Incomplete = errors.Join(a.Incomplete, errors.New("its quotas are not known, because they need DESCRIBE_CONFIGS on the cluster"))
		return a
	}
	a.Quotas, err = quota.Describe(ctx, cl, quota.Entity{"user": &name}, false)
	if err != nil {
		a.Incomplete = errors.Join(a.Incomplete, fmt.Errorf("its quotas are not known: %w", err))
	}
	return a
}

// IsEmpty reports whether no ACL and no quota is known.
func (a Access) IsEmpty() bool { return len(a.ACLs) == 0 && len(a.Quotas) == 0 }

// CheckUnchanged fails if the name has other ACLs or quotas now.
func (a Access) CheckUnchanged(ctx context.Context, cl *kgo.Client, name string) error {
	now := ReadAccess(ctx, cl, name)
	if !slices.Equal(now.ACLs, a.ACLs) || !reflect.DeepEqual(now.Quotas, a.Quotas) {
		return failed(name, errors.Join(errors.New("its ACLs or quotas were changed after the preview"), now.Incomplete))
	}
	return nil
}
