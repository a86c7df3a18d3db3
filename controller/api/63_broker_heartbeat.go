package api

import (
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// brokerHeartbeat renews the broker's session before it processes the heartbeat, so that an error or a
// slow commit does not fence the broker. It also passes the connection to the heartbeat monitor. When
// this connection closes, the monitor checks whether the broker's process has ended.
func (s *Server) brokerHeartbeat() handle {
	decided := command(s.parts.Active, func(e *decide.Env, req *kmsg.BrokerHeartbeatRequest) (decide.Decision, error) {
		e.Sessions.Renew(ids.NodeID(req.BrokerID), req.BrokerEpoch, e.Now)
		report, reports := records.HealthIn[records.HealthReport](&req.UnknownTags)
		recovered := s.parts.Heartbeats != nil && e.Sessions.Observe(e.Image, ids.NodeID(req.BrokerID), req.BrokerEpoch, report, e.Now)
		d, err := decide.BrokerHeartbeat(e, req)
		if impaired := e.Sessions.Answer(ids.NodeID(req.BrokerID)); err == nil && reports && len(impaired) > 0 {
			records.SetHealth(records.StampedTags(d.Reply), impaired)
		}
		d.Recovered = recovered
		return d, err
	})
	return typed(func(r *request, req *kmsg.BrokerHeartbeatRequest) {
		if r.conn != nil && s.parts.Heartbeats != nil {
			s.parts.Heartbeats.RecordHeartbeat(r.conn, ids.NodeID(req.BrokerID), req.BrokerEpoch)
		}
		if _, stamped := records.StampOf(req); stamped { // the broker's lease depends on this offset
			reply := r.reply
			r.reply = func(resp kmsg.Response) {
				records.SetNumber(records.StampedTags(resp), extensions.MetadataOffsetTag, int64(r.image().Provenance.Last.Offset))
				reply(resp)
			}
		}
		decided(r)
	})
}
