package claims

import (
	"errors"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

// UnknownEpoch is the state epoch of a claim that no leader has confirmed yet.
const UnknownEpoch int32 = -1

// Claim is a claim as coordinator and leader exchange it.
type Claim struct {
	ID         int64
	StateEpoch int32 // of the share partition; a claim has no effect after the group's offsets were reset
	Ranges     Ranges
}

// Op is the kind of a Request.
type Op int8

// The coordinator sends the first three to the leader of the partition. Each may be repeated.
const (
	Hold   Op = iota // keep the records from all members, if they were handed out and are not finished
	Commit           // store that the records are acknowledged
	Abort            // make the records available
	List             // from the leader to the coordinator: return the claims of the partition
)

// Request is a request between a group's coordinator and the leader of a partition.
type Request struct {
	Op    Op
	Key   deliverystate.Key
	Claim Claim // not for List
}

// Status is the result of a Request.
type Status int8

// The zero value is Unavailable, so that a missing answer never counts as a decision.
const (
	Unavailable Status = iota // no decision; the request may have had an effect, and may be repeated
	Done
	Refused // of Hold: a record is finished, was never handed out, or would overtake another one
)

// Reply is the answer to a Request.
type Reply struct {
	Status     Status
	StateEpoch int32   // of Hold
	Claims     []Claim // of List; of Hold: those with earlier records of the same keys, each with its first range
}

// Send delivers a request and returns at once. It calls done exactly once, on any goroutine and perhaps
// before it returns.
type Send func(r Request, done func(Reply))

// Call carries the messages between brokers.
var Call = extensions.BindCall(extensions.Claim, RequestTag, ReplyTag, func(r Request) string { return r.Key.Group })

// RequestTag and ReplyTag are the encodings of Call.
var (
	RequestTag = extensions.Bind(extensions.ClaimsTag, func(q Request) []byte { return q.AppendTo(nil) }, ReadRequest)
	ReplyTag   = extensions.Bind(extensions.ClaimsTag, func(a Reply) []byte { return a.AppendTo(nil) },
		func(src []byte) (Reply, error) { return ReadReply(src), nil })
)

var errMessage = errors.New("a message about claims has an unknown kind or invalid offsets")

// AppendTo appends the encoded request.
func (q *Request) AppendTo(dst []byte) []byte {
	dst = wire.AppendCompactString(wire.AppendInt8(dst, int8(q.Op)), q.Key.Group)
	dst = wire.AppendInt32(append(dst, q.Key.TopicID[:]...), q.Key.Partition)
	if q.Op == List {
		return dst
	}
	return q.Claim.appendTo(dst)
}

// ReadRequest decodes a request.
func ReadRequest(src []byte) (Request, error) {
	r := wire.NewReader(src)
	q := Request{Op: Op(r.Int8()), Key: deliverystate.Key{Group: r.String(true), TopicID: r.UUID(), Partition: r.Int32()}}
	if q.Op < Hold || q.Op > List {
		r.Fail(errMessage)
	} else if q.Op != List {
		q.Claim.read(&r)
	}
	return q, r.Finish()
}

// AppendTo appends the encoded reply.
func (a *Reply) AppendTo(dst []byte) []byte {
	dst = wire.AppendInt32(wire.AppendInt8(dst, int8(a.Status)), a.StateEpoch)
	dst = wire.AppendCount(dst, len(a.Claims), true)
	for i := range a.Claims {
		dst = a.Claims[i].appendTo(dst)
	}
	return dst
}

// ReadReply decodes a reply. A reply that cannot be read is Unavailable.
func ReadReply(src []byte) Reply {
	const minClaimSize = 8 + 4 + 1
	r := wire.NewReader(src)
	a := Reply{Status: Status(r.Int8()), StateEpoch: r.Int32()}
	a.Claims = wire.ReadArray(&r, true, false, minClaimSize, func(c *Claim) { c.read(&r) })
	if r.Finish() != nil || a.Status != Done && a.Status != Refused {
		return Reply{}
	}
	return a
}

func (c *Claim) appendTo(dst []byte) []byte {
	dst = wire.AppendCount(wire.AppendInt32(wire.AppendInt64(dst, c.ID), c.StateEpoch), len(c.Ranges), true)
	for _, x := range c.Ranges {
		dst = wire.AppendInt64(wire.AppendInt64(dst, int64(x.First)), int64(x.Last))
	}
	return dst
}

func (c *Claim) read(r *wire.Reader) {
	const rangeSize = 8 + 8
	c.ID, c.StateEpoch = r.Int64(), r.Int32()
	c.Ranges = wire.ReadArray(r, true, false, rangeSize, func(x *Range) { x.First, x.Last = ids.Offset(r.Int64()), ids.Offset(r.Int64()) })
	if !c.Ranges.valid() {
		r.Fail(errMessage)
	}
}
