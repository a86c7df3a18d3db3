package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/acl"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/config"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/copying"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/quota"
	"github.com/gregorbroker/gregor/cmd/gregor/human"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/backup"
)

// add runs a step that adds what the cluster lacks, and replaces nothing.
func (r *fromBackup) add(ctx context.Context, what string, saved int, step func(context.Context) (missing int, err error)) error {
	if saved == 0 {
		return nil
	}
	var missing int
	if err := retry(ctx, func() (err error) { missing, err = step(ctx); return err }); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if r.execute {
		r.note("%s: %d added, %d left as the cluster has them.", what, missing, saved-missing)
	} else {
		r.note("%s: %d to add, %d stay as the cluster has them.", what, missing, saved-missing)
	}
	return nil
}

func (r *fromBackup) restoreGroupSettings(ctx context.Context) error {
	maps.DeleteFunc(r.saved.Groups, func(name string, settings map[string]string) bool {
		return len(settings) == 0 || r.noGroups || !r.whole && !slices.ContainsFunc(r.topics, func(t *Copied) bool { return slices.Contains(t.Groups, name) })
	})
	return r.add(ctx, "Settings of groups", len(r.saved.Groups), r.addGroupSettings)
}

func (r *fromBackup) addGroupSettings(ctx context.Context) (missing int, failed error) {
	for name, settings := range r.saved.Groups {
		own, err := config.Get(ctx, r.cl, config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: name}, false)
		if err == nil && len(own) == 0 {
			if missing++; r.execute {
				err = config.Change(ctx, r.cl, config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: name}, settings, nil)
			}
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", human.Text(name), err))
		}
	}
	return missing, failed
}

// addUsers leaves out a user who has got another password, which an old one must not bypass with a second mechanism.
func (r *fromBackup) addUsers(ctx context.Context) (missing int, _ error) {
	present, err := copying.Credentials(ctx, r.cl)
	if err != nil {
		return 0, err
	}
	inBackup, inCluster, changed := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, c := range r.saved.Users {
		inBackup[c.User+string(c.Keys)] = true
	}
	for _, c := range present {
		inCluster[c.User+string(c.Keys)], changed[c.User] = true, changed[c.User] || !inBackup[c.User+string(c.Keys)]
	}
	for _, c := range r.saved.Users {
		if changed[c.User] || inCluster[c.User+string(c.Keys)] {
			continue
		}
		if missing++; !r.execute {
			continue
		}
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		req.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: c.User, Mechanism: c.Mechanism, Iterations: -c.Iterations}}
		extensions.CredentialTag.Set(&req.Upsertions[0].UnknownTags, c.Keys)
		resp, err := req.RequestWith(ctx, r.cl)
		if err != nil || len(resp.Results) != 1 {
			return 0, cmp.Or(err, admin.ErrNoAnswer)
		}
		if err := kerr.ErrorForCode(resp.Results[0].ErrorCode); errors.Is(err, kerr.UnacceptableCredential) {
			return 0, logread.Permanent(errors.New("the active controller cannot store a saved credential; all controllers must run this release of gregor"))
		} else if err != nil {
			return 0, err
		}
	}
	return missing, nil
}

func (r *fromBackup) addQuotas(ctx context.Context) (missing int, _ error) {
	for _, q := range r.saved.Quotas {
		present, err := quota.Describe(ctx, r.cl, q.Entity, true)
		if err == nil && !slices.ContainsFunc(present, func(p quota.Quota) bool { return p.Key == q.Key }) {
			if missing++; r.execute {
				err = quota.Alter(ctx, r.cl, q.Entity, []quota.Quota{{Key: q.Key, Value: q.Value}}, nil, false)
			}
		}
		if err != nil {
			return 0, err
		}
	}
	return missing, nil
}

func (r *fromBackup) addACLs(ctx context.Context) (int, error) {
	present, err := copying.ACLs(ctx, r.cl)
	has := map[backup.ACL]bool{}
	for _, a := range present {
		has[a] = true
	}
	var missing []kmsg.CreateACLsRequestCreation
	for _, a := range r.saved.ACLs {
		if !has[a] {
			missing = append(missing, kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceType(a.Resource), ResourceName: a.Name, Principal: a.Principal, Host: a.Host,
				ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern), Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission)})
		}
	}
	for _, some := range aclRequests(missing) {
		if err == nil && r.execute {
			err = acl.Add(ctx, r.cl, some)
		}
	}
	return len(missing), err
}

// aclRequests puts DENY first, so that an interruption grants nobody too much. The ACLs of the cluster are last, and in one
// request if they fit, because they may take the right to add ACLs from this command.
func aclRequests(list []kmsg.CreateACLsRequestCreation) [][]kmsg.CreateACLsRequestCreation {
	slices.SortStableFunc(list, func(a, b kmsg.CreateACLsRequestCreation) int { return cmp.Compare(a.PermissionType, b.PermissionType) })
	var first, last []kmsg.CreateACLsRequestCreation
	for _, a := range list {
		if a.ResourceType == kmsg.ACLResourceTypeCluster {
			last = append(last, a)
		} else {
			first = append(first, a)
		}
	}
	return slices.AppendSeq(slices.Collect(slices.Chunk(first, recordsPerRequest)), slices.Chunk(last, recordsPerRequest))
}
