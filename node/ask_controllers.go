package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	askTimeout  = conn.SetUpTime
	askInterval = 200 * time.Millisecond
)

// AskControllers asks other controllers for their view of the quorum, again and again until `enough` returns true or ctx ends.
// It uses the node's TLS and SASL settings, but none of its directories or ports.
func AskControllers(ctx context.Context, o Options, clusterID string, addresses []string, enough func([]format.QuorumView) bool) error {
	n, err := securityOnly(o)
	if err != nil {
		return err
	}
	defer n.logins.close()
	for {
		views := make([]format.QuorumView, len(addresses))
		var asking sync.WaitGroup
		for i, address := range addresses {
			asking.Go(func() { views[i] = n.askController(ctx, clusterID, address) })
		}
		asking.Wait()
		if ctx.Err() == nil && enough(views) {
			return nil
		}
		if !sleep.For(ctx, askInterval) {
			return context.Cause(ctx)
		}
	}
}

// askController sends a Fetch with epoch 0. No leader has this epoch, so each controller refuses it and names its own.
// DescribeQuorum would not do: without a leader, its answer is the same for an old quorum as for none.
func (n *Node) askController(ctx context.Context, clusterID, address string) format.QuorumView {
	req, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	partition.CurrentLeaderEpoch, partition.LastFetchedEpoch = 0, 0
	req.Version, req.ClusterID, req.ReplicaID = 12, &clusterID, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: ids.MetadataTopic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	resp, err := n.sendToController(ctx, address, req)
	if err != nil {
		return format.QuorumView{Address: address, Err: err}
	}
	return quorumView(address, resp.(*kmsg.FetchResponse))
}

func (n *Node) sendToController(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	c, err := conn.DialNode(ctx, func(ctx context.Context) (net.Conn, error) {
		return n.dialer(n.cfg.ControllerNames[0], askTimeout).Dial(ctx, address)
	}, "gregor-format")
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Do(ctx, req)
}

func quorumView(address string, resp *kmsg.FetchResponse) format.QuorumView {
	view := format.QuorumView{Address: address, Err: kerr.ErrorForCode(resp.ErrorCode)}
	if view.Err != nil {
		return view
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		view.Err = errors.New("its answer does not describe the metadata log")
		return view
	}
	p := resp.Topics[0].Partitions[0]
	view.Epoch, view.Leader = p.CurrentLeader.LeaderEpoch, ids.NodeID(p.CurrentLeader.LeaderID)
	if view.Epoch < 0 || p.ErrorCode != kerr.FencedLeaderEpoch.Code && p.ErrorCode != kerr.NotLeaderForPartition.Code {
		view.Err = fmt.Errorf("it names no epoch of the quorum (%v)", kerr.ErrorForCode(p.ErrorCode))
	}
	return view
}
