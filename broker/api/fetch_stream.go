package api

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

// fetchStream is the state of a follower's request that gets responses until the next request arrives.
type fetchStream struct {
	windowBytes int
	// answeredAt is the time of the first response, or zero. After it the follower sends another request, so the deadline needs no response.
	answeredAt time.Time
	held       bool // the current read may return no records
}

// streamEnd returns the time at which a request ends, unless the next one arrives before.
func (f *fetchCall) streamEnd() time.Time {
	if at := f.stream.answeredAt; !at.IsZero() {
		return at.Add(f.session.ConfirmationTime())
	}
	return f.deadline
}

// readStreamTags adds the flow and the probes of a follower's request to r.
func readStreamTags(tags *kmsg.Tags, r *fetchsession.Request) {
	r.Flow = nil
	if flow, ok := extensions.StreamTag.Get(tags); ok {
		r.Flow = new(flow)
	}
	probes, _ := extensions.ProbesTag.Get(tags)
	for _, i := range probes {
		if i < uint32(len(r.Partitions)) {
			r.Partitions[i].Probe = true
		}
	}
}

// startStream handles a request for which Fetch.Streams is true.
func (f *fetchCall) startStream() {
	f.stream = &fetchStream{windowBytes: max(f.max, 1)}
	if f.min = max(f.min, 1); f.last.Swap(false) {
		f.deadline = f.c.Received
	}
	f.c.Conn.Yield() // this goroutine must read confirmations while a large response is written
	f.continueStream()
}

// continueStream sends responses while there is something to send and the window allows it. Then it parks the request.
func (f *fetchCall) continueStream() {
	for s := f.stream; ; {
		now := time.Now()
		ended := !now.Before(f.streamEnd())
		if f.last.Load() || ended && !s.answeredAt.IsZero() {
			f.c.NoReply() // the partitions remain due, so the next request reads them
			f.dropPartitions()
			return
		}
		room, notBefore := f.session.Room(s.windowBytes)
		due := f.behind || ended
		f.max, s.held = room, room == 0 || !due && now.Before(notBefore)
		bytes, urgent := f.readChanged()
		if !due && (s.held || !urgent && bytes < f.min) {
			f.releaseAll()
			f.parkStream(f.min-bytes, urgent, notBefore)
			return
		}
		if f.session.Pace(now, bytes); s.answeredAt.IsZero() {
			s.answeredAt = now
		}
		// Each further response would repeat an error, so an error ends the request.
		failed := f.behind || slices.ContainsFunc(f.reads, func(r read) bool { return r.code != 0 || r.res.Diverging.Epoch != ids.NoEpoch })
		if !f.reply(!failed) {
			return
		}
	}
}

// parkStream waits for the next reason to read. While nothing may be sent, appends are no such reason.
func (f *fetchCall) parkStream(need int, urgent bool, notBefore time.Time) {
	limit := time.Until(f.streamEnd())
	switch {
	case f.max == 0:
		f.await(wait.New(0, f.wake), limit)
	case f.stream.held && (urgent || slices.ContainsFunc(f.reads, func(r read) bool { return r.res.More })):
		f.await(wait.New(0, f.wake), min(limit, time.Until(notBefore)))
	default:
		f.park(need, limit)
	}
}

// streamTag encodes the tags of a response in a stream: the offset at which each of its partitions was read.
func (e *fetchEncoder) streamTag() {
	e.dst = wire.AppendTag(append(e.dst, 1), extensions.ReadOffsetsTag.Number(), func(b []byte) []byte {
		for i := e.next(0); i < len(e.include); i = e.next(i + 1) {
			b = wire.AppendInt64(b, int64(e.f.reads[i].options.Start()))
		}
		return b
	})
}
