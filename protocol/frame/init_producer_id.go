package frame

import (
	"encoding/binary"
	"slices"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// twoPhaseCommit is the version of InitProducerId with the fields of two-phase commit (KIP-939).
// kmsg supports only the versions before it.
const twoPhaseCommit = 6

// InitProducerIDRequest is InitProducerId version 6.
type InitProducerIDRequest struct {
	kmsg.InitProducerIDRequest
	Enable2PC       bool // another system decides when the transaction ends, so the transaction has no timeout
	KeepPreparedTxn bool // continue the open transaction instead of aborting it
}

// newRequest returns an empty request that supports the version; nil for an unknown key.
func newRequest(key apikey.Key, version int16) kmsg.Request {
	if key == apikey.InitProducerId && version >= twoPhaseCommit {
		r := &InitProducerIDRequest{}
		r.Default()
		return r
	}
	return kmsg.RequestForKey(int16(key))
}

// MaxVersion implements kmsg.Request.
func (r *InitProducerIDRequest) MaxVersion() int16 { return twoPhaseCommit }

// ResponseKind implements kmsg.Request.
func (r *InitProducerIDRequest) ResponseKind() kmsg.Response {
	resp := &InitProducerIDResponse{OngoingProducerID: -1, OngoingProducerEpoch: -1}
	resp.Version = r.Version
	return resp
}

// beforeTags returns the size of the fields in body that also exist in version 5. The new fields of
// version 6 follow after them. body must be valid.
func (r *InitProducerIDRequest) beforeTags(body []byte) int {
	length, n := binary.Uvarint(body) // the length of the transactional id plus one; 0 is null
	return n + max(int(length)-1, 0) + 4 + 8 + 2
}

// AppendTo implements kmsg.Request.
func (r *InitProducerIDRequest) AppendTo(dst []byte) []byte {
	body := r.InitProducerIDRequest.AppendTo(nil)
	added := wire.AppendBool(wire.AppendBool(nil, r.Enable2PC), r.KeepPreparedTxn)
	return append(dst, slices.Insert(body, r.beforeTags(body), added...)...)
}

// ReadFrom implements kmsg.Request. DecodeRequest has checked body.
func (r *InitProducerIDRequest) ReadFrom(body []byte) error {
	at := r.beforeTags(body)
	r.Enable2PC, r.KeepPreparedTxn = body[at] != 0, body[at+1] != 0
	return r.InitProducerIDRequest.ReadFrom(slices.Concat(body[:at], body[at+2:]))
}

// InitProducerIDResponse is the response to InitProducerId version 6.
type InitProducerIDResponse struct {
	kmsg.InitProducerIDResponse
	OngoingProducerID    int64 // the producer id of the open transaction that is continued (see KeepPreparedTxn); -1 if there is none
	OngoingProducerEpoch int16
}

// MaxVersion implements kmsg.Response.
func (r *InitProducerIDResponse) MaxVersion() int16 { return twoPhaseCommit }

// RequestKind implements kmsg.Response.
func (r *InitProducerIDResponse) RequestKind() kmsg.Request {
	return newRequest(apikey.InitProducerId, r.Version)
}

// initProducerIDFixed is the size of the response's fields that also exist in version 5.
const initProducerIDFixed = 4 + 2 + 8 + 2

// AppendTo implements kmsg.Response.
func (r *InitProducerIDResponse) AppendTo(dst []byte) []byte {
	added := wire.AppendInt16(wire.AppendInt64(nil, r.OngoingProducerID), r.OngoingProducerEpoch)
	return append(dst, slices.Insert(r.InitProducerIDResponse.AppendTo(nil), initProducerIDFixed, added...)...)
}

// ReadFrom implements kmsg.Response. DecodeResponse has checked body.
func (r *InitProducerIDResponse) ReadFrom(body []byte) error {
	added := body[initProducerIDFixed:]
	r.OngoingProducerID, r.OngoingProducerEpoch = int64(binary.BigEndian.Uint64(added)), int16(binary.BigEndian.Uint16(added[8:]))
	return r.InitProducerIDResponse.ReadFrom(slices.Concat(body[:initProducerIDFixed], added[10:]))
}
