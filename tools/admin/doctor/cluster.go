package doctor

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// quorum asks the cluster for the state of the metadata quorum. The response contains the time of the
// active controller's clock.
func (e *examination) quorum(ctx context.Context) {
	if e.search.Via == "" {
		return
	}
	// Without a controller the broker does not answer for long, and the other checks could not use the connection.
	nc, err := e.dialer.Dial(ctx, e.first.address)
	if !e.answered("controllers", err) {
		return
	}
	defer nc.Close()
	ctx, cancel := context.WithTimeout(ctx, e.dialer.Timeout)
	defer cancel()
	v := &visit{exchange: conn.NewExchange(nc, clientID), versions: e.first.versions, access: e.first.access}
	began := time.Now()
	req := describeQuorum()
	extensions.ClockDifferencesTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, v)
	if errors.Is(err, kerr.UnsupportedVersion) {
		e.skip("controllers and clocks", "the cluster does not use KRaft")
		return
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		e.answered("controllers", err)
	case err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1:
		e.conflicts("controllers", &resp.UnknownTags)
		e.controllers(ctx, e.first, e.answering, resp, began)
	default:
		e.noController(err, nil)
	}
}

// controllers compares the clocks, and checks the voters. The request was sent at the local time
// `began`, and the response has just arrived.
func (r *Report) controllers(ctx context.Context, first *visit, brokers []*visit, resp *kmsg.DescribeQuorumResponse, began time.Time) {
	p := &resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil || p.LeaderID < 0 {
		r.noController(err, nil)
		return
	}
	r.activeController = p.LeaderID
	var now int64 // the time of the leader's clock
	for _, v := range p.CurrentVoters {
		r.controllerIDs = append(r.controllerIDs, ids.NodeID(v.ReplicaID))
		if v.ReplicaID == p.LeaderID {
			now = v.LastCaughtUpTimestamp
		}
	}
	if now <= 0 {
		r.skip("voters and clocks", tooOld)
		return // before Kafka 3.3, the response does not contain the time of the leader's clock
	}
	r.ownClock(p.LeaderID, time.UnixMilli(now), began)
	differences, known := extensions.ClockDifferencesTag.Get(&resp.UnknownTags)
	if !known {
		r.skip("the clocks of all nodes but the active controller", notReported)
	}
	r.nodeClocks(p.LeaderID, differences)
	r.voters(ctx, first, brokers, resp, now)
}

// fenced is a check that reports the fenced brokers. These brokers are registered, but get no
// partitions.
func (e *examination) fenced(ctx context.Context) {
	resp, err := admin.DescribeCluster(ctx, e.first, admin.AllBrokers)
	if !e.answered("fenced brokers", err) {
		return
	}
	if resp.Version < 2 {
		e.skip("fenced brokers", tooOld)
	}
	for _, b := range resp.Brokers {
		address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		e.members = append(e.members, member{b.NodeID, address, *cmp.Or(b.Rack, new("")), b.IsFenced})
		if resp.Version >= 2 {
			e.first.registered = append(e.first.registered, b.NodeID)
		}
		if b.IsFenced {
			e.addFenced(b.NodeID)
			for _, f := range e.Findings {
				if f.State == NoConnection && f.Where == address { // a bootstrap address
					e.Nodes[f] = []int32{b.NodeID}
				}
			}
		}
	}
}

func (r *Report) addFenced(id int32) {
	r.addAt(BrokerFenced, atNode("broker", id), "it is fenced: it leads no partition, because it sends no heartbeats",
		"Start it, or read its log; unregister it if it is gone for good", id)
	r.setSubject(id)
}
