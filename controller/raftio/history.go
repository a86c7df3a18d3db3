package raftio

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// The sizes of the end offset and of one epoch in an encoded history.
const historyHead, originSize = 8, 20

var historyTag = extensions.Bind(extensions.HistoryTag,
	func(h *raft.History) []byte { return encodeHistory(*h) },
	func(b []byte) (*raft.History, error) { return decodeHistory(b), nil })

// encodeHistory returns the value of historyTag, and of the tag 10000 in a SnapshotHeader.
//
//	int64 end offset | n × { int32 epoch | int64 first offset | int64 first timestamp, 0 if unknown }
func encodeHistory(h raft.History) []byte {
	b := kbin.AppendInt64(make([]byte, 0, historyHead+originSize*len(h.Epochs)), int64(h.End))
	for _, e := range h.Epochs {
		b = kbin.AppendInt64(kbin.AppendInt64(kbin.AppendInt32(b, int32(e.Epoch)), int64(e.Start)), e.Time)
	}
	return b
}

// decodeHistory returns nil if b is no valid history.
func decodeHistory(b []byte) *raft.History {
	if len(b)%originSize != historyHead || len(b)/originSize > raft.MaxHistory {
		return nil
	}
	r := kbin.Reader{Src: b}
	h := &raft.History{End: ids.Offset(r.Int64())}
	for last := (raft.EpochOrigin{Epoch: -1, Start: -1}); len(r.Src) > 0; {
		e := raft.EpochOrigin{Epoch: ids.LeaderEpoch(r.Int32()), Start: ids.Offset(r.Int64()), Time: r.Int64()}
		if e.Epoch <= last.Epoch || e.Start <= last.Start || e.Start >= h.End {
			return nil
		}
		h.Epochs, last = append(h.Epochs, e), e
	}
	return h
}

// tagsOf returns the tagged fields of a request or response that carries a history, or nil.
func tagsOf(message any) *kmsg.Tags {
	switch m := message.(type) {
	case *kmsg.FetchRequest:
		return &m.UnknownTags
	case *kmsg.FetchResponse:
		return &m.UnknownTags
	case *kmsg.FetchSnapshotRequest:
		return &m.UnknownTags
	case *kmsg.FetchSnapshotResponse:
		return &m.UnknownTags
	case *kmsg.VoteRequest:
		return &m.UnknownTags
	case *kmsg.VoteResponse:
		return &m.UnknownTags
	case *kmsg.BeginQuorumEpochRequest:
		return &m.UnknownTags
	case *kmsg.BeginQuorumEpochResponse:
		return &m.UnknownTags
	case *kmsg.EndQuorumEpochRequest:
		return &m.UnknownTags
	case *kmsg.EndQuorumEpochResponse:
		return &m.UnknownTags
	}
	return nil
}

// attachHistory adds the history of m to its request or response.
func attachHistory(encoded any, m raft.Message) {
	if tags := tagsOf(encoded); tags != nil && m.History != nil {
		historyTag.Set(tags, m.History)
		if _, refused := m.Body.(raft.OtherHistory); refused {
			extensions.OtherHistoryTag.Set(tags)
		}
	}
}

// historyIn returns the history in a request or response, or nil, and whether the response is a refusal.
func historyIn(encoded any) (h *raft.History, refused bool) {
	tags := tagsOf(encoded)
	h, _ = historyTag.Get(tags)
	return h, h != nil && extensions.OtherHistoryTag.In(tags)
}

// joinOrigins combines the epochs that a snapshot names with those that were found in the log.
func joinOrigins(snapshot, log []raft.EpochOrigin) []raft.EpochOrigin {
	if len(snapshot) == 0 || len(log) > 0 && log[0].Start < snapshot[0].Start {
		return log
	}
	last := snapshot[len(snapshot)-1].Epoch
	return append(snapshot, slices.DeleteFunc(log, func(e raft.EpochOrigin) bool { return e.Epoch <= last })...)
}

// OtherHistory returns an error if this node has no leader because the controllers have another history of the metadata.
func (n *Node) OtherHistory() error {
	if text := n.view.Load().stranded; text != "" {
		return errors.New(text)
	}
	return nil
}

// conflictInterval is the time in ms after which a conflict with the same node is logged again.
const conflictInterval = 60_000

// logConflicts is called only by the loop.
func (n *Node) logConflicts(conflicts []raft.Conflict) {
	if len(conflicts) == 0 {
		clear(n.conflictLogged)
	}
	for _, x := range conflicts {
		if at, logged := n.conflictLogged[x.Node]; !logged || x.Seen-at >= conflictInterval {
			n.conflictLogged[x.Node] = n.now()
			n.o.Logger.Error(fmt.Sprintf("This node keeps its data and metadata, and ignores another node: %s. %s", x.Text, records.ConflictsFix))
		}
	}
}

// SetRivals adds the leaders of other quorums to the conflicts. The core does not know them, because they send it no message.
func (n *Node) SetRivals(lines []string) { n.rivals.Store(&lines) }

// describeConflicts adds the conflicts to a response, if the request asks for them. Callers hold mu.
func (n *Node) describeConflicts(req *kmsg.DescribeQuorumRequest, resp *kmsg.DescribeQuorumResponse) {
	if extensions.ConflictsTag.In(&req.UnknownTags) {
		var lines []string
		if rivals := n.rivals.Load(); rivals != nil {
			lines = slices.Clone(*rivals)
		}
		for _, x := range n.driver.core.Conflicts(n.now()) {
			lines = append(lines, x.Text)
		}
		extensions.ConflictsTag.Set(&resp.UnknownTags, lines)
	}
}
