package api

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file checks the permissions for requests that change several resources. A resource that occurs
// twice in a request is not checked here, because the package decide refuses it with another error.

// removeDenied calls refuse() for each element of a list. If the result is true, the element is
// removed from the list and returned. Elements whose name occurs several times stay in the list.
func removeDenied[T any, N comparable](list *[]T, name func(*T) N, refuse func(*T) bool) (denied []T) {
	count := make(map[N]int, len(*list))
	for i := range *list {
		count[name(&(*list)[i])]++
	}
	*list = slices.DeleteFunc(*list, func(x T) bool {
		if count[name(&x)] > 1 || !refuse(&x) {
			return false
		}
		denied = append(denied, x)
		return true
	})
	return denied
}

// createTopicsPermission requires CREATE on the cluster or on each topic. The response shows the
// configuration of a new topic only to clients with DESCRIBE_CONFIGS.
func createTopicsPermission(r *request) *decide.Error {
	req := r.body.(*kmsg.CreateTopicsRequest)
	for i := range req.Topics {
		tags := &req.Topics[i].UnknownTags
		choosesID := extensions.UndeleteTag.In(tags) || extensions.RestoreTag.In(tags) || extensions.RenameTag.In(tags)
		if choosesID { // the ACLs of the name then give access to the records of another topic
			if err := onCluster(kmsg.ACLOperationAlter)(r); err != nil {
				return err
			}
			r.mayDelete = r.allowsDelete // for the topic that loses its name
			break
		}
	}
	var denied []kmsg.CreateTopicsRequestTopic
	if !r.allowedOnCluster(kmsg.ACLOperationCreate) {
		denied = removeDenied(&req.Topics, func(t *kmsg.CreateTopicsRequestTopic) string { return t.Topic }, func(t *kmsg.CreateTopicsRequestTopic) bool {
			return t.Topic != ids.MetadataTopic && !r.allows(kmsg.ACLOperationCreate, kmsg.ACLResourceTypeTopic, t.Topic)
		})
	}
	r.editReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.CreateTopicsResponse)
		for i := range out.Topics {
			t := &out.Topics[i]
			if t.ErrorCode == 0 && !r.rules.Allows(&r.client, kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceTypeTopic, t.Topic) {
				t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor = kerr.TopicAuthorizationFailed.Code, -1, -1
				t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
			}
		}
		for _, t := range denied {
			x := kmsg.NewCreateTopicsResponseTopic()
			x.Topic, x.ErrorCode, x.ErrorMessage = t.Topic, kerr.TopicAuthorizationFailed.Code, kmsg.StringPtr("Authorization failed.")
			x.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
			out.Topics = append(out.Topics, x)
		}
	})
	return nil
}

// deleteTopicsPermission requires DELETE on the cluster or on each topic. The response to a client
// without DESCRIBE does not show whether a topic exists. If the client asked with a topic id, the
// response does not show the topic's name.
func deleteTopicsPermission(r *request) *decide.Error {
	req := r.body.(*kmsg.DeleteTopicsRequest)
	if r.allowedOnCluster(kmsg.ACLOperationDelete) {
		return nil
	}
	r.mayDelete = r.allowsDelete
	var errors []kmsg.DeleteTopicsResponseTopic
	refuse := func(name *string, id [16]byte) {
		x := kmsg.NewDeleteTopicsResponseTopic()
		x.Topic, x.TopicID, x.ErrorCode = name, id, kerr.TopicAuthorizationFailed.Code
		errors = append(errors, x)
	}
	for _, name := range removeDenied(&req.TopicNames, func(s *string) string { return *s }, func(s *string) bool { return r.deniesDelete(*s) }) {
		refuse(&name, [16]byte{})
	}
	type topic = kmsg.DeleteTopicsRequestTopic
	type key struct {
		named bool
		name  string
		id    [16]byte // an element with a name and an id is no duplicate of one with only the name
	}
	keyOf := func(t *topic) key {
		if t.Topic == nil {
			return key{id: t.TopicID}
		}
		return key{true, *t.Topic, t.TopicID}
	}
	removeDenied(&req.Topics, keyOf, func(t *topic) bool {
		switch known := r.image().Topics.ByID(ids.TopicID(t.TopicID)); {
		case t.Topic != nil && t.TopicID == [16]byte{}:
			if !r.deniesDelete(*t.Topic) {
				return false
			}
			refuse(t.Topic, t.TopicID)
		case t.Topic != nil || known == nil || r.allows(kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, known.Name):
			return false
		case r.allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, known.Name):
			refuse(&known.Name, t.TopicID)
		default:
			refuse(nil, t.TopicID)
		}
		return true
	})
	r.editReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.DeleteTopicsResponse)
		out.Topics = append(out.Topics, errors...)
	})
	return nil
}

