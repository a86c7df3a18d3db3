package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// proposal is an ISR that a leader requests from the controller.
type proposal struct {
	leaderEpoch    ids.LeaderEpoch
	partitionEpoch int32
	isr            []ids.NodeID
	brokerEpochs   []int64 // the epochs of the brokers in isr; -1 = the controller does not compare the epoch
}

// wantsISRChange reports whether proposeISR would return a new proposal.
func (p *Partition) wantsISRChange() bool {
	x := p.conditions()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.core.wantsISRChange(&x)
}

// proposeISR returns the ISR to request, nil if it should not change. From now on the high
// watermark waits for every replica in the proposal.
func (p *Partition) proposeISR() *proposal {
	x := p.conditions()
	if !p.lockUnlessStalled() {
		return nil
	}
	defer p.mu.Unlock()
	isr := p.core.proposal(&x)
	p.proposing.Store(isr != nil)
	if isr == nil || p.retired.Load() || p.offline.Load() {
		return nil
	}
	return &proposal{leaderEpoch: p.core.role.epoch, partitionEpoch: p.core.partitionEpoch, isr: isr, brokerEpochs: p.core.proposedEpochs}
}

// withdrawISR removes a refused proposal. It does nothing if the partition's registration has changed
// after the proposal was made.
func (p *Partition) withdrawISR(refused *proposal) {
	p.m.steps.Run([]disks.Step{p.step(func(p *Partition) {
		hasNewProcess := false
		p.updateHighWatermark(func(c *core, x *conditions) bool {
			hasNewProcess = !slices.Equal(c.brokerEpochs(refused.isr), refused.brokerEpochs)
			return c.partitionEpoch == refused.partitionEpoch && c.withdraw(x)
		})
		if hasNewProcess { // it may have caught up meanwhile, and then sends no new position
			p.m.reporter.enqueue(p)
		}
	})})
}

// updateHighWatermark calls f, which reports whether the high watermark has advanced. If so, it answers the requests
// that wait for this.
func (p *Partition) updateHighWatermark(f func(*core, *conditions) bool) {
	x := p.conditions()
	p.mu.Lock()
	var g progress
	if log := p.log.Load(); log != nil && f(&p.core, &x) {
		g = p.progressLocked(log, 0, false)
	}
	p.mu.Unlock()
	p.announce(&g, false)
}

// sendISRs sends the proposed ISRs to the controller.
func (r *reporter) sendISRs(ctx context.Context, reports []*partitionReport) error {
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version, req.BrokerID, req.BrokerEpoch = 3, int32(r.m.opts.Node), r.m.opts.BrokerEpoch()
	for _, s := range reports {
		if s.isr != nil {
			addProposal(req, s)
		}
	}
	if len(req.Topics) == 0 {
		return nil
	}
	resp, err := r.m.opts.Controller.Do(ctx, req)
	if err != nil {
		return fmt.Errorf("alter partition: %w", err)
	}
	answer, ok := resp.(*kmsg.AlterPartitionResponse)
	if !ok {
		return errors.New("alter partition: the response has the wrong type")
	}
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		return fmt.Errorf("alter partition: %w", err)
	}
	codes := errorCodes{}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			codes[partitionKey{t.TopidID, p.Partition}] = p.ErrorCode
		}
	}
	for _, s := range reports {
		if s.isr != nil {
			s.handleAlterPartitionCode(codes.of(s.p))
		}
	}
	return nil
}

// handleAlterPartitionCode handles the error code for one proposal. An accepted proposal is kept until
// the metadata contains it. An outdated proposal is also kept, until newer metadata arrives.
func (s *partitionReport) handleAlterPartitionCode(code int16) {
	if code != 0 {
		s.p.m.counts.ISRFailures.Add(1)
	}
	switch code {
	case 0, kerr.FencedLeaderEpoch.Code, kerr.InvalidUpdateVersion.Code, kerr.UnknownTopicID.Code, kerr.UnknownTopicOrPartition.Code,
		kerr.InvalidRequest.Code, kerr.NewLeaderElected.Code:
	case kerr.IneligibleReplica.Code, kerr.OperationNotAttempted.Code:
		s.p.withdrawISR(s.isr)
	default:
		s.refused = kerr.ErrorForCode(code)
	}
}

func addProposal(req *kmsg.AlterPartitionRequest, s *partitionReport) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != s.p.TopicID() {
		t := kmsg.NewAlterPartitionRequestTopic()
		t.TopicID = s.p.TopicID()
		req.Topics = append(req.Topics, t)
	}
	p := kmsg.NewAlterPartitionRequestTopicPartition()
	p.Partition, p.LeaderEpoch, p.PartitionEpoch = s.p.index, int32(s.isr.leaderEpoch), s.isr.partitionEpoch
	for i, id := range s.isr.isr {
		m := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
		m.BrokerID, m.BrokerEpoch = int32(id), s.isr.brokerEpochs[i]
		if m.BrokerID == req.BrokerID {
			m.BrokerEpoch = req.BrokerEpoch
		}
		p.NewEpochISR = append(p.NewEpochISR, m)
	}
	t := &req.Topics[len(req.Topics)-1]
	t.Partitions = append(t.Partitions, p)
}
