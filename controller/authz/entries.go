package authz

import "github.com/gregorbroker/gregor/controller/image"

// Entry is an access control entry. The name lets a tool predict decisions without importing the controller's image.
type Entry = image.ACL

// With returns the rules after entries are added. Decide returns the same pointers.
func (r *Rules) With(entries ...*Entry) *Rules {
	changes := make([]image.Change[*Entry], len(entries))
	for i, e := range entries {
		changes[i].New = e
	}
	return r.Apply(changes)
}
