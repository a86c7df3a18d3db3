package api

import (
	"slices"

	"github.com/gregorbroker/gregor/internal/distinct"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The permissions of requests about groups and transactions.

// syncGroupPermission needs READ on the group. A request without a protocol is not checked: the
// coordinator refuses it with another error, as in Kafka.
func syncGroupPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.SyncGroupRequest)
	if r.Version >= 5 && (r.ProtocolType == nil || r.Protocol == nil) || z.group(opRead, r.Group) {
		return nil
	}
	return refused(r, kerr.GroupAuthorizationFailed)
}

func describeGroupsPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.DescribeGroupsRequest)
	denied := removeDenied(&r.Groups, func(group *string) bool { return z.group(opDescribe, *group) })
	z.call.EditReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.DescribeGroupsResponse)
		for i := range out.Groups {
			if g := &out.Groups[i]; r.Version >= 3 && r.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = z.operations(groupType, g.Group)
			}
		}
		errors := make([]kmsg.DescribeGroupsResponseGroup, 0, len(denied)+len(out.Groups))
		for _, group := range denied {
			g := kmsg.NewDescribeGroupsResponseGroup()
			g.Group, g.ErrorCode = group, kerr.GroupAuthorizationFailed.Code
			errors = append(errors, g)
		}
		out.Groups = append(errors, out.Groups...)
	})
	return nil
}

// listGroupsPermission removes groups from the response. Clients that may describe the cluster see all
// groups. Other clients see only the groups that they may describe.
func listGroupsPermission(z *authorization) kmsg.Response {
	client := z.quiet()
	if client.cluster(opDescribe) {
		return nil
	}
	z.call.EditReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.ListGroupsResponse)
		out.Groups = slices.DeleteFunc(out.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !client.group(opDescribe, g.Group) })
	})
	return nil
}

func deleteGroupsPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.DeleteGroupsRequest)
	denied := distinct.Values(removeDenied(&r.Groups, func(group *string) bool { return z.group(opDelete, *group) }))
	if len(denied) == 0 {
		return nil
	}
	return respondWithDenied(z, len(r.Groups), func(resp *kmsg.DeleteGroupsResponse) {
		for _, group := range denied {
			out := kmsg.NewDeleteGroupsResponseGroup()
			out.Group, out.ErrorCode = group, kerr.GroupAuthorizationFailed.Code
			resp.Groups = append(resp.Groups, out)
		}
	})
}

// initProducerIDPermission needs WRITE on the transactional id, and TWO_PHASE_COMMIT if another
// system decides when the transaction ends. An idempotent producer needs
// IDEMPOTENT_WRITE on the cluster, or WRITE on any topic (KIP-679).
func initProducerIDPermission(z *authorization) kmsg.Response {
	var id *string
	twoPhase := false
	switch r := z.req.(type) {
	case *kmsg.InitProducerIDRequest:
		id = r.TransactionalID
	case *frame.InitProducerIDRequest:
		id, twoPhase = r.TransactionalID, r.Enable2PC
	}
	if id != nil {
		if !z.transaction(opWrite, *id) || twoPhase && !z.transaction(opTwoPhaseCommit, *id) {
			return refused(z.req, kerr.TransactionalIDAuthorizationFailed)
		}
		return nil
	}
	if !z.quiet().cluster(opIdempotentWrite) && !z.rules.AllowsAny(&z.client, opWrite, topicType) {
		z.cluster(opIdempotentWrite) // records the refusal in the audit log
		return refused(z.req, kerr.ClusterAuthorizationFailed)
	}
	return nil
}

func writeTxnMarkersPermission(z *authorization) kmsg.Response {
	if z.quiet().cluster(opAlter) || z.cluster(opClusterAction) {
		return nil
	}
	return refused(z.req, kerr.ClusterAuthorizationFailed)
}

func describeTransactionsPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.DescribeTransactionsRequest)
	all := slices.Clone(r.TransactionalIDs)
	removeDenied(&r.TransactionalIDs, func(id *string) bool { return z.transaction(opDescribe, *id) })
	z.call.EditReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.DescribeTransactionsResponse)
		states := make([]kmsg.DescribeTransactionsResponseTransactionState, 0, len(all))
		for _, id := range all {
			if len(out.TransactionStates) > 0 && out.TransactionStates[0].TransactionalID == id {
				s := out.TransactionStates[0]
				s.Topics = slices.DeleteFunc(s.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
					return !z.topic(opDescribe, t.Topic)
				})
				states, out.TransactionStates = append(states, s), out.TransactionStates[1:]
				continue
			}
			s := kmsg.NewDescribeTransactionsResponseTransactionState()
			s.TransactionalID, s.ErrorCode = id, kerr.TransactionalIDAuthorizationFailed.Code
			states = append(states, s)
		}
		out.TransactionStates = states
	})
	return nil
}

func listTransactionsPermission(z *authorization) kmsg.Response {
	client := z.quiet()
	z.call.EditReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.ListTransactionsResponse)
		out.TransactionStates = slices.DeleteFunc(out.TransactionStates, func(s kmsg.ListTransactionsResponseTransactionState) bool {
			return !client.transaction(opDescribe, s.TransactionalID)
		})
	})
	return nil
}

// consumerGroupHeartbeatPermission needs READ on the group and DESCRIBE on all topics that the
// member subscribes to by name.
func consumerGroupHeartbeatPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.ConsumerGroupHeartbeatRequest)
	if !z.group(opRead, r.Group) {
		return refused(r, kerr.GroupAuthorizationFailed)
	}
	if !z.describesAll(r.SubscribedTopicNames) {
		return refused(r, kerr.TopicAuthorizationFailed)
	}
	return nil
}

func consumerGroupDescribePermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.ConsumerGroupDescribeRequest)
	denied := removeDenied(&r.Groups, func(group *string) bool { return z.group(opDescribe, *group) })
	z.call.EditReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.ConsumerGroupDescribeResponse)
		groups := make([]kmsg.ConsumerGroupDescribeResponseGroup, 0, len(denied)+len(out.Groups))
		for _, group := range denied {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = group, kerr.GroupAuthorizationFailed.Code
			groups = append(groups, g)
		}
		for _, g := range out.Groups {
			if z.hidesTopics(&g) {
				hidden := kmsg.NewConsumerGroupDescribeResponseGroup()
				hidden.Group, hidden.ErrorCode = g.Group, kerr.TopicAuthorizationFailed.Code
				hidden.ErrorMessage = kmsg.StringPtr("The group has described topic(s) that the client is not authorized to describe.")
				g = hidden
			} else if r.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = z.operations(groupType, g.Group)
			}
			groups = append(groups, g)
		}
		out.Groups = groups
	})
	return nil
}

// hidesTopics reports whether a member of the group has a topic that the client may not
// describe.
func (a *access) hidesTopics(g *kmsg.ConsumerGroupDescribeResponseGroup) bool {
	for i := range g.Members {
		m := &g.Members[i]
		for _, assigned := range [][]kmsg.AssignmentTopicPartition{m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions} {
			for j := range assigned {
				if !a.topic(opDescribe, assigned[j].Topic) {
					return true
				}
			}
		}
	}
	return false
}
