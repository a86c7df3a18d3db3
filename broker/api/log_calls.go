package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/backlog"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// serveLogCalls registers the calls that read or write logs.
func serveLogCalls(p *Parts) {
	h := newProduce(*p)
	ServeWith(p.Calls, extensions.AppendRestored, h.callHandler((*produceCall).appendRestored))
	ServeWith(p.Calls, extensions.AppendSchemas, h.callHandler((*produceCall).appendSchemas))

	times := backlog.NewRecordTimes(p.Replicas)
	Serve(p.Calls, extensions.FindRecordTimes, func(in Incoming[[]extensions.Position, []int64]) {
		client := p.Authorizer.of(in.Call)
		in.Answer(times.Find(client.hideTopics(in.Asked)))
	})
	Serve(p.Calls, extensions.DescribeDeleted, func(in Incoming[ids.TopicID, extensions.DeletedReport]) {
		resp := in.Response(p.Replicas.Deleted.Describe(in.Asked)).(*kmsg.DescribeLogDirsResponse)
		describeLogDirs{p.Replicas, p.Tier}.addDirs(in.carrier.(*kmsg.DescribeLogDirsRequest), resp)
		in.Reply(resp)
	})
	type marker = Incoming[extensions.DeletedMarker, string]
	ServeWith(p.Calls, extensions.EndDeletedTransaction, CallHandler[extensions.DeletedMarker, string]{
		Handle: func(in marker) { in.Answer(writeDeletedMarker(p, in.Asked)) },
		AuditAs: func(in marker) kmsg.Request {
			return auditedMarker{in.carrier.(*kmsg.AlterReplicaLogDirsRequest), in.Asked}
		},
	})
}

// hideTopics empties the positions in topics that the client may not describe, so that they look like unknown
// partitions. DESCRIBE is enough, because ListOffsets reveals timestamps too.
func (a *access) hideTopics(positions []extensions.Position) []extensions.Position {
	if a.rules.Allows(&a.client, opClusterAction, kmsg.ACLResourceTypeCluster, authz.ClusterName) {
		return positions
	}
	for i, at := range positions {
		if !a.topic(opDescribe, at.Topic) {
			positions[i] = extensions.Position{}
		}
	}
	return positions
}

// callHandler returns the handler of a call that is a Produce with other rules for each partition.
func (h *produce) callHandler(appendOne appendFunc) CallHandler[*kmsg.ProduceRequest, *kmsg.ProduceResponse] {
	type call = Incoming[*kmsg.ProduceRequest, *kmsg.ProduceResponse]
	return CallHandler[*kmsg.ProduceRequest, *kmsg.ProduceResponse]{
		Handle: func(in call) { h.run(in.Call, in.Asked, appendOne) },
		Refuse: func(in call, err *kerr.Error) {
			p, _ := h.begin(in.Call, in.Asked)
			p.failAll(err)
		},
	}
}

// writeDeletedMarker returns the text of an error, or "".
func writeDeletedMarker(p *Parts, marker extensions.DeletedMarker) string {
	if marker.ID.IsZero() {
		return "the marker is invalid"
	}
	if err := p.Replicas.Deleted.WriteMarker(marker); err != nil {
		return err.Error()
	}
	return ""
}

// auditedMarker shows the audit log the content of the call.
type auditedMarker struct {
	*kmsg.AlterReplicaLogDirsRequest
	Marker extensions.DeletedMarker
}
