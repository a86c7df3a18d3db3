package node

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A recovered controller is the only voter, so Raft sends nothing to the other controllers. They may have been recovered too.

// rivalInterval is longer than a deposed leader needs to resign.
const rivalInterval = 15 * time.Second

// refuseSecondRecovery ends the first start after a recovery if another recovered controller leads already.
func (n *Node) refuseSecondRecovery() error {
	entries, err := n.folders.disk.fs.ReadDir(filepath.Join(n.cfg.MetadataDir, format.MetadataFolder))
	if err != nil || len(entries) != 1 || !n.cfg.Controller { // a recovery leaves one snapshot, and a start adds files
		return nil
	}
	var snapshot ids.OffsetAndEpoch
	if _, err := fmt.Sscanf(entries[0].Name, "%d-%d.checkpoint", &snapshot.Offset, &snapshot.Epoch); err != nil || snapshot.Epoch < ids.RecoveryEpochGap {
		return nil
	}
	for _, v := range n.otherLeaders(context.Background()) {
		if v.Epoch >= int32(ids.RecoveryEpochGap) {
			return fmt.Errorf("this node was recovered, but controller %d at %s leads a recovered quorum already: to join it, move %s out of %s; to replace it, stop all its controllers first",
				v.Leader, v.Address, format.MetadataFolder, n.cfg.MetadataDir)
		}
	}
	return nil
}

// watchRivals reports other leaders while this node leads a quorum that was once recovered. Only the operator knows which must end.
func (n *Node) watchRivals(ctx context.Context) {
	var before []format.QuorumView
	var reported []string
	for {
		if !sleep.For(ctx, rivalInterval) {
			return
		}
		var now []format.QuorumView
		if term := n.controller.Leader(); term.Leader == n.cfg.ID && term.Epoch >= ids.RecoveryEpochGap {
			now = n.otherLeaders(ctx)
		}
		var lines []string
		for _, v := range now {
			if !slices.Contains(before, v) { // one look may fall into an election
				continue
			}
			line := fmt.Sprintf("controller %d at %s %s, beside that of controller %d", v.Leader, v.Address, records.SecondQuorum, n.cfg.ID)
			if lines = append(lines, line); !slices.Contains(reported, line) {
				n.log.Error(fmt.Sprintf("The cluster is split: %s. %s", line, records.SecondQuorumFix))
			}
		}
		before, reported = now, lines
		n.controller.SetRivals(lines)
	}
}

// otherLeaders returns the configured controllers of this cluster that lead, except for this node.
func (n *Node) otherLeaders(ctx context.Context) []format.QuorumView {
	addresses := n.cfg.ControllerAddresses()
	views := make([]format.QuorumView, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			if v := n.askController(ctx, n.folders.meta.ClusterID, address); v.Err == nil && v.Leader >= 0 && v.Leader != n.cfg.ID && n.leads(ctx, address) {
				views[i] = v
			}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(views, func(v format.QuorumView) bool { return v.Address == "" })
}

// leads reports whether a controller is a leader itself. A follower may name a leader that is long gone.
func (n *Node) leads(ctx context.Context, address string) bool {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := n.sendToController(ctx, address, req)
	q, ok := resp.(*kmsg.DescribeQuorumResponse)
	return err == nil && ok && len(q.Topics) == 1 && len(q.Topics[0].Partitions) == 1 && q.Topics[0].Partitions[0].ErrorCode == 0
}
