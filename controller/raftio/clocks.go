package raftio

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// The nodes compare their clocks in the fetches of the metadata log, because every node sends them all the time.

// reportClock adds this node's clock to a Fetch. The result must be called with the response and its decoded body.
func (n *Node) reportClock(req kmsg.Request) func(kmsg.Response, raft.Body) {
	fetch, ok := req.(*kmsg.FetchRequest)
	if !ok || n.o.ClusterTime == nil {
		return func(kmsg.Response, raft.Body) {}
	}
	report, answered := n.o.ClusterTime.Report()
	extensions.ClockReportTag.Set(&fetch.UnknownTags, report)
	return func(resp kmsg.Response, body raft.Body) {
		if reply, ok := body.(raft.FetchReply); ok && reply.Err == raft.None {
			answered(extensions.ClockAnswerTag.Get(tagsOf(resp)))
		}
	}
}

// receiveClock takes the clock in a Fetch, and reports whether the sender wants an answer.
func (n *Node) receiveClock(req kmsg.Request, body raft.Body) bool {
	fetch, ok := body.(raft.FetchRequest)
	if !ok || n.o.ClusterTime == nil {
		return false
	}
	report, sent := extensions.ClockReportTag.Get(tagsOf(req))
	n.o.ClusterTime.Receive(fetch.Replica.ID, report, sent)
	return sent
}

// describeClocks adds the wrong clocks to a response, if the request asks for them.
func (n *Node) describeClocks(req *kmsg.DescribeQuorumRequest, resp *kmsg.DescribeQuorumResponse) {
	if n.o.ClusterTime != nil && extensions.ClockDifferencesTag.In(&req.UnknownTags) {
		extensions.ClockDifferencesTag.Set(&resp.UnknownTags, n.o.ClusterTime.Differences())
	}
}
