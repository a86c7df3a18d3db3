package extensions

import "github.com/twmb/franz-go/pkg/kmsg"

// This file has the payloads with which a user without permissions on the cluster asks about itself.

var (
	askOwnUsageTag = Tag[UsageRequest]{number: 1_000_310}
	ownUsageTag    = Tag[[]UsagePeriod]{number: askOwnUsageTag.number}

	askOwnQuotasTag = Tag[[]string]{number: 1_000_311}
	ownQuotasTag    = Tag[[]Quota]{number: askOwnQuotasTag.number}

	askOwnAccessTag = Tag[AccessRequest]{number: 1_000_312}
	ownAccessTag    = Tag[Access]{number: askOwnAccessTag.number}
)

// VisibleSizesTag in DescribeLogDirs asks not to be refused. A client without DESCRIBE on the cluster then gets the
// replicas of the topics that it may describe, in directories without a path or a size.
const VisibleSizesTag Flag = 1_000_313

// MaxOwnClientIDs limits the client ids of one GetOwnQuotas. A broker ignores further ones.
const MaxOwnClientIDs = 4096

// Quota is one limit. Entity maps user, client-id or ip to a name, or to nil for the default.
type Quota struct {
	Entity map[string]*string `json:"entity"`
	Key    string             `json:"key"`
	Value  float64            `json:"value"`
}

// AccessRequest names topics or groups. It may be empty.
type AccessRequest struct {
	Type  kmsg.ACLResourceType `json:"type,omitempty"`
	Names []string             `json:"names,omitempty"`
}

// Access is what a client may do according to one broker.
type Access struct {
	Broker int32  `json:"broker"`
	User   string `json:"user"` // as in quotas
	// Unrestricted means that the client is a super user, or that the broker has no authorizer.
	Unrestricted bool       `json:"unrestricted,omitempty"`
	Cluster      Operations `json:"cluster"`
	// Named has an entry for each name of the request. It is 0 for a resource that the client may not describe.
	Named []Operations `json:"named,omitempty"`
}

// Operations has one bit for each kmsg.ACLOperation.
type Operations int32

// Has reports whether an operation is in the set.
func (o Operations) Has(op kmsg.ACLOperation) bool { return o&(1<<op) != 0 }
