package chaos

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/chaos/judge"
)

// traits describe a request, so that a fault can wait for a request that it can harm.
type traits uint16

const (
	writes           traits = 1 << iota
	fetches                 // records
	commits                 // offsets, jobs or a transaction
	joins                   // a group, or stays in it
	awaitsAck               // a write with acks=1 or all
	lacksAcks               // a write without acks=all
	lacksIdempotence        // a write that expects an answer, and has no sequence numbers
	commitsAsMember         // of a group that can evict the member
	sharesPartitions        // a heartbeat in a group that a foreign member can join
)

// match reports whether a request has one of the traits.
func (t traits) match(e *exchange) bool { return e.traits&t != 0 }

func traitsOf(key apikey.Key) traits {
	switch kmsg.Key(key) {
	case kmsg.Produce:
		return writes
	case kmsg.Fetch, kmsg.ShareFetch:
		return fetches
	case kmsg.OffsetCommit, kmsg.TxnOffsetCommit, kmsg.EndTxn, kmsg.ShareAcknowledge:
		return commits
	case kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.StreamsGroupHeartbeat:
		return joins
	}
	return 0
}

// exchange is a request of the application, until it has its answer or has lost its connection.
type exchange struct {
	connection *connection
	header     frame.Header
	request    kmsg.Request // nil if it cannot be decoded
	client     *client
	traits     traits
	sent       judge.Seconds
	writes     map[ids.TopicPartition]*judge.Write
	group      *group // nil unless the request is a commit or that of a member
	// receiptsSize is the size of the file of receipts before a commit reaches its broker.
	receiptsSize int64

	// losesAnswer makes the relay close the connection instead of delivering the answer.
	losesAnswer bool
	// refusal is an answer that the relay gives instead of the broker, or nil.
	refusal kmsg.Response
}

// hasAnswer is false for a write with acks=0.
func (e *exchange) hasAnswer() bool {
	produce, isWrite := e.request.(*kmsg.ProduceRequest)
	return !isWrite || produce.Acks != 0
}

// refuse answers a write as a new leader does that has not yet learned of its election.
func (e *exchange) refuse() {
	req := e.request.(*kmsg.ProduceRequest)
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	for _, t := range req.Topics {
		answer := kmsg.ProduceResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			refused := kmsg.NewProduceResponseTopicPartition()
			refused.Partition, refused.ErrorCode, refused.BaseOffset = p.Partition, kerr.NotLeaderForPartition.Code, -1
			answer.Partitions = append(answer.Partitions, refused)
		}
		resp.Topics = append(resp.Topics, answer)
	}
	e.refusal = resp
}
