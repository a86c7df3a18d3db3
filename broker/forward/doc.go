// Package forward sends requests to the active controller: the broker's own requests, and requests
// that clients have sent to the broker.
//
//	raft elects a leader ──SetLeader──▶ Client ──dial──▶ one connection to the leader (Negotiate first asks for its versions)
//	                                      │ Do: the broker's own requests (registration, heartbeats, AllocateProducerIds)
//	                                      │ Forward, ForwardAs: a client's request, wrapped in an Envelope (KIP-590)
//	ProducerIDs, TopicCreator, ───────────┘
//	InternalTopics
//
// If the connection breaks or the response is NOT_CONTROLLER, the client sends the request again to
// the current leader, until the request's context ends. This is safe because all these requests are
// idempotent: for example, the second request to create a topic has no effect.
//
// Invariants:
//   - At most one connection is open. It is replaced when another node leads.
//   - Nothing polls: without a leader a request waits for SetLeader, Close or the end of
//     its context.
//   - Handlers of client requests are never blocked: Forward, ProducerIDs.Next,
//     TopicCreator.Create, InternalTopics.Create and InternalTopics.Extend return at once.
package forward
