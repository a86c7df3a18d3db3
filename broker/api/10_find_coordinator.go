package api

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// Key types of FindCoordinator.
const (
	groupKey       = 0
	transactionKey = 1
	shareKey       = 2
)

// FindCoordinator, versions 0 to 6: returns the coordinator of a group, a transactional id or a share
// partition. Each of them has its state in one partition of an internal topic. The leader of this
// partition is the coordinator.
//
// v1: key types, throttle time, error message. v4: several keys per request. v5: the error
// TRANSACTION_ABORTABLE. v6: share partitions, with keys of the form group:topicID:partition.
//
// If the internal topic does not exist, the broker starts to create it. Until the topic exists, the
// response is COORDINATOR_NOT_AVAILABLE, and clients ask again.
type findCoordinator struct {
	cluster   *Cluster
	creator   *forward.TopicCreator
	access    *Authorizer
	referrals *referrals
}

func findCoordinatorHandler(p Parts) Handle {
	f := &findCoordinator{p.Cluster, p.Topics, p.Authorizer, p.referrals}
	return Typed(f.handle)
}

func (f *findCoordinator) handle(c *conn.Call, r *kmsg.FindCoordinatorRequest) {
	resp := r.ResponseKind().(*kmsg.FindCoordinatorResponse)
	a := f.access.of(c)
	if r.CoordinatorType == shareKey && r.Version >= 6 && !a.cluster(opClusterAction) {
		c.Reply(refusedCoordinators(r))
		return
	}
	if r.Version < 4 {
		n, err := f.find(&a, c.Listener, r, r.CoordinatorKey)
		resp.NodeID, resp.Host, resp.Port = coordinates(n, err)
		text := "NONE" // the error message that Kafka sends if there is no error
		if err != nil {
			resp.ErrorCode, text = err.Code, err.Description
		}
		if r.Version >= 1 {
			resp.ErrorMessage = &text
		}
		c.Reply(resp)
		return
	}
	for _, key := range r.CoordinatorKeys {
		n, err := f.find(&a, c.Listener, r, key)
		d := kmsg.NewFindCoordinatorResponseCoordinator()
		d.Key = key
		d.NodeID, d.Host, d.Port = coordinates(n, err)
		d.ErrorMessage = new(string)
		if err != nil {
			d.ErrorCode = err.Code
		}
		if r.CoordinatorType < groupKey || r.CoordinatorType > shareKey {
			d.ErrorMessage = &err.Description
		}
		resp.Coordinators = append(resp.Coordinators, d)
	}
	c.Reply(resp)
}

func coordinates(n *node, err *kerr.Error) (id int32, host string, port int32) {
	if err != nil {
		return int32(ids.NoNode), "", -1
	}
	return int32(n.ID), n.endpoint.Host, int32(n.endpoint.Port)
}

// refusedCoordinators returns the response to a client that asks for the coordinators of
// share partitions but is not a broker.
func refusedCoordinators(r *kmsg.FindCoordinatorRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.FindCoordinatorResponse)
	for _, key := range r.CoordinatorKeys {
		d := kmsg.NewFindCoordinatorResponseCoordinator()
		d.Key, d.ErrorCode, d.ErrorMessage = key, kerr.ClusterAuthorizationFailed.Code, &kerr.ClusterAuthorizationFailed.Description
		d.NodeID, d.Host, d.Port = coordinates(nil, kerr.ClusterAuthorizationFailed)
		resp.Coordinators = append(resp.Coordinators, d)
	}
	return resp
}

func (f *findCoordinator) find(a *access, listener string, r *kmsg.FindCoordinatorRequest, key string) (*node, *kerr.Error) {
	var name string
	switch r.CoordinatorType {
	case groupKey:
		if name = ids.OffsetsTopic; !a.group(opDescribe, key) {
			return nil, kerr.GroupAuthorizationFailed
		}
	case transactionKey:
		if name = ids.TransactionsTopic; !a.transaction(opDescribe, key) {
			return nil, kerr.TransactionalIDAuthorizationFailed
		}
	case shareKey:
		name = ids.ShareStateTopic
		canonical, ok := shareCoordinatorKey(key)
		if r.Version < 6 || !ok {
			return nil, kerr.InvalidRequest
		}
		key = canonical
	default:
		return nil, kerr.InvalidRequest
	}
	img := f.cluster.Image()
	topic := img.Topics.ByName(name)
	if topic == nil || len(topic.Partitions) == 0 {
		f.creator.Create([]string{name}, nil)
		return nil, kerr.CoordinatorNotAvailable
	}
	partition := staterecords.PartitionFor(key, int32(len(topic.Partitions)))
	coordinator := topic.Partitions[partition].Leader
	if f.referrals.refuses(topic, partition) {
		coordinator = possibleSuccessor(topic.Partitions[partition])
	}
	n := f.cluster.view(img, listener).aliveNode(coordinator)
	if n == nil {
		return nil, kerr.CoordinatorNotAvailable
	}
	return n, nil
}

// possibleSuccessor returns a random follower in the ISR, or NoNode. A coordinator that may have been replaced names it instead
// of itself. If the guess is wrong, the client gets NOT_COORDINATOR and asks again. An error would not do: a transactional
// producer of librdkafka that has no topic yet asks only this broker, also after its connection was closed.
func possibleSuccessor(p *image.Partition) ids.NodeID {
	followers := slices.DeleteFunc(slices.Clone(p.ISR), func(id ids.NodeID) bool { return id == p.Leader })
	if len(followers) == 0 {
		return ids.NoNode
	}
	return followers[rand.IntN(len(followers))]
}

// shareCoordinatorKey parses "group:topicId:partition" and returns the key in canonical form. The hash
// of that form selects the partition of the internal topic. A group id may contain colons.
func shareCoordinatorKey(key string) (string, bool) {
	last := strings.LastIndexByte(key, ':')
	if last < 0 {
		return "", false
	}
	middle := strings.LastIndexByte(key[:last], ':')
	if middle < 0 {
		return "", false
	}
	group, topic, partition := key[:middle], key[middle+1:last], key[last+1:]
	if strings.TrimSpace(group) == "" {
		return "", false
	}
	id, err := ids.ParseUUID(topic)
	if err != nil {
		return "", false
	}
	n, err := strconv.ParseInt(partition, 10, 32)
	if err != nil {
		return "", false
	}
	return fmt.Sprintf("%s:%s:%d", group, id, n), true
}
