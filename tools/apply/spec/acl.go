package spec

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/human"
)

// ACL allows or denies operations on one resource.
type ACL struct {
	At              Position `json:"-" yaml:"-"`
	Principal       string   `json:"principal" yaml:"principal"`
	Permission      string   `json:"permission,omitempty" yaml:"permission,omitempty"` // "" means allow
	Operations      []string `json:"operations" yaml:"operations"`
	Topic           string   `json:"topic,omitempty" yaml:"topic,omitempty"`
	Group           string   `json:"group,omitempty" yaml:"group,omitempty"`
	TransactionalID string   `json:"transactionalId,omitempty" yaml:"transactionalId,omitempty"`
	DelegationToken string   `json:"delegationToken,omitempty" yaml:"delegationToken,omitempty"`
	User            string   `json:"user,omitempty" yaml:"user,omitempty"`
	Cluster         bool     `json:"cluster,omitempty" yaml:"cluster,omitempty"`
	Prefixed        bool     `json:"prefixed,omitempty" yaml:"prefixed,omitempty"`
	Host            string   `json:"host,omitempty" yaml:"host,omitempty"` // "" means any
}

var operations = acl.OperationWords()

// resourceNames returns the fields that can name the resource.
func (a *ACL) resourceNames() map[kmsg.ACLResourceType]*string {
	return map[kmsg.ACLResourceType]*string{
		kmsg.ACLResourceTypeTopic:           &a.Topic,
		kmsg.ACLResourceTypeGroup:           &a.Group,
		kmsg.ACLResourceTypeTransactionalId: &a.TransactionalID,
		kmsg.ACLResourceTypeDelegationToken: &a.DelegationToken,
		kmsg.ACLResourceTypeUser:            &a.User,
	}
}

// Bindings returns one of Kafka's ACLs for each operation.
func (a *ACL) Bindings() (out []acl.Binding) {
	b := acl.Binding{
		Principal: a.Principal, Host: cmp.Or(a.Host, "*"), Permission: int8(kmsg.ACLPermissionTypeAllow),
		Resource: int8(kmsg.ACLResourceTypeCluster), Name: "kafka-cluster", Pattern: int8(kmsg.ACLResourcePatternTypeLiteral),
	}
	for kind, name := range a.resourceNames() {
		if *name != "" {
			b.Resource, b.Name = int8(kind), *name
		}
	}
	if a.Prefixed {
		b.Pattern = int8(kmsg.ACLResourcePatternTypePrefixed)
	}
	if a.Permission == "deny" {
		b.Permission = int8(kmsg.ACLPermissionTypeDeny)
	}
	for _, name := range a.Operations {
		operation, _ := acl.ParseOperation(name) // parseACL reports the error
		b.Operation = int8(operation)
		out = append(out, b)
	}
	return out
}

// ACLsOf returns sorted entries, and merges the bindings that differ only in their operation.
func ACLsOf(bindings []acl.Binding) ([]ACL, error) {
	out := []ACL{}
	indexOf := map[acl.Binding]int{}
	for _, b := range acl.Without(bindings, nil) {
		a := aclOf(b)
		if !slices.Contains(a.Bindings(), b) {
			return nil, fmt.Errorf("a file cannot describe the ACL %s, because Apache Kafka has no such kind",
				human.Text(b.String()))
		}
		b.Operation = 0
		if i, has := indexOf[b]; has {
			out[i].Operations = append(out[i].Operations, a.Operations...)
		} else {
			indexOf[b] = len(out)
			out = append(out, a)
		}
	}
	return out, nil
}

func aclOf(b acl.Binding) ACL {
	a := ACL{Principal: b.Principal, Prefixed: b.Pattern == int8(kmsg.ACLResourcePatternTypePrefixed)}
	if name := a.resourceNames()[kmsg.ACLResourceType(b.Resource)]; name != nil {
		*name = b.Name
	} else {
		a.Cluster = true
	}
	if word := acl.OperationWord(kmsg.ACLOperation(b.Operation)); slices.Contains(operations, word) {
		a.Operations = []string{word}
	}
	if b.Permission == int8(kmsg.ACLPermissionTypeDeny) {
		a.Permission = "deny"
	}
	if b.Host != "*" {
		a.Host = b.Host
	}
	return a
}
