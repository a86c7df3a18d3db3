package audit

import (
	"reflect"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Change describes one new metadata record and the old value that the record replaces.
type Change struct {
	Record string `json:"record"`
	Old    any    `json:"old,omitempty"`
	New    any    `json:"new,omitempty"`
	// changed is the topic or group that the record changes, as in Permission.Resource. It is empty or another
	// resource for other records.
	changed string
}

// hidden replaces the value of a secret in the audit log.
const hidden = "[hidden]"

// Changes describes the records that a request adds to the metadata. The first argument is the
// metadata image without these records.
func Changes(before *image.Image, recs []records.Versioned) []Change {
	out := make([]Change, 0, len(recs))
	for _, r := range recs {
		if x, ok := r.Record.(*records.ConfigRecord); ok && x.ResourceType == extensions.DeletedTopicResource {
			out = append(out, describeDeleted(before, x)...)
			continue
		}
		c := Change{Record: reflect.TypeOf(r.Record).Elem().Name(), New: r.Record}
		describe(&c, before, r.Record)
		out = append(out, c)
	}
	return out
}

// describeDeleted returns one change for a deleted topic that no longer waits. It has returned if a TopicRecord with its id precedes
// the change, and was purged otherwise. The other records of its description are left out.
func describeDeleted(img *image.Image, r *records.ConfigRecord) []Change {
	id, _ := ids.ParseUUID(r.ResourceName)
	t := img.Deleted(ids.TopicID(id))
	if t == nil || r.Name != image.DeletedKey {
		return nil
	}
	return []Change{{Record: "DeletedTopic", Old: map[string]any{"topic": t.Name, "id": r.ResourceName, "partitions": t.Partitions}, changed: resource(kmsg.ACLResourceTypeTopic, t.Name)}}
}

// describe sets the old value in c, and replaces secrets in the old and the new value.
func describe(c *Change, img *image.Image, rec records.Record) {
	switch r := rec.(type) {
	case *records.ConfigRecord:
		t, name, _ := authz.ConfigResource(kmsg.ConfigResourceType(r.ResourceType), r.ResourceName)
		c.changed = resource(t, name)
		old, had := img.Configs.Of(image.Resource{Type: r.ResourceType, Name: r.ResourceName})[r.Name]
		copied := *r
		if secret(r.Name) {
			old = hidden
			if copied.Value != nil {
				text := hidden
				copied.Value = &text
			}
		}
		if r.Name == prop.MinInsyncReplicas.Name() {
			old = configs.DescribedMinISR(old)
			if r.Value != nil {
				copied.Value = new(configs.DescribedMinISR(*r.Value))
			}
		}
		if c.New = copied; had {
			c.Old = old
		}
	case *records.UserScramCredentialRecord:
		c.New = scram(r.Name, r.Mechanism, r.Iterations)
		if old := img.Scram.Get(r.Mechanism, r.Name); old != nil {
			c.Old = scram(old.User, old.Mechanism, old.Iterations)
		}
	case *records.AccessControlEntryRecord:
		c.New = newACL(&image.ACL{ResourceType: r.ResourceType, ResourceName: r.ResourceName, PatternType: r.PatternType,
			Principal: r.Principal, Host: r.Host, Operation: r.Operation, Permission: r.PermissionType})
	case *records.RemoveAccessControlEntryRecord:
		c.New = nil
		if old := img.ACLs.Get(r.ID); old != nil {
			c.Old = newACL(old)
		}
	case *records.ClientQuotaRecord:
		if old, had := img.ClientQuotas.Of(image.NewQuotaEntity(r.Entity))[r.Key]; had {
			c.Old = old
		}
	case *records.FeatureLevelRecord:
		c.Old = img.Features.Level(r.Name)
	case *records.TopicRecord:
		c.changed = resource(kmsg.ACLResourceTypeTopic, r.Name)
		c.New = map[string]any{"topic": r.Name, "id": r.TopicID.String()}
	case *records.PartitionRecord:
		if t := img.Topics.ByID(ids.TopicID(r.TopicID)); t != nil { // the topic is not new
			c.changed = resource(kmsg.ACLResourceTypeTopic, t.Name)
		}
		c.New = map[string]any{"topic id": r.TopicID.String(), "partition": r.PartitionID, "replicas": r.Replicas}
	case *records.RemoveTopicRecord:
		if t := img.Topics.ByID(ids.TopicID(r.TopicID)); t != nil {
			c.changed = resource(kmsg.ACLResourceTypeTopic, t.Name)
			c.New, c.Old = nil, map[string]any{"topic": t.Name, "id": r.TopicID.String(), "partitions": len(t.Partitions)}
		}
	case *records.PartitionChangeRecord:
		if t := img.Topics.ByID(ids.TopicID(r.TopicID)); t != nil && int(r.PartitionID) < len(t.Partitions) {
			c.Old = map[string]any{"topic": t.Name, "partition": r.PartitionID, "replicas": t.Partitions[r.PartitionID].Replicas}
		}
	}
}

// secret reports whether the value of a configuration key must be hidden. This applies to passwords,
// and to keys that gregor does not know.
func secret(name string) bool {
	for _, kind := range []configs.Kind{configs.Broker, configs.Topic, configs.Group, configs.ClientMetrics} {
		if d, known := configs.Lookup(kind, name); known {
			return d.Type == configs.Password
		}
	}
	return true
}

// ACL is an access control entry. All its values are texts, such as ALLOW for the permission.
type ACL struct {
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Operation  string `json:"operation"`
	Permission string `json:"permission"`
	Resource   string `json:"resource"`
	Pattern    string `json:"pattern"`
}

func newACL(a *image.ACL) *ACL {
	return &ACL{Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation).String(), Permission: kmsg.ACLPermissionType(a.Permission).String(),
		Resource: resource(kmsg.ACLResourceType(a.ResourceType), a.ResourceName), Pattern: kmsg.ACLResourcePatternType(a.PatternType).String()}
}

func scram(user string, mechanism int8, iterations int32) map[string]any {
	return map[string]any{"user": user, "mechanism": mechanism, "iterations": iterations}
}
