package api

import (
	"net/netip"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// envelope handles a request that a broker forwards for its client (KIP-590).
//
//	RequestData        the client's request: header and body, without size
//	RequestPrincipal   the principal of the client, which the broker has authenticated
//	ClientHostAddress  4 or 16 bytes
//
// The response is also wrapped in an envelope. An error in the envelope itself means that the request
// was not executed. After NOT_CONTROLLER, the broker looks for the active controller. After
// UNSUPPORTED_VERSION, the broker's client requests the supported versions again.
func (s *Server) envelope() handle {
	return typed(func(r *request, req *kmsg.EnvelopeRequest) {
		inner, err := s.unpack(r, req)
		if err != nil {
			r.reply(envelopeResponse(req, nil, err))
			return
		}
		s.dispatch(inner)
	})
}

func (s *Server) unpack(r *request, req *kmsg.EnvelopeRequest) (*request, *decide.Error) {
	who, err := principal.Parse(req.RequestPrincipal)
	if err != nil {
		return nil, &decide.Error{Code: kerr.PrincipalDeserializationFailure.Code}
	}
	host, ok := netip.AddrFromSlice(req.ClientHostAddress)
	if !ok {
		return nil, &decide.Error{Code: kerr.InvalidRequest.Code}
	}
	unsupported := &decide.Error{Code: kerr.UnsupportedVersion.Code}
	h, data, err := frame.ParseHeader(req.RequestData)
	if err != nil {
		return nil, unsupported
	}
	if e, ok := apikey.Lookup(h.Key); !ok || !e.Forwardable {
		return nil, &decide.Error{Code: kerr.InvalidRequest.Code}
	}
	if !s.serves(h) {
		return nil, unsupported
	}
	body, err := frame.DecodeRequest(h, data)
	if err != nil {
		return nil, unsupported
	}
	return &request{
		header: h, body: body, listener: r.listener, forwarded: true, overtaken: r.overtaken,
		client: authz.Client{Principal: who, Host: host.Unmap()}, image: r.image,
		reply: func(resp kmsg.Response) {
			if notLeader(resp) {
				r.reply(envelopeResponse(req, nil, &decide.Error{Code: kerr.NotController.Code}))
				return
			}
			whole := frame.AppendResponse(nil, h.Key, h.Version, h.CorrelationID, resp)
			r.reply(envelopeResponse(req, whole[4:], nil))
		},
		refuse: func(err error) {
			known, ok := err.(*decide.Error)
			if !ok {
				known = unsupported
			}
			r.reply(envelopeResponse(req, nil, known))
		},
	}, nil
}

// notLeader reports whether the quorum refused a request because another node is the leader. For a
// request in an envelope, this error must become NOT_CONTROLLER. Otherwise a broker that is still
// connected to this node would not look for the new leader. Apache Kafka does not convert the error,
// so its clients retry without success.
func notLeader(resp kmsg.Response) bool {
	code := voterError(resp)
	if r, ok := resp.(*kmsg.DescribeQuorumResponse); ok { // the error code is in the partition of the response
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				code = p.ErrorCode
			}
		}
	}
	return code == kerr.NotLeaderForPartition.Code
}

func envelopeResponse(req *kmsg.EnvelopeRequest, data []byte, err *decide.Error) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.EnvelopeResponse)
	resp.ResponseData = data
	if err != nil {
		resp.ErrorCode = err.Code
	}
	return resp
}
