package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/records"
)

// probeTime limits each wait of a readiness check. Kubernetes gives a probe one second by default.
const probeTime = 400 * time.Millisecond

var errMetadataBehind = errors.New("the metadata log of this node is behind that of the active controller")

// hasAllMetadata asks the active controller for the end of the metadata log. It returns an error unless this node has
// these records, or gets them soon.
func (n *Node) hasAllMetadata(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	end, err := replica.MetadataEnd(asking, n.links.Probes)
	if err != nil {
		return fmt.Errorf("the active controller does not answer: %w", err)
	}
	for began := time.Now(); ; time.Sleep(probeTime / 20) {
		own := n.controller.QuorumMetrics().LogEnd.Offset
		if own >= end {
			return nil
		}
		if time.Since(began) > probeTime || ctx.Err() != nil {
			return fmt.Errorf("%w: it ends at %d instead of %d", errMetadataBehind, own, end)
		}
	}
}

// otherHistory returns an error with the fix while this node refuses the metadata of the controllers.
func (n *Node) otherHistory() error {
	if err := n.controller.OtherHistory(); err != nil {
		return fmt.Errorf("%w. %s", err, records.ConflictsFix)
	}
	return nil
}

// Ready returns the reason why the node should get no clients, or nil. A node with only the controller role is ready when it
// is part of a working quorum. A broker stays ready without a quorum, because it still serves its partitions.
func (n *Node) Ready(ctx context.Context) error {
	if err := n.otherHistory(); err != nil {
		return err
	}
	if !n.serving.Load() {
		return errors.New("starting or stopping: no clients are served")
	}
	if n.broker != nil {
		return cmp.Or(n.broker.Ready(func() error {
			if err := n.hasAllMetadata(ctx); errors.Is(err, errMetadataBehind) {
				return err
			}
			return nil
		}), n.folders.disk.err())
	}
	if err := n.folders.disk.err(); err != nil {
		return err
	}
	return n.hasQuorum()
}

// hasQuorum returns an error unless the node leads the quorum, or has a recent answer of the leader. The leader's id
// proves nothing: a node keeps it until an election succeeds, also over a restart. A leader without a majority resigns.
func (n *Node) hasQuorum() error {
	q := n.controller.QuorumMetrics()
	answered, silence := n.controller.LastContact()
	switch {
	case q.Leads:
		return nil
	case q.Leader < 0 || answered < 0:
		return errors.New("no leader of the quorum is known")
	case silence > 2*n.cfg.Values.Timeouts().QuorumFetch:
		return fmt.Errorf("no leader of the quorum has answered for %v", silence.Round(time.Second))
	}
	return nil
}
