package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// maxSkew is the maximum difference between two clocks. A larger difference is reported.
	maxSkew = 5 * time.Second
	// maxVoterDelay is the maximum time since the last fetch of a voter. A longer time is reported.
	maxVoterDelay = 10 * time.Second
)

// quorum asks the cluster for the state of the metadata quorum. The response contains the time of the
// active controller's clock.
func (r *Report) quorum(ctx context.Context, d *conn.Dialer, first *visit, brokers []*visit) {
	// Without a controller the broker does not answer for long, and the other checks could not use the connection.
	nc, err := d.Dial(ctx, first.address)
	if !r.answered("controllers", err) {
		return
	}
	defer nc.Close()
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	v := &visit{exchange: conn.NewExchange(nc, clientID), versions: first.versions}
	began := time.Now()
	resp, err := ask[*kmsg.DescribeQuorumResponse](ctx, v, describeQuorum())
	if errors.Is(err, kerr.UnsupportedVersion) {
		return // the cluster is older than KRaft
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		r.answered("controllers", err)
	case err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1:
		r.conflicts("controllers", &resp.UnknownTags)
		r.controllers(&resp.Topics[0].Partitions[0], began, time.Now())
		r.missingVoters(ctx, brokers, resp)
	default:
		r.noController(err)
	}
}

const lostQuorumCure = `If most controllers have lost their disks or addresses, run gregor quorum recover (see "When things are lost" in the guide)`

func (r *Report) noController(err error) {
	problem := "no controller is active: topics cannot be created, and failed leaders are not replaced"
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		problem += fmt.Sprintf(" (%v)", err)
	}
	r.add(NoController, "controllers", problem, "Start the majority of the controllers, and read their logs. "+lostQuorumCure)
}

// controllers compares the leader's clock with the local clock, and reports voters that do not fetch.
// The argument p is the leader's response. The request was sent at the local time `began`, and the
// response was received at the local time `ended`.
func (r *Report) controllers(p *kmsg.DescribeQuorumResponseTopicPartition, began, ended time.Time) {
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil || p.LeaderID < 0 {
		r.noController(err)
		return
	}
	var now int64 // the time of the leader's clock
	for _, v := range p.CurrentVoters {
		if v.ReplicaID == p.LeaderID {
			now = v.LastCaughtUpTimestamp
		}
	}
	if now <= 0 {
		return // before Kafka 3.3, the response does not contain the time of the leader's clock
	}
	theirs := time.UnixMilli(now)
	skew := max(began.Sub(theirs), theirs.Sub(ended))
	if skew > maxSkew {
		r.add(ClocksDiffer, fmt.Sprintf("controller %d", p.LeaderID), fmt.Sprintf("its clock and the one of this machine differ by %v", skew.Round(time.Second)), "Synchronize the clocks with NTP")
	}
	for _, v := range p.CurrentVoters {
		if late := time.Duration(now-v.LastFetchTimestamp) * time.Millisecond; late > maxVoterDelay {
			r.add(ControllerBehind, fmt.Sprintf("controller %d", v.ReplicaID), "it does not follow the active controller", "Start it, or read its log", v.ReplicaID)
		}
	}
}

// missingVoters reports the controllers that have not joined again after a recovery. The metadata no longer has them, but the
// brokers' files do.
func (r *Report) missingVoters(ctx context.Context, brokers []*visit, resp *kmsg.DescribeQuorumResponse) {
	p := &resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 || p.LeaderEpoch < int32(ids.RecoveryEpochGap) || len(brokers) == 0 {
		return
	}
	servers, fixed := prop.ControllerQuorumBootstrapServers.Name(), prop.ControllerQuorumVoters.Name()
	values := r.brokerConfigs(ctx, brokers[0], "controllers", servers, fixed)
	named := strings.Fields(strings.ReplaceAll(cmp.Or(values[servers], values[fixed]), ",", " "))
	if len(named) <= len(p.CurrentVoters) {
		return
	}
	for _, node := range resp.Nodes {
		for _, l := range node.Listeners {
			address := net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
			named = slices.DeleteFunc(named, func(name string) bool { return strings.HasSuffix("@"+name, "@"+address) })
		}
	}
	if len(named) > 0 {
		r.add(ControllerBehind, "controllers", fmt.Sprintf("the recovered quorum has only %s, and lacks %s", client.Count(len(p.CurrentVoters), "voter", "voters"), strings.Join(named, ", ")),
			"Start these controllers with controller.quorum.auto.join.enable=true, or remove them from "+servers+" of all nodes")
	}
}

// fenced is a check that reports the fenced brokers. These brokers are registered, but get no
// partitions.
func (r *Report) fenced(ctx context.Context, v *visit) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers, req.EndpointType = true, 1
	resp, err := ask[*kmsg.DescribeClusterResponse](ctx, v, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if !r.answered("fenced brokers", err) {
		return
	}
	for _, b := range resp.Brokers {
		if resp.Version >= 2 {
			v.registered = append(v.registered, b.NodeID)
		}
		if b.IsFenced {
			r.add(BrokerFenced, fmt.Sprintf("broker %d", b.NodeID), "it is fenced: it leads no partition, because it sends no heartbeats", "Start it, or read its log; unregister it if it is gone for good", b.NodeID)
			for _, f := range r.Findings {
				if f.State == NoConnection && f.Where == net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) { // a bootstrap address
					r.Nodes[f] = []int32{b.NodeID}
				}
			}
		}
	}
}
