package api

import (
	"encoding/json"
	"time"

	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// turnWait is the longest wait of a fetch that may get no records because of a turn (sharegroup/turns.go). It is short,
// because the turn may need acknowledgements that the client sends only after the response.
const turnWait = 50 * time.Millisecond

// acquireInTurn is acquireAll for a group with options.
func (f *shareFetchCall) acquireInTurn() (waits, paused bool) {
	var alone *sharePart
	for i := range f.parts {
		p := &f.parts[i]
		if p.tried = false; alone == nil && p.fetches && p.err == nil && p.share.NextComesAlone(&f.settings.Settings) {
			alone = p
		}
	}
	m := sharegroup.Member{Group: f.group, ID: f.member}
	permit := f.h.groups.BeginFetch(m, alone != nil)
	if permit == sharegroup.NoRecords {
		return true, true
	}
	defer f.h.groups.EndFetch(m)
	if f.alone = permit == sharegroup.OneRecord; !f.alone {
		return f.acquireAll(), false
	}
	alone.acquire(f, 1, f.maxBytes, true)
	return len(alone.acquired) == 0, true
}

// awaitTurn makes one more attempt after a short time. Changes of the partitions meanwhile wake other members.
func (f *shareFetchCall) awaitTurn() {
	for i := range f.parts {
		if p := &f.parts[i]; p.share != nil {
			if f.waitForAcks(p.share); f.waiter.Load() != nil {
				p.replica.Waiters.WakeMember(f.group)
			}
		}
	}
	f.start(wait.New(1, f.wake), min(turnWait, time.Until(f.deadline)))
}

// asksInTurn reports whether the member asks no other broker until this fetch is answered (sharegroup/progress.go).
func (f *shareFetchCall) asksInTurn() bool {
	return f.settings.HasOptions() && isLibrdkafka(f.c.Conn.Software())
}

// shortenWait is called before a fetch waits. It reports whether the fetch must be answered at once instead.
func (f *shareFetchCall) shortenWait() bool {
	if f.waiter.Load() != nil || !f.asksInTurn() {
		return false
	}
	limit := f.h.groups.LimitWait(sharegroup.Member{Group: f.group, ID: f.member}, time.Until(f.deadline), f.endWait)
	f.deadline = time.Now().Add(limit)
	return limit <= 0
}

// endWait may be called before the fetch has begun to wait, and after it was answered.
func (f *shareFetchCall) endWait() {
	f.last.Store(true)
	if w := f.waiter.Load(); w != nil {
		w.Fire(wait.Enough)
	}
}

// reportAnswers tells the other brokers that a member is ready for the next response in its buffer (sharegroup/progress.go).
func (h *shareFetch) reportAnswers(c *conn.Conn, group, member string, acks []*shareAck) {
	if software, _ := c.Software(); len(acks) == 0 || software != javaClient {
		return
	}
	if s := h.groups.Settings(group); s.HasOptions() {
		h.groups.Answered(sharegroup.Member{Group: group, ID: member})
	}
}

// receivePause handles a broker's ReadShareGroupStateSummary that carries a sharegroup.Pause. It returns false if the
// request has none.
func receivePause(c *conn.Call, req *kmsg.ReadShareGroupStateSummaryRequest, groups *sharegroup.Service) bool {
	text, found := conn.TagValue(&req.UnknownTags, extensions.TurnTag)
	if !found {
		return false
	}
	var r sharegroup.Pause
	if err := json.Unmarshal(text, &r); err != nil {
		c.Close(err)
		return true
	}
	resp := req.ResponseKind().(*kmsg.ReadShareGroupStateSummaryResponse)
	if len(r.Progress) > 0 {
		groups.Progressed(r.Progress)
	} else if !groups.Pause(r) {
		resp.UnknownTags.Set(extensions.TurnTag, nil)
	}
	c.Reply(resp)
	return true
}
