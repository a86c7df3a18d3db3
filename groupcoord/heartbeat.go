package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Heartbeat handles versions 0–4.
func (s *Service) Heartbeat(req *kmsg.HeartbeatRequest, reply func(*kmsg.HeartbeatResponse)) {
	answer := func(code int16) {
		r := kmsg.NewPtrHeartbeatResponse()
		r.Version, r.ErrorCode = req.Version, code
		reply(r)
	}
	if req.Group == "" {
		answer(kerr.InvalidGroupID.Code)
		return
	}
	fail := func(err error) {
		if err == runtime.ErrLoading { // while the group is being loaded, a heartbeat is answered without an error
			err = nil
		}
		answer(code(err))
	}
	s.do(req.Group, func(sh *shard, now int64) runtime.Outcome {
		bad := sh.kindOf(req.Group).heartbeat(req, now)
		if bad == nil {
			sh.newPartitions.lookForRecords(req.Group, req.MemberID)
		}
		return runtime.Outcome{Done: func(_ int64, err error) {
			if err != nil {
				fail(err)
				return
			}
			answer(codeOf(bad))
		}}
	}, fail)
}
