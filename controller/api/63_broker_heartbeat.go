package api

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/health"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// brokerHeartbeat renews the broker's session before it processes the heartbeat, so that an error or a
// slow commit does not fence the broker. It also passes the connection to the heartbeat monitor. When
// this connection closes, the monitor checks whether the broker's process has ended.
func (s *Server) brokerHeartbeat() handle {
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
		s.decideHeartbeat(r, req)
	})
}

// decideHeartbeat decodes the report and encodes its answer outside the controller's loop. Both can name hundreds of
// brokers.
func (s *Server) decideHeartbeat(r *request, req *kmsg.BrokerHeartbeatRequest) {
	id := ids.NodeID(req.BrokerID)
	report, reports, _ := extensions.HealthTag.Read(&req.UnknownTags) // a malformed report is empty
	var impaired *extensions.ImpairmentList
	var reported []extensions.Impairment
	var awaited []ids.NodeID
	reply := r.reply
	r.reply = func(resp kmsg.Response) {
		if answer, ok := resp.(*kmsg.BrokerHeartbeatResponse); ok && answer.ErrorCode == 0 && reports {
			impaired.Answer(&answer.UnknownTags, id, report.Known, awaited)
			if len(reported) > 0 {
				extensions.ReportedSlowTag.Set(&answer.UnknownTags, reported)
			}
		}
		reply(resp)
	}
	command(s.parts.Active, func(e *decide.Env, req *kmsg.BrokerHeartbeatRequest) (decide.Decision, error) {
		e.Sessions.Renew(id, req.BrokerEpoch, e.Now)
		e.Sessions.ObserveReadiness(req)
		var changes health.Changes
		if s.parts.Heartbeats != nil {
			changes = decide.ObserveHealth(e, id, req.BrokerEpoch, report)
		}
		d, err := decide.BrokerHeartbeat(e, req, report.Draining...)
		if err == nil {
			impaired, awaited = e.Sessions.Health.Impaired(), e.Sessions.Health.Awaited(id)
			reported = e.Sessions.Health.ReportedSlow()
		}
		d.Recovered = changes.Recovered
		if d.Warning != "" {
			changes.Warnings = append(changes.Warnings, d.Warning)
		}
		d.Warning = strings.Join(changes.Warnings, ". ")
		return d, err
	})(r)
}
