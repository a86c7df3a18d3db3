package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func TestLateRequestsChangeNothing(t *testing.T) {
	n := open(t, vfs.NewMem(), "/data", nil)
	defer n.close()
	epoch := n.join(9)
	do[*kmsg.CreateTopicsResponse](n, createRequest(0, 1, 1))
	topic := createRequest(0, 1, 1).Topics[0].Topic
	fresh := func() extensions.Stamp {
		return extensions.Stamp{Sent: time.Now().UnixMilli(), Epoch: 1, Link: 7, Connection: 2}
	}
	refused := func(req kmsg.Request, s extensions.Stamp) bool {
		extensions.StampTag.Set(extensions.StampedTags(req), s)
		var code int16
		switch r := do[kmsg.Response](n, req).(type) {
		case *kmsg.EnvelopeResponse:
			code = r.ErrorCode
		case *kmsg.BrokerHeartbeatResponse:
			code = r.ErrorCode
		case *kmsg.BrokerRegistrationResponse:
			code = r.ErrorCode
		case *kmsg.AlterPartitionResponse:
			code = r.ErrorCode
		case *kmsg.AssignReplicasToDirsResponse:
			code = r.ErrorCode
		}
		return code == kerr.NotController.Code
	}
	accept := func(req kmsg.Request) {
		for range 3 { // the machine may stall
			if !refused(req, fresh()) {
				return
			}
		}
		t.Fatalf("a fresh %T is refused", req)
	}
	deletion := &kmsg.EnvelopeRequest{RequestPrincipal: principal.Anonymous.Bytes(), ClientHostAddress: []byte{127, 0, 0, 1},
		RequestData: frame.AppendRequest(nil, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{topic}, TimeoutMillis: 60_000}, 1, "admin")[4:]}
	for name, change := range map[string]func(*extensions.Stamp){
		"a minute old":             func(s *extensions.Stamp) { s.Sent -= 60_000 },
		"for an earlier epoch":     func(s *extensions.Stamp) { s.Epoch-- },
		"on an earlier connection": func(s *extensions.Stamp) { s.Connection-- },
	} {
		for _, req := range []kmsg.Request{deletion, &kmsg.BrokerHeartbeatRequest{BrokerID: 1, BrokerEpoch: epoch, WantFence: true},
			&kmsg.BrokerRegistrationRequest{}, &kmsg.AlterPartitionRequest{Version: 3}, &kmsg.AssignReplicasToDirsRequest{}} {
			accept(&kmsg.AlterPartitionRequest{Version: 3})
			s := fresh()
			if change(&s); !refused(req, s) {
				t.Errorf("%T %s is accepted", req, name)
			}
		}
	}
	earlier := extensions.Stamp{Sent: fresh().Sent - 1, Epoch: 1, Link: 8}
	if accept(&kmsg.BrokerRegistrationRequest{BrokerID: 2}); !refused(&kmsg.BrokerRegistrationRequest{BrokerID: 2}, earlier) {
		t.Error("the registration of an earlier process is accepted")
	}
	if img := n.c.Image(); img.Topics.Len() != 1 || img.Cluster.Broker(1).Fenced {
		t.Error("the topic is deleted, or the broker is fenced")
	}
	if accept(deletion); n.c.Image().Topics.Len() != 0 {
		t.Error("a fresh request does not delete the topic")
	}
}
