// Package active follows the metadata log on every node. On the leader of the quorum, it is also the
// active controller, which decides which records are appended to the log.
//
// # Following
//
//	raftio ──Committed, LoadSnapshot──▶ loop ──replay──▶ image ──▶ publishers
//
// Committed batches are replayed into the next image. The records of a metadata transaction are
// applied together at EndTransaction, or dropped at AbortTransaction.
//
// # Leading
//
//	request ─▶ loop: decide(pending image) ─▶ records ─▶ replay into a delta ─▶ append ─▶ pending image
//	                                                                              │
//	commit ─▶ loop: oldest pending becomes the committed image ─▶ publishers ─▶ waiting replies
//
// The pending image includes all appended records. A decision therefore does not wait for earlier
// commits, and many batches can be in flight. The image is computed when a batch is appended, and
// published when the batch is committed. So nothing is decoded or replayed twice. A controller that
// loses its leadership discards the pending images and answers the waiting requests with
// NOT_CONTROLLER. A decision may have no records. Its reply nevertheless waits until the batches that
// were appended before the decision are committed.
//
// A request that times out before its decision is not executed. A request that times out later may
// still be committed. In both cases, the client gets REQUEST_TIMED_OUT. A request that replaces working
// leaders is postponed until they have prepared for that. Later requests are decided meanwhile.
//
// The active controller also acts without a request: it fences brokers whose session has expired,
// moves leadership back to preferred replicas, elects leaders for partitions that have no leader, and
// appends a NoOp record when the log is idle. It logs the changes that cost records or redundancy.
//
// # Goroutines
//
// The loop owns all state. Type core holds the state and has no goroutine of its own, so tests can run
// it with the transcripts in testdata. A second goroutine calls the publishers in order. Then it sends
// the replies that waited for the published change. A publisher must not wait for a request to this
// controller. A third goroutine passes the changes to the broker of this process, whose disks may hang.
// Replies to clients wait for it for up to a second, so a client finds its change on a healthy broker.
// Replies to other nodes, such as those to heartbeats, never wait for it.
//
// # Invariants
//
//   - The committed image equals the committed log up to the latest transaction boundary.
//   - While leading, the pending image equals the log up to the latest append.
//   - Every request gets exactly one reply, also after its timeout or if its decision panics. A panic
//     affects only its own request, and is counted in MetadataErrorCount.
//   - A record that cannot be replayed is never appended.
package active
