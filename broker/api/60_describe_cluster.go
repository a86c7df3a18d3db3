package api

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Endpoint types of DescribeCluster.
const (
	brokerEndpoints     = 1
	controllerEndpoints = 2
)

// DescribeCluster, versions 0 to 2: returns the brokers that can be reached through the client's
// listener. v1: the client can ask for controllers instead of brokers, but a broker refuses this. v2:
// the response can include fenced brokers.
func describeClusterHandler(cluster *Cluster, access *Authorizer) Handle {
	return Typed(func(c *conn.Call, r *kmsg.DescribeClusterRequest) {
		a := access.of(c)
		c.Reply(describeCluster(cluster, c.Listener, r, &a))
	})
}

func describeCluster(cluster *Cluster, listener string, r *kmsg.DescribeClusterRequest, a *access) *kmsg.DescribeClusterResponse {
	resp := r.ResponseKind().(*kmsg.DescribeClusterResponse)
	resp.ControllerID = int32(ids.NoNode)
	resp.ClusterAuthorizedOperations = noOperations
	if r.Version >= 1 && r.EndpointType != brokerEndpoints {
		resp.ErrorCode = kerr.UnsupportedEndpointType.Code
		text := fmt.Sprintf("Unsupported endpoint type %d", r.EndpointType)
		if r.EndpointType == controllerEndpoints {
			resp.ErrorCode = kerr.MismatchedEndpointType.Code
			text = "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER"
		}
		resp.ErrorMessage = &text
		return resp
	}
	if r.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = a.clusterOperations()
	}
	if extensions.ConflictsTag.In(&r.UnknownTags) && cluster.OtherHistory != nil {
		if err := cluster.OtherHistory(); err != nil && a.quiet().cluster(opDescribe) {
			extensions.ConflictsTag.Set(&resp.UnknownTags, []string{err.Error()})
		}
	}
	if extensions.ImpairmentsTag.In(&r.UnknownTags) && cluster.Impaired != nil {
		if all := cluster.Impaired(); len(all) > 0 && a.cluster(opDescribe) {
			extensions.ImpairmentsTag.Set(&resp.UnknownTags, all)
		}
	}
	resp.ClusterID = cluster.ID
	if extensions.ConflictsTag.In(&r.UnknownTags) {
		// Doctor asks every broker in this way, and no release of it reads the list. The lists of all brokers together
		// would grow with the square of the cluster.
		return resp
	}
	img := cluster.Image()
	v := cluster.view(img, listener)
	controller := v.randomAliveBroker()
	img.Cluster.EachBroker(func(b *image.Broker) bool {
		n := v.node(b.ID)
		if !n.reachable || b.Fenced && !r.IncludeFencedBrokers {
			return true
		}
		d := kmsg.NewDescribeClusterResponseBroker()
		d.NodeID, d.Host, d.Port, d.Rack, d.IsFenced = int32(b.ID), n.endpoint.Host, int32(n.endpoint.Port), b.Rack, b.Fenced
		resp.Brokers = append(resp.Brokers, d)
		if b.ID == controller {
			resp.ControllerID = int32(controller)
		}
		return true
	})
	return resp
}
