package groupcoord

import (
	"fmt"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// acceptInTransaction handles a TxnOffsetCommit for a group with gregor.share.transactions.enable. The metadata
// of each partition names the records to accept, and all partitions get the same error code.
//
// The request is refused if the group does not exist. Otherwise the late request of a deleted group's member
// would succeed, and would create a classic group.
func (s *Service) acceptInTransaction(admit fair.Admission, req *kmsg.TxnOffsetCommitRequest, confirmed func() error, reply func(*kmsg.TxnOffsetCommitResponse)) {
	commit := commitRequestOf(req)
	r := &claimRequest{group: req.Group, producer: claims.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}, confirmed: confirmed}
	r.done = func(err error) {
		reply(txnCommitResponse(req.Version, commitFailed(commit, txnCommitCode(err, req.Version))))
	}
	var unreadable error
	r.accepted, unreadable = s.parseAccepted(commit)
	s.do(req.Group, func(sh *shard, _ int64) runtime.Outcome {
		switch {
		case sh.checkShareGroup(req.Group) != nil: // the setting has no meaning for other kinds of groups
			s.commitInTransaction(admit, req, confirmed, reply)
		case unreadable != nil:
			s.logger.Warn("a transaction cannot accept records of a share group", zap.String("group", req.Group), zap.Int64("producer_id", req.ProducerID), zap.Error(unreadable))
			r.done(errClaimRefused)
		default:
			return r.reserve(sh)
		}
		return runtime.Outcome{}
	}, r.done)
}

// parseAccepted returns the records that a request names, with one element per partition. An unknown topic gets the zero id.
func (s *Service) parseAccepted(req *kmsg.OffsetCommitRequest) (out []claims.Accepted, err error) {
	index, count := map[deliverystate.Key]int{}, 0
	for _, t := range req.Topics {
		id := ids.TopicID(t.TopicID)
		if req.Version < commitByTopicID {
			id, _ = s.topics.IDOf(t.Topic)
		}
		for _, p := range t.Partitions {
			if p.Metadata == nil {
				return nil, claims.ErrSyntax
			}
			ranges, err := claims.Parse(*p.Metadata)
			if err != nil {
				return nil, fmt.Errorf("%.60q: %w", *p.Metadata, err)
			}
			if count += len(ranges); count > claims.MaxRanges {
				return nil, claims.ErrTooMany
			}
			k := deliverystate.Key{Group: req.Group, TopicID: id, Partition: p.Partition}
			if _, again := index[k]; !again {
				index[k], out = len(out), append(out, claims.Accepted{Key: k})
			}
			out[index[k]].Ranges = append(out[index[k]].Ranges, ranges...)
		}
	}
	for i := range out {
		if out[i].Ranges, err = claims.Join(out[i].Ranges); err != nil {
			return nil, err
		}
	}
	return out, nil
}
