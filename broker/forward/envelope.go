package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// Origin is the client on whose behalf a request is forwarded.
type Origin struct {
	Principal     principal.Principal
	Host          netip.Addr // the zero value for a client in this process
	ClientID      string
	CorrelationID int32
}

// OriginOf returns the origin of a call.
func OriginOf(c *conn.Call) Origin {
	o := Origin{Principal: c.Principal(), ClientID: c.Header.ClientID, CorrelationID: c.Header.CorrelationID}
	if c.Conn != nil {
		if a, ok := c.Conn.RemoteAddr().(*net.TCPAddr); ok {
			o.Host = a.AddrPort().Addr().Unmap()
		}
	}
	return o
}

func (o Origin) hostBytes() []byte {
	if !o.Host.IsValid() {
		return []byte{127, 0, 0, 1}
	}
	return o.Host.AsSlice()
}

// Forward sends a call to the active controller and passes the response on unchanged. If no response
// arrives, it replies with fail(code). Forward itself does not wait for the response.
func (c *Client) Forward(call *conn.Call, fail func(code int16) kmsg.Response) {
	req, err := call.Request() // a malformed request must not reach the controller
	if err != nil {
		call.Close(err)
		return
	}
	data := append(appendHeader(nil, call.Header, req.IsFlexible()), call.Body...)
	go func() {
		ctx, cancel := whileClientWaits(req)
		defer cancel()
		out, err := c.envelope(ctx, data, OriginOf(call))
		switch {
		case errors.Is(err, errVersion):
			// The controller does not support this version. The client must send ApiVersions again, and it does
			// this only on a new connection.
			call.Close(err)
		case err != nil:
			call.Reply(fail(forwardCode(err)))
		default:
			head := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(out)), uint32(len(out)))
			head = append(head, out...)
			if at := frame.ThrottleAt(call.Header.Key, call.Header.Version); at > 0 && at+4 <= len(head) {
				call.Throttle(time.Duration(binary.BigEndian.Uint32(head[at:])) * time.Millisecond)
			}
			call.ReplyRegions(head, nil)
		}
	}()
}

// deletionGrace is added to the timeout of DeleteTopics, so that the controller's own answer comes first.
const deletionGrace = 2 * time.Second

// whileClientWaits limits the time for which a deletion is repeated. After its timeout the client may delete the topic through another
// broker and create it again. A copy that waited here for a controller would then delete the new topic.
func whileClientWaits(req kmsg.Request) (context.Context, context.CancelFunc) {
	if r, ok := req.(*kmsg.DeleteTopicsRequest); ok && r.TimeoutMillis > 0 {
		return context.WithTimeout(context.Background(), time.Duration(r.TimeoutMillis)*time.Millisecond+deletionGrace)
	}
	return context.WithCancel(context.Background())
}

// ForwardAs sends a request that this broker has built on behalf of a client, and returns the decoded
// response. It blocks until the response arrives or ctx ends.
func (c *Client) ForwardAs(ctx context.Context, from Origin, req kmsg.Request) (kmsg.Response, error) {
	data := frame.AppendRequest(nil, req, from.CorrelationID, from.ClientID)
	out, err := c.envelope(ctx, data[4:], from)
	if err != nil {
		return nil, err
	}
	if len(out) < 4 || int32(binary.BigEndian.Uint32(out)) != from.CorrelationID {
		return nil, errors.New("the controller answered another request")
	}
	return frame.DecodeResponse(req, out)
}

// errVersion means that the controller does not support the version of the embedded
// request.
var errVersion = errors.New("the controller does not support this version of the request")

// ErrIgnoresGroups means that the controller has refused a principal with groups.
var ErrIgnoresGroups = errors.New("the active controller is Apache Kafka, and would ignore the ACLs of groups: " +
	"run gregor on all nodes, or remove gregor.acl.groups.claim")

func (c *Client) envelope(ctx context.Context, data []byte, from Origin) ([]byte, error) {
	ctx, cancel := conn.WithSilenceTimeout(ctx, c.o.RequestTimeout)
	defer cancel()
	req := &kmsg.EnvelopeRequest{RequestData: data, RequestPrincipal: from.Principal.Bytes(), ClientHostAddress: from.hostBytes()}
	resp, err := c.Do(ctx, req)
	if err != nil {
		return nil, err
	}
	r, ok := resp.(*kmsg.EnvelopeResponse)
	switch {
	case !ok:
		return nil, errors.New("the controller sent an unexpected response")
	case r.ErrorCode == kerr.UnsupportedVersion.Code:
		return nil, errVersion
	case r.ErrorCode == kerr.PrincipalDeserializationFailure.Code && from.Principal.Groups != "":
		if !c.warnedOfGroups.Swap(true) {
			c.o.Logger.Error("Admin requests are failing for clients whose tokens contain ACL groups",
				zap.Error(ErrIgnoresGroups))
		}
		return nil, ErrIgnoresGroups
	case r.ErrorCode != 0:
		return nil, kerr.ErrorForCode(r.ErrorCode)
	}
	return r.ResponseData, nil
}

// forwardCode returns the error code for a client whose request could not be forwarded.
// The code of the Envelope response itself is not meant for clients.
func forwardCode(err error) int16 {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return kerr.RequestTimedOut.Code
	}
	return kerr.UnknownServerError.Code
}

// Code returns the error code for an error of Do or ForwardAs, 0 for nil.
func Code(err error) int16 {
	if err == nil {
		return 0
	}
	return forwardCode(err)
}

// appendHeader writes a request header (version 2 when flexible, else 1).
func appendHeader(b []byte, h frame.Header, flexible bool) []byte {
	b = kbin.AppendInt16(b, int16(h.Key))
	b = kbin.AppendInt16(b, h.Version)
	b = kbin.AppendInt32(b, h.CorrelationID)
	if h.HasClientID {
		b = kbin.AppendString(b, h.ClientID)
	} else {
		b = kbin.AppendInt16(b, -1)
	}
	if flexible {
		b = kbin.AppendUvarint(b, 0)
	}
	return b
}