// allowsDelete logs nothing, so a decision may call it.
func (r *request) allowsDelete(topic string) bool {
	return r.rules.Allows(&r.client, kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, topic) ||
		r.rules.Allows(&r.client, kmsg.ACLOperationDelete, kmsg.ACLResourceTypeCluster, authz.ClusterName)
}

// allowsRestore logs nothing, so a decision may call it.
func (r *request) allowsRestore() bool {
	return r.rules.Allows(&r.client, kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, authz.ClusterName)
}

// allowsFill logs nothing, so a decision may call it.
func (r *request) allowsFill(topic string) bool {
	return r.rules.Allows(&r.client, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, topic) ||
		r.rules.Allows(&r.client, kmsg.ACLOperationAlterConfigs, kmsg.ACLResourceTypeTopic, topic)
}

// deniesDelete reports whether a topic is not deleted because the client lacks a permission. If the
// client may describe the topic and the topic does not exist, deniesDelete returns false. Then
// decide.DeleteTopics returns the error for an unknown topic, also if the topic is being created.
func (r *request) deniesDelete(name string) bool {
	if !r.allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, name) {
		return true
	}
	return r.image().Topics.ByName(name) != nil && !r.allows(kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, name)
}

func createPartitionsPermission(r *request) *decide.Error {
	req := r.body.(*kmsg.CreatePartitionsRequest)
	denied := removeDenied(&req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic }, func(t *kmsg.CreatePartitionsRequestTopic) bool {
		return !r.allows(kmsg.ACLOperationAlter, kmsg.ACLResourceTypeTopic, t.Topic)
	})
	r.editReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.CreatePartitionsResponse)
		for _, t := range denied {
			x := kmsg.NewCreatePartitionsResponseTopic()
			x.Topic, x.ErrorCode = t.Topic, kerr.TopicAuthorizationFailed.Code
			out.Topics = append(out.Topics, x)
		}
	})
	return nil
}

func describeConfigsPermission(r *request) *decide.Error {
	errors := authz.FilterDescribeConfigs(r.body.(*kmsg.DescribeConfigsRequest), r.allows)
	r.editReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.DescribeConfigsResponse)
		out.Resources = append(out.Resources, errors...)
	})
	return nil
}

type resourceID struct {
	kind kmsg.ConfigResourceType
	name string
}

func alterConfigsPermission(r *request) *decide.Error {
	req := r.body.(*kmsg.AlterConfigsRequest)
	type resource = kmsg.AlterConfigsRequestResource
	denied := removeDenied(&req.Resources, func(q *resource) resourceID { return resourceID{q.ResourceType, q.ResourceName} }, func(q *resource) bool {
		return r.deniesAlterConfigs(q.ResourceType, q.ResourceName)
	})
	r.editReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.AlterConfigsResponse)
		for _, q := range denied {
			x := kmsg.NewAlterConfigsResponseResource()
			_, _, err := authz.ConfigResource(q.ResourceType, q.ResourceName)
			x.ResourceType, x.ResourceName, x.ErrorCode = q.ResourceType, q.ResourceName, err.Code
			out.Resources = append(out.Resources, x)
		}
	})
	return nil
}

func incrementalAlterConfigsPermission(r *request) *decide.Error {
	req := r.body.(*kmsg.IncrementalAlterConfigsRequest)
	if extensions.PlaceHoldsTag.In(&req.UnknownTags) {
		return onCluster(kmsg.ACLOperationClusterAction)(r)
	}
	type resource = kmsg.IncrementalAlterConfigsRequestResource
	denied := removeDenied(&req.Resources, func(q *resource) resourceID { return resourceID{q.ResourceType, q.ResourceName} }, func(q *resource) bool {
		return r.deniesAlterConfigs(q.ResourceType, q.ResourceName)
	})
	r.editReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.IncrementalAlterConfigsResponse)
		for _, q := range denied {
			x := kmsg.NewIncrementalAlterConfigsResponseResource()
			_, _, err := authz.ConfigResource(q.ResourceType, q.ResourceName)
			x.ResourceType, x.ResourceName, x.ErrorCode = q.ResourceType, q.ResourceName, err.Code
			out.Resources = append(out.Resources, x)
		}
	})
	return nil
}

// deniesAlterConfigs reports whether the client may not alter a configuration. It returns false for unknown
// resource types, because the package decide refuses them.
func (r *request) deniesAlterConfigs(t kmsg.ConfigResourceType, name string) bool {
	switch t {
	case kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigResourceTypeGroupConfig:
		of, resource, _ := authz.ConfigResource(t, name)
		return !r.allows(kmsg.ACLOperationAlterConfigs, of, resource)
	}
	return false
}
