package transfer

import (
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// The format of a backup does not depend on tools/admin, so its entries are converted when they are saved or restored.

// SavedUsers converts credentials for a backup.
func SavedUsers(list []user.StoredCredential) []archive.Credential {
	return convert(list, func(c user.StoredCredential) archive.Credential { return archive.Credential(c) })
}

// SavedACLs converts ACLs for a backup.
func SavedACLs(list []acl.Binding) []archive.ACL {
	return convert(list, func(b acl.Binding) archive.ACL { return archive.ACL(b) })
}

// SavedQuotas converts quotas for a backup.
func SavedQuotas(list []quota.Quota) []archive.Quota {
	return convert(list, func(q quota.Quota) archive.Quota {
		return archive.Quota{Entity: q.Entity, Key: q.Key, Value: q.Value}
	})
}

// AccessOf returns the credentials, quotas and ACLs of a backup.
func AccessOf(run *archive.Run) ([]user.StoredCredential, []quota.Quota, []acl.Binding) {
	users := convert(run.Users, func(c archive.Credential) user.StoredCredential { return user.StoredCredential(c) })
	quotas := convert(run.Quotas, func(q archive.Quota) quota.Quota {
		return quota.Quota{Entity: q.Entity, Key: q.Key, Value: q.Value}
	})
	return users, quotas, convert(run.ACLs, func(a archive.ACL) acl.Binding { return acl.Binding(a) })
}

func convert[From, To any](list []From, f func(From) To) (out []To) {
	for _, element := range list {
		out = append(out, f(element))
	}
	return out
}
