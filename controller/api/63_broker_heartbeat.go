package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// brokerHeartbeat renews the broker's session before it processes the heartbeat, so that an error or a
// slow commit does not fence the broker. It also passes the connection to the heartbeat monitor. When
// this connection closes, the monitor checks whether the broker's process has ended.
func (s *Server) brokerHeartbeat() handle {
	decided := command(s.parts.Active, func(e *decide.Env, req *kmsg.BrokerHeartbeatRequest) (decide.Decision, error) {
		e.Sessions.Renew(ids.NodeID(req.BrokerID), req.BrokerEpoch, e.Now)
		report, reports, _ := extensions.HealthTag.Read(&req.UnknownTags) // a malformed report is empty
		recovered := s.parts.Heartbeats != nil && e.Sessions.Observe(e.Image, ids.NodeID(req.BrokerID), req.BrokerEpoch, report, e.Now)
		d, err := decide.BrokerHeartbeat(e, req)
		if impaired := e.Sessions.Answer(ids.NodeID(req.BrokerID)); err == nil && reports && len(impaired) > 0 {
			extensions.ImpairmentsTag.Set(extensions.StampedTags(d.Reply), impaired)
		}
		d.Recovered = recovered
		return d, err
	})
	return typed(func(r *request, req *kmsg.BrokerHeartbeatRequest) {
		s.duplicates.recordHeartbeat(ids.NodeID(req.BrokerID), req.BrokerEpoch, r.client.Host)
		if r.conn != nil && s.parts.Heartbeats != nil {
			s.parts.Heartbeats.RecordHeartbeat(r.conn, ids.NodeID(req.BrokerID), req.BrokerEpoch)
		}
		if _, stamped := extensions.StampTag.Get(&req.UnknownTags); stamped { // the broker's lease depends on this offset
			reply := r.reply
			r.reply = func(resp kmsg.Response) {
				extensions.MetadataOffsetTag.Set(extensions.StampedTags(resp), int64(r.image().Provenance.Last.Offset))
				reply(resp)
			}
		}
		decided(r)
	})
}
