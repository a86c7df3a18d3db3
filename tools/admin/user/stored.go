package user

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
)

// StoredCredential is a user's password for one SCRAM mechanism. It must not be printed.
type StoredCredential struct {
	User       string
	Mechanism  int8
	Iterations int32
	Keys       []byte // the value of extensions.CredentialTag
}

// ErrNoKeys means that a broker does not reveal the keys of credentials.
var ErrNoKeys = errors.New("the brokers run Apache Kafka, which returns no credentials")

// MayReadKeys lets a caller avoid a request that the authorizer would refuse, because each refusal is a line in the audit log.
func MayReadKeys(ctx context.Context, cl *kgo.Client) bool {
	const needed = 1<<kmsg.ACLOperationAlter | 1<<kmsg.ACLOperationClusterAction
	allowed, err := admin.ClusterOperations(ctx, cl)
	return err == nil && allowed&needed == needed
}

// ReadStored returns the credentials of all users. Their keys need ALTER and CLUSTER_ACTION on the cluster.
func ReadStored(ctx context.Context, to kmsg.Requestor, withKeys bool) (out []StoredCredential, _ error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	// An empty list means all users, like null, for which Apache Kafka sends no refusal.
	req.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{}
	if withKeys {
		extensions.CredentialTag.Ask(&req.UnknownTags)
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, kerr.ErrorForCode(r.ErrorCode))
		for _, c := range r.CredentialInfos {
			keys, ok := extensions.CredentialTag.Get(&c.UnknownTags)
			if withKeys && !ok {
				return nil, logread.Permanent(ErrNoKeys)
			}
			out = append(out, StoredCredential{
				User: r.User, Mechanism: c.Mechanism, Iterations: c.Iterations, Keys: keys,
			})
		}
	}
	return out, cmp.Or(admin.NewError(resp.ErrorCode, resp.ErrorMessage), err)
}

// AlterStored stores and removes credentials of one user.
// It sends a request for each credential, because a request can change only one of a user.
func AlterStored(ctx context.Context, cl *kgo.Client, set, remove []StoredCredential) error {
	var requests []*kmsg.AlterUserSCRAMCredentialsRequest
	for _, c := range set {
		up := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: c.User, Mechanism: c.Mechanism, Iterations: -c.Iterations,
		}
		extensions.CredentialTag.Set(&up.UnknownTags, c.Keys)
		requests = append(requests, &kmsg.AlterUserSCRAMCredentialsRequest{
			Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{up},
		})
	}
	for _, c := range remove {
		deletions := []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: c.User, Mechanism: c.Mechanism}}
		requests = append(requests, &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: deletions})
	}
	for _, req := range requests {
		resp, err := req.RequestWith(ctx, cl)
		if err != nil || len(resp.Results) != 1 {
			return cmp.Or(err, admin.ErrNoAnswer)
		}
		switch err := admin.NewError(resp.Results[0].ErrorCode, resp.Results[0].ErrorMessage); {
		case errors.Is(err, kerr.UnacceptableCredential):
			return logread.Permanent(errors.New("the active controller cannot store a saved credential; " +
				"all controllers must run gregor"))
		case err != nil && !errors.Is(err, kerr.ResourceNotFound): // that answers a repeated deletion
			return err
		}
	}
	return nil
}
