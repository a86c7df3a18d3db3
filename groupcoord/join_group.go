package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/classic"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// JoinGroup handles versions 0–9. The reply may have to wait for other members.
func (s *Service) JoinGroup(c Caller, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) {
	answer := func(r *kmsg.JoinGroupResponse) {
		r.Version = req.Version
		if r.Protocol == nil && req.Version < 7 { // the field is not nullable before version 7
			empty := ""
			r.Protocol = &empty
		}
		reply(r)
	}
	switch {
	case req.Group == "":
		answer(joinFailed(req.MemberID, kerr.InvalidGroupID.Code))
		return
	case req.SessionTimeoutMillis < s.cfg.GroupMinSessionTimeout || req.SessionTimeoutMillis > s.cfg.GroupMaxSessionTimeout:
		answer(joinFailed(req.MemberID, kerr.InvalidSessionTimeout.Code))
		return
	case req.Version == 0:
		req.RebalanceTimeoutMillis = req.SessionTimeoutMillis
	}
	detachProtocols(req.Protocols)
	s.do(req.Group, func(sh *shard, now int64) runtime.Outcome {
		if !sh.metadataFits(req.Protocols) {
			return sh.refuseLargeMetadata(c, req, answer)
		}
		j := classic.JoinRequest{Req: req, ClientID: c.ClientID, Host: c.Host, Connection: c.Connection, MetadataOffset: ids.Offset(sh.image().Version())}
		if req.MemberID == "" {
			if err := sh.admitMember(c.Admit, req.Group, classic.MetadataBytes(req.Protocols)); err != nil {
				return runtime.Outcome{Done: func(int64, error) { answer(joinFailed("", code(err))) }}
			}
			j.Suffix = s.uuid()
		}
		return sh.kindOf(req.Group).joinGroup(j, answer, now)
	}, func(err error) { answer(joinFailed("", code(err))) })
}

// maxMetadataBatches limits the metadata of all protocols of a member together, as a multiple of the largest batch.
// A consumer repeats its subscription for each assignor, but the group's record has only one of the copies.
const maxMetadataBatches = 8

// metadataFits reports whether the metadata of each protocol fits into a batch of the log, and all metadata into
// maxMetadataBatches. If batches are compressed, the size of the batch is unknown, and the result is true.
func (s *shard) metadataFits(protocols []kmsg.JoinGroupRequestProtocol) bool {
	if batch.Codec(s.cfg.OffsetsCompression) != batch.None {
		return true
	}
	largest, total := 0, 0
	for i := range protocols {
		size := len(protocols[i].Metadata)
		largest, total = max(largest, size), total+size
	}
	limit := s.s.log.MaxBatchBytes(s.partition)
	return largest <= limit && total/maxMetadataBatches <= limit
}

// refuseLargeMetadata answers a JoinGroup without a change of the group. Kafka accepts the member, and returns the
// same error to every SyncGroup of the group, because it cannot write the group's record.
func (s *shard) refuseLargeMetadata(c Caller, req *kmsg.JoinGroupRequest, answer func(*kmsg.JoinGroupResponse)) runtime.Outcome {
	s.logger.Warn("refused a member whose metadata is too large: raise max.message.bytes of __consumer_offsets to accept it",
		zap.String("group", req.Group), zap.String("client", c.ClientID), zap.String("host", c.Host))
	return runtime.Outcome{Done: func(int64, error) { answer(joinFailed(req.MemberID, kerr.UnknownServerError.Code)) }}
}

// detachProtocols copies the protocols out of the request's buffer, into one allocation,
// so that a member does not retain the whole buffer.
func detachProtocols(protocols []kmsg.JoinGroupRequestProtocol) {
	buf := make([]byte, 0, classic.MetadataBytes(protocols))
	for i := range protocols {
		at := len(buf)
		buf = append(buf, protocols[i].Metadata...)
		protocols[i].Metadata = buf[at:len(buf):len(buf)]
	}
}
