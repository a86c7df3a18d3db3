package api

import (
	"net"
	"net/netip"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// permission is a function that checks a request before the request's handler runs. If the whole
// request is refused, the function returns an error. If only some resources are refused, the function
// removes these resources from the request and adds their errors to the response.
type permission func(*request) *decide.Error

// permissions has the check for each request, with the same rules as Kafka's ControllerApis. Requests
// between nodes need CLUSTER_ACTION. If a broker forwarded a client's request, the permissions of the
// client are checked, not those of the broker.
var permissions = map[apikey.Key]permission{
	apikey.Fetch:                       onCluster(kmsg.ACLOperationClusterAction),
	apikey.SaslHandshake:               public,
	apikey.ApiVersions:                 public,
	apikey.CreateTopics:                createTopicsPermission,
	apikey.DeleteTopics:                deleteTopicsPermission,
	apikey.DescribeAcls:                onCluster(kmsg.ACLOperationDescribe),
	apikey.CreateAcls:                  onCluster(kmsg.ACLOperationAlter),
	apikey.DeleteAcls:                  onCluster(kmsg.ACLOperationAlter),
	apikey.DescribeConfigs:             describeConfigsPermission,
	apikey.AlterConfigs:                alterConfigsPermission,
	apikey.SaslAuthenticate:            public,
	apikey.CreatePartitions:            createPartitionsPermission,
	apikey.CreateDelegationToken:       public, // the broker has already checked CREATE_TOKENS
	apikey.RenewDelegationToken:        public, // not checked here: decide.RenewDelegationToken refuses clients that may not renew the token
	apikey.ExpireDelegationToken:       public,
	apikey.ElectLeaders:                onCluster(kmsg.ACLOperationAlter),
	apikey.IncrementalAlterConfigs:     incrementalAlterConfigsPermission,
	apikey.AlterPartitionReassignments: onCluster(kmsg.ACLOperationAlter),
	apikey.ListPartitionReassignments:  onCluster(kmsg.ACLOperationDescribe),
	apikey.AlterClientQuotas:           onCluster(kmsg.ACLOperationAlterConfigs),
	apikey.AlterUserScramCredentials:   onCluster(kmsg.ACLOperationAlter),
	apikey.Vote:                        onCluster(kmsg.ACLOperationClusterAction),
	apikey.BeginQuorumEpoch:            onCluster(kmsg.ACLOperationClusterAction),
	apikey.EndQuorumEpoch:              onCluster(kmsg.ACLOperationClusterAction),
	apikey.DescribeQuorum:              onCluster(kmsg.ACLOperationDescribe),
	apikey.AlterPartition:              onCluster(kmsg.ACLOperationClusterAction),
	apikey.UpdateFeatures:              onCluster(kmsg.ACLOperationAlter),
	apikey.Envelope:                    onCluster(kmsg.ACLOperationClusterAction),
	apikey.FetchSnapshot:               onCluster(kmsg.ACLOperationClusterAction),
	apikey.DescribeCluster:             onCluster(kmsg.ACLOperationAlter),
	apikey.BrokerRegistration:          onCluster(kmsg.ACLOperationClusterAction),
	apikey.BrokerHeartbeat:             onCluster(kmsg.ACLOperationClusterAction),
	apikey.UnregisterBroker:            onCluster(kmsg.ACLOperationAlter),
	apikey.AllocateProducerIds:         onCluster(kmsg.ACLOperationClusterAction),
	apikey.ControllerRegistration:      onCluster(kmsg.ACLOperationClusterAction),
	apikey.AssignReplicasToDirs:        onCluster(kmsg.ACLOperationClusterAction),
	apikey.AddRaftVoter:                onCluster(kmsg.ACLOperationAlter),
	apikey.RemoveRaftVoter:             onCluster(kmsg.ACLOperationAlter),
	apikey.UpdateRaftVoter:             onCluster(kmsg.ACLOperationClusterAction),
	apikey.UnregisterController:        onCluster(kmsg.ACLOperationAlter),
}

func public(*request) *decide.Error { return nil }

// onCluster refuses the whole request unless the client may perform op on the cluster.
func onCluster(op kmsg.ACLOperation) permission {
	return func(r *request) *decide.Error {
		if r.allows(op, kmsg.ACLResourceTypeCluster, authz.ClusterName) {
			return nil
		}
		return &decide.Error{Code: kerr.ClusterAuthorizationFailed.Code, Message: kerr.ClusterAuthorizationFailed.Description}
	}
}

// decide reports whether the client may perform an operation, and the access control entry that determined
// this. If the request is a change, the audit log will contain the entry.
func (r *request) decide(op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) (allowed bool, by *image.ACL) {
	allowed, by = r.rules.Decide(&r.client, op, t, name)
	if r.decided != nil {
		r.decided(allowed)
	}
	if allowed && r.auditor != nil && r.isChange() {
		r.rules.Collect(&r.granted, &r.client, op, t, name, by)
	}
	return allowed, by
}

func (r *request) allows(op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) bool {
	allowed, by := r.decide(op, t, name)
	if !allowed && r.denied != nil {
		r.denied(&r.client, &r.header, op, t, name)
	}
	if !allowed && r.auditor != nil {
		r.auditor.Denied(&r.client, &r.header, op, t, name, by)
	}
	return allowed
}

// allowedOnCluster reports whether the client may perform op on the cluster. It does not record a refusal,
// because the client may still have the permission on single topics.
func (r *request) allowedOnCluster(op kmsg.ACLOperation) bool {
	allowed, _ := r.decide(op, kmsg.ACLResourceTypeCluster, authz.ClusterName)
	return allowed
}

// editReply registers the function f, which changes the response before it is sent.
func (r *request) editReply(f func(kmsg.Response)) {
	send := r.reply
	r.reply = func(resp kmsg.Response) {
		f(resp)
		send(resp)
	}
}

// dispatch checks the permissions of a request and passes it to its handler.
func (s *Server) dispatch(r *request) {
	r.auditor = s.parts.Auditor
	if s.parts.Authorizer != nil && !r.local {
		r.rules, r.decided, r.denied = s.parts.Authorizer(), s.parts.Decided, s.parts.Denied
		if err := permissions[r.header.Key](r); err != nil {
			r.fail(err)
			return
		}
	}
	if s.admit(r) {
		s.handles[r.header.Key](r)
	}
}

// hostOf returns the IP address of the client. If the connection has no IP address, the client is the
// broker in this process, and the result `local` is true. This broker needs no permissions for its own
// requests.
func hostOf(c *conn.Call) (host netip.Addr, local bool) {
	tcp, ok := c.Conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.Addr{}, true
	}
	return tcp.AddrPort().Addr().Unmap(), false
}
