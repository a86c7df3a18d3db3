package copying

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/acl"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/backup"
)

// ACLs returns all access control entries. Unlike acl.List, it keeps operations for which kmsg has no name.
func ACLs(ctx context.Context, cl kmsg.Requestor) (out []backup.ACL, _ error) {
	f := acl.AnyEntry()
	req := &kmsg.DescribeACLsRequest{ResourceType: f.ResourceType, ResourcePatternType: f.ResourcePatternType, Operation: f.Operation, PermissionType: f.PermissionType}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			out = append(out, backup.ACL{Resource: int8(r.ResourceType), Name: r.ResourceName, Pattern: int8(r.ResourcePatternType),
				Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), Permission: int8(a.PermissionType)})
		}
	}
	return out, admin.NewError(resp.ErrorCode, resp.ErrorMessage)
}

// Credentials returns the credentials of all users.
func Credentials(ctx context.Context, broker kmsg.Requestor) (out []backup.Credential, _ error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	extensions.CredentialTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, kerr.ErrorForCode(r.ErrorCode))
		for _, c := range r.CredentialInfos {
			keys, ok := extensions.CredentialTag.Get(&c.UnknownTags)
			if !ok {
				return nil, logread.Permanent(errors.New("the brokers run Apache Kafka or an earlier gregor, which return no credentials"))
			}
			out = append(out, backup.Credential{User: r.User, Mechanism: c.Mechanism, Iterations: c.Iterations, Keys: keys})
		}
	}
	return out, cmp.Or(admin.NewError(resp.ErrorCode, resp.ErrorMessage), err)
}
