// Package authority decides what the leader of a partition may do while its metadata may be outdated. It is pure.
//
// The controller has two ways to replace a running leader without a plan, and the leader can predict both:
//
//   - It fences a broker whose session has ended. Each answered heartbeat therefore gives the broker a lease, which ends
//     shortly before the session.
//   - It elects successors for an impaired broker, but only while it handles a heartbeat of that broker. Each such
//     heartbeat is therefore an offer, which is open until the broker has applied the resulting metadata.
//
// A Tracker takes the heartbeats and the applied metadata, and returns an immutable View. The View gives each partition
// a State, and the table in states.go says which operations each state allows.
//
// # Invariant
//
// Once a successor has committed records, the old leader reports no outdated log end, acknowledges no write that it
// cannot keep, and destroys nothing. Apache Kafka's leaders do all of that until their metadata arrives, except for
// acks=all. Ours do it only in these cases:
//
//   - The election was planned: a preferred or requested election, a reassignment, or a controlled shutdown. If
//     the controller has announced it, the leader still acknowledges no such write (replica/leader_transfer.go).
//   - The broker stalls or lacks links, and learns of that only with the response to the heartbeat that replaced it.
//   - The leader is Unopposed by mistake. Fetches count for each broker, so a follower may fetch only other partitions,
//     or may have left less than Times.Silence ago.
//
// A Fetch response also contains the replica's own high watermark, which is only a lower bound, as on a follower.
package authority
