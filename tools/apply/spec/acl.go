package spec

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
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

// operations lists the names in the order of Kafka's numbers, which begin at firstOperation.
var operations = []string{"all", "read", "write", "create", "delete", "alter", "describe", "cluster-action",
	"describe-configs", "alter-configs", "idempotent-write", "create-tokens", "describe-tokens", "two-phase-commit"}

const firstOperation = int(kmsg.ACLOperationAll)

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
func (a *ACL) Bindings() (out []archive.ACL) {
	b := archive.ACL{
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
		b.Operation = int8(firstOperation + slices.Index(operations, name))
		out = append(out, b)
	}
	return out
}

// ACLsOf returns sorted entries, and merges the bindings that differ only in their operation.
func ACLsOf(bindings []archive.ACL) ([]ACL, error) {
	out := []ACL{}
	indexOf := map[archive.ACL]int{}
	for _, b := range transfer.ACLsWithout(bindings, nil) {
		a := aclOf(b)
		if !slices.Contains(a.Bindings(), b) {
			return nil, fmt.Errorf("a file cannot describe the ACL %s, because Apache Kafka has no such kind", human.Text(transfer.ACLText(b)))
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

func aclOf(b archive.ACL) ACL {
	a := ACL{Principal: b.Principal, Prefixed: b.Pattern == int8(kmsg.ACLResourcePatternTypePrefixed)}
	if name := a.resourceNames()[kmsg.ACLResourceType(b.Resource)]; name != nil {
		*name = b.Name
	} else {
		a.Cluster = true
	}
	if i := int(b.Operation) - firstOperation; i >= 0 && i < len(operations) {
		a.Operations = []string{operations[i]}
	}
	if b.Permission == int8(kmsg.ACLPermissionTypeDeny) {
		a.Permission = "deny"
	}
	if b.Host != "*" {
		a.Host = b.Host
	}
	return a
}
